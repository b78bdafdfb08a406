import { ConflictException } from '@nestjs/common';
import { Ctx, MessagePattern, Payload } from '@nestjs/microservices';
import {
  DurableTask,
  ReadOnly,
  type StepContext,
  StepFailedError,
  SwarmContext,
  SwarmFeed,
  SwarmList,
  SwarmRegistry,
  SwarmState,
  SwarmTask,
  SwarmWorker,
  type TaskContext,
} from 'nestjs-swarm';
import { bufferTime, concatAll, concatMap, from, lastValueFrom, Subject } from 'rxjs';
import { Agent } from '../agent/agent.service.js';
import type { Message, ToolCall, Transcript } from '../agent/message.js';
import { ConversationListWorker, type Summary } from './conversation-list.worker.js';

const APPROVAL_MS = 24 * 60 * 60_000;
/** Each batch of tokens costs one save. */
const BATCH_MS = 100;
/** How much of the history the page and the model get. */
const RECENT_MESSAGES = 100;

export interface ConversationStatus {
  readonly isAnswering: boolean;
  readonly model: string;
  /** The ID of the node that hosts the conversation. */
  readonly node: string;
}

/** One conversation. Its answer is a task, so it depends on no request, browser tab, or node. */
@SwarmWorker({ type: 'conversation', retryCalls: true })
export class ConversationWorker {
  @SwarmState() private readonly messages = new SwarmList<Message>();
  @SwarmState() private draft = '';
  /** Tokens extend the draft, and a message replaces it. Subscribers get both only once they're saved. */
  @SwarmFeed() readonly changes = new Subject<{ tokens: string } | { message: Message }>();

  @SwarmTask() private readonly answer = new DurableTask(async (task: TaskContext<boolean>) => {
    for (;;) {
      let call: ToolCall | undefined;
      try {
        call = await task.step('model', (step) => this.generate(step), { attempts: 3 });
      } catch (error) {
        if (!(error instanceof StepFailedError)) throw error;
        return task.update('fail', () => this.add({ role: 'assistant', text: this.draft, ending: 'failed' }));
      }
      await task.update('reply', () => this.add({ role: 'assistant', text: this.draft, call }));
      if (!call) return;

      const { id, input } = call;
      const text = (await task.wait(id, { timeoutMs: APPROVAL_MS }))
        ? await task.step('tool', ({ idempotencyKey }) => this.agent.sendEmail(input, idempotencyKey))
        : 'Not approved';
      await task.update('result', () => this.add({ role: 'tool', callId: id, text }));
    }
  });

  /** An outbox: the task is saved with the question, so the user's list can't miss a conversation. */
  @SwarmTask() private readonly updateList = new DurableTask(
    async (task, { user, summary }: { user: string; summary: Summary }) => {
      const list = this.swarm.ref(`conversations:${user}`, ConversationListWorker);
      await task.step('put', () => list.call('put', summary));
    },
  );

  constructor(
    private readonly swarm: SwarmRegistry,
    private readonly agent: Agent,
  ) {}

  @MessagePattern('ask')
  ask(
    @Payload() { user, id, text }: { user: string; id: string; text: string },
    @Ctx() ctx: SwarmContext,
  ): void {
    if (this.answer.has()) throw new ConflictException('Wait for the answer, or stop it');
    const title = (this.messages.at(0)?.text ?? text).slice(0, 80);
    this.updateList.start({ user, summary: { id, title, askedAt: ctx.worker.now() } });
    this.add({ role: 'user', text });
    this.answer.start(undefined);
  }

  @MessagePattern('decide')
  decide(@Payload() { callId, isApproved }: { callId: string; isApproved: boolean }): void {
    // A task keeps notifications that arrive early, so check that the user has seen this call.
    const isTaken = callId === this.openCall?.id && this.answer.notify(callId, isApproved);
    if (!isTaken) throw new ConflictException("This call isn't waiting for a decision");
  }

  @MessagePattern('stop')
  stop(): void {
    if (!this.answer.cancel()) return;
    const call = this.openCall;
    // If the call was already approved, its step may still take effect.
    if (call) this.add({ role: 'tool', callId: call.id, text: 'Stopped before a result arrived' });
    else this.add({ role: 'assistant', text: this.draft, ending: 'stopped' });
  }

  /** The snapshot of `changes`, and the model's prompt. */
  @ReadOnly()
  @MessagePattern('transcript')
  transcript(): Transcript {
    return { messages: this.messages.slice(-RECENT_MESSAGES), draft: this.draft };
  }

  @ReadOnly()
  @MessagePattern('status')
  status(@Ctx() ctx: SwarmContext): ConversationStatus {
    return { isAnswering: this.answer.has(), model: this.agent.modelId, node: ctx.worker.node };
  }

  /** Streams the model's tokens into the draft. After a move or a crash, this runs again and continues the draft. */
  private async generate({ withState, signal }: StepContext): Promise<ToolCall | undefined> {
    const transcript = await withState(() => this.transcript());
    const calls = from(this.agent.reply(transcript, signal)).pipe(
      bufferTime(BATCH_MS),
      concatMap(async (batch) => {
        const tokens = batch.filter((part) => typeof part === 'string').join('');
        if (tokens) await withState(() => this.extendDraft(tokens));
        return batch.filter((part) => typeof part !== 'string');
      }),
      concatAll(),
    );
    return lastValueFrom(calls, { defaultValue: undefined });
  }

  private extendDraft(tokens: string): void {
    this.draft += tokens;
    this.changes.next({ tokens });
  }

  private add(message: Message): void {
    this.messages.push(message);
    this.draft = '';
    this.changes.next({ message });
  }

  /** The tool call that has no result yet. */
  private get openCall(): ToolCall | undefined {
    const last = this.messages.at(-1);
    return last?.role === 'assistant' ? last.call : undefined;
  }
}
