import { Module } from '@nestjs/common';
import { DocumentPipe } from './document.pipe.js';
import { DocumentWorker } from './document.worker.js';
import { DocumentsController } from './documents.controller.js';
import { DocumentsGateway } from './documents.gateway.js';

@Module({ controllers: [DocumentsController], providers: [DocumentWorker, DocumentPipe, DocumentsGateway] })
export class DocumentsModule {}
