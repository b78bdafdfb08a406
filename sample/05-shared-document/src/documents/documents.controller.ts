import { Controller, Get, type MessageEvent, Param, Sse } from '@nestjs/common';
import { map, type Observable } from 'rxjs';
import { DocumentPipe, type DocumentRef } from './document.pipe.js';
import type { DocumentStatus } from './document.worker.js';

/** Shows where a document runs. Editing doesn't need these routes. */
@Controller('documents/:id')
export class DocumentsController {
  @Get()
  status(@Param('id', DocumentPipe) document: DocumentRef): Promise<DocumentStatus> {
    return document.call('status');
  }

  @Sse('status')
  watch(@Param('id', DocumentPipe) document: DocumentRef): Observable<MessageEvent> {
    return document.live('status').pipe(map((data) => ({ data })));
  }
}
