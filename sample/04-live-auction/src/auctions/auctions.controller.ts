import { Body, Controller, Delete, Get, NotFoundException, Param, Post, Query } from '@nestjs/common';
import { SwarmRegistry } from 'nestjs-swarm';
import { SwarmGateway } from 'nestjs-swarm/gateway';
import { IntegerPipe, TextPipe } from '../common/validation.pipes.js';
import { type AuctionStatus, AuctionWorker, MAX_PRICE } from './auction.worker.js';

const MAX_SECONDS = 30 * 24 * 60 * 60;

/** Returns an auction's worker name. All worker classes share one namespace, so the name has a prefix. */
const auctionName = (id: string): string => `auction:${id}`;

/** Serves every auction, whichever node hosts it. */
@Controller('auctions/:id')
export class AuctionsController {
  constructor(
    private readonly swarm: SwarmRegistry,
    private readonly gateway: SwarmGateway,
  ) {}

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

  /** `existing()` never creates the worker, so an unknown auction results in a 404. */
  @Get()
  status(@Param('id') id: string): Promise<AuctionStatus> {
    return this.swarm.existing(auctionName(id), AuctionWorker).call('status');
  }

  /** Deletes the auction, which ends the subscriptions to it. */
  @Delete()
  async withdraw(@Param('id') id: string): Promise<void> {
    if (!(await this.swarm.unregister(auctionName(id)))) throw new NotFoundException();
  }

  /** Allows a page to bid, follow the auction, and be listed as a visitor. It can't create an auction. */
  @Post('ticket')
  ticket(@Param('id', new TextPipe(64)) id: string, @Query('guest', new TextPipe(8)) guest: string) {
    return this.gateway.ticket(auctionName(id), AuctionWorker, {
      // A real application takes the user from its authentication guard.
      caller: { id: guest },
      call: ['bid'],
      live: ['status'],
      feed: { accepted: 'history' },
      presence: `Guest ${guest}`,
    });
  }
}
