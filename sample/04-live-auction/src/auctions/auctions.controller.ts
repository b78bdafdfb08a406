import { Body, Controller, Delete, Get, type MessageEvent, Param, Post, Sse } from '@nestjs/common';
import { SwarmRegistry } from 'nestjs-swarm';
import { endWith, map, merge, type Observable } from 'rxjs';
import { IntegerPipe, TextPipe } from '../common/validation.pipes.js';
import { auctionName, AuctionPipe, type AuctionRef } from './auction.pipe.js';
import { type AuctionStatus, AuctionWorker, type Bid } from './auction.worker.js';

const MAX_PRICE = 1_000_000_000;
const MAX_SECONDS = 30 * 24 * 60 * 60;

/** Serves every auction, whichever node hosts it. */
@Controller('auctions/:id')
export class AuctionsController {
  constructor(private readonly swarm: SwarmRegistry) {}

  /** Responds with 409 if the ID is taken. */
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
  status(@Param('id', AuctionPipe) auction: AuctionRef): Promise<AuctionStatus> {
    return auction.call('status');
  }

  /** Deletes the auction, which ends the subscriptions to it. */
  @Delete()
  async withdraw(@Param('id', AuctionPipe) auction: AuctionRef): Promise<void> {
    await this.swarm.unregister(auction.name);
  }

  /** Responds with 409 if the bid is too low or too late. */
  @Post('bids')
  bid(
    @Param('id', AuctionPipe) auction: AuctionRef,
    @Body('bidder', new TextPipe(30)) bidder: string,
    @Body('amount', new IntegerPipe(MAX_PRICE)) amount: number,
  ): Promise<Bid> {
    return auction.call('bid', { bidder, amount });
  }

  /** Both subscriptions share one response, because a browser opens only six HTTP/1.1 connections per host. */
  @Sse('events')
  events(@Param('id', AuctionPipe) auction: AuctionRef): Observable<MessageEvent> {
    return merge(
      auction.feed('accepted', { snapshot: 'history' }),
      auction.live('status').pipe(map((data) => ({ type: 'status', data }))),
    ).pipe(endWith({ type: 'end', data: {} })); // Without this, the browser would reconnect to a deleted auction.
  }
}
