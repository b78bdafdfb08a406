import { nodeIdOf, type Hello, type Refusal } from './node-info.js';

/**
 * Validates a peer's hello. Returns `'self'` if the node dialed itself, a `Refusal` if the peer is
 * incompatible, or `undefined` if it may link.
 */
export function checkHello(own: Hello, peer: Hello): 'self' | Refusal | undefined {
  if (peer.cluster !== own.cluster) {
    return {
      code: 'cluster',
      message: `${own.node.id} belongs to the cluster "${own.cluster}", not "${peer.cluster}"`,
    };
  }
  if (peer.node.isTest !== undefined && own.node.isTest === !peer.node.isTest) {
    const [test, other] = own.node.isTest ? [own, peer] : [peer, own];
    // With this code, each node continues as if the other didn't exist.
    return {
      code: 'cluster',
      message: `${test.node.id} runs in a test, but ${other.node.id} doesn't, so the test's calls could miss its mocks and change real state; import SwarmTestingModule in the test, or set NODE_ENV=test for both`,
    };
  }
  if (peer.protocol.min > own.protocol.max || peer.protocol.max < own.protocol.min) {
    const [ours, theirs] = [own, peer].map(({ protocol }) => `${protocol.min} to ${protocol.max}`);
    return {
      code: 'protocol',
      message: `${own.node.id} speaks protocol ${ours}, ${peer.node.id} speaks ${theirs}`,
    };
  }
  if (peer.node.id !== own.node.id) return undefined;
  if (peer.node.incarnation === own.node.incarnation) return 'self';
  return {
    code: 'identity',
    message: `another process calls itself ${nodeIdOf(own.node.name, own.node)} too`,
  };
}

/** True if this node is responsible for opening the link. The node with the smaller ID always dials. */
export function hasToDial(own: Hello, peer: Hello): boolean {
  return own.node.id < peer.node.id;
}
