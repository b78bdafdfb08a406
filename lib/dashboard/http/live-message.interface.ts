import type { OverviewView } from '../swarm-view.interface.js';

/** The data that every view needs: which node is responding, and the cluster's health. */
export type Head = Pick<OverviewView, 'at' | 'cluster' | 'self' | 'library' | 'actions' | 'findings'>;

/** An update sent to an open dashboard page about once per second. */
export interface LiveMessage {
  readonly head: Head;
  /** The response of the JSON route that the page subscribed to. */
  readonly answer?: unknown;
  /** The error message, if the route failed. */
  readonly fault?: string;
}
