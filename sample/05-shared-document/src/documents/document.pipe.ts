import { BadRequestException, Injectable, type PipeTransform } from '@nestjs/common';
import { SwarmRegistry, type WorkerRef } from 'nestjs-swarm';
import { DocumentWorker } from './document.worker.js';

export type DocumentRef = WorkerRef<DocumentWorker>;

/** Turns a document's ID into a ref to its worker. The first message to a new ID creates the document. */
@Injectable()
export class DocumentPipe implements PipeTransform<string, DocumentRef> {
  constructor(private readonly swarm: SwarmRegistry) {}

  transform(id: string): DocumentRef {
    if (!/^[\w-]{1,64}$/.test(id))
      throw new BadRequestException('An ID has 1 to 64 letters, digits, or dashes');
    return this.swarm.ref(`document:${id}`, DocumentWorker);
  }
}
