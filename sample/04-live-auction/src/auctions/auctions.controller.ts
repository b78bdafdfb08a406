import {
  Body,
  Controller,
  Delete,
  Get,
  type MessageEvent,
  NotFoundException,
  Param,
  Post,
  Sse,
} from '@nestjs/common';
import { SwarmRegistry, type WorkerRef } from 'nestjs-swarm';
import { endWith, map, merge, type Observable } from 'rxjs';
import { IntegerPipe, TextPipe } from '../common/validation.pipes.js';
import { type AuctionStatus, AuctionWorker, type Bid } from './auction.worker.js';

const MAX_PRICE = 1_000_000_000;
const MAX_SECONDS = 30 * 24 * 60 * 60;

/** Returns an auction's worker name. All worker classes share one namespace, so the name has a prefix. */
const auctionName = (id: string): string => `auction:${id}`;

/** Serves every auction, whichever node hosts it. */
@Controller('auctions/:id')
export class AuctionsController {
  constructor(private readonly swarm: SwarmRegistry) {}

  /** Responds with 409 if the ID is taken, so it uses `register()`. `ref()` would return the existing auction. */
  @Post()
  async open(
    @Param('id', new TextPipe(64)) id: string,
    @Body('title', new TextPipe(80)) title: string,
    @Body('startingPrice', new IntegerPipe(MAX_PRICE)) startingPrice: number,
    @Body('seconds', new IntegerPipe(MAX_SECONDS)) seconds: number,
  ): Promise<AuctionStatus> {
    const closesAt = new Date(Date.now() + seconds * 1_000);
    const auction = await this.swarm.register(auctionName(id), AuctionWorker, {
      title,
      startingPrice,
      closesAt,
    });
    return auction.call('status');
  }

  @Get()
  status(@Param('id') id: string): Promise<AuctionStatus> {
    return this.auction(id).call('status');
  }

  /** Deletes the auction, which ends the subscriptions to it. */
  @Delete()
  async withdraw(@Param('id') id: string): Promise<void> {
    if (!(await this.swarm.unregister(auctionName(id)))) throw new NotFoundException();
  }

  /** Responds with 409 if the bid is too low or too late. */
  @Post('bids')
  bid(
    @Param('id') id: string,
    @Body('bidder', new TextPipe(30)) bidder: string,
    @Body('amount', new IntegerPipe(MAX_PRICE)) amount: number,
  ): Promise<Bid> {
    return this.auction(id).call('bid', { bidder, amount });
  }

  /** Both subscriptions share one response, because a browser opens only six HTTP/1.1 connections per host. */
  @Sse('events')
  async events(@Param('id') id: string): Promise<Observable<MessageEvent>> {
    const auction = this.auction(id);
    // Respond with 404 before the stream can send status 200.
    if (!(await this.swarm.locate(auction.name))) throw new NotFoundException();
    return merge(
      auction.feed('accepted', { snapshot: 'history' }),
      auction.live('status').pipe(map((data) => ({ type: 'status', data }))),
    ).pipe(endWith({ type: 'end', data: {} })); // Without this, the browser would reconnect to a deleted auction.
  }

  /** Never creates the worker, so a call to an unknown auction results in a 404. */
  private auction(id: string): WorkerRef<AuctionWorker> {
    return this.swarm.existing(auctionName(id), AuctionWorker);
  }
}
