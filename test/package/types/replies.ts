// The types in which replies, items, events, and results arrive. The type check fails if one differs.
import type { Subject } from 'rxjs';
import type {
  Answer,
  DurableTask,
  FeedEvent,
  StreamItem,
  TaskResult,
  WorkerRef,
} from '../../../lib/index.js';

type Same<A, B> = (<T>() => T extends A ? 1 : 2) extends <T>() => T extends B ? 1 : 2 ? true : false;
function is<_A extends true>(): void {}

type Reply<T> = Answer<{ read(): Promise<T> }, 'read'>;

declare class Id {
  private readonly bytes: Uint8Array;
  toJSON(): string;
}
declare class Money {
  cents: number;
  note?: string | null;
  format(): string;
  toJSON(): { cents: number };
}
declare class Category {
  id: Id;
  children: Category[];
  rename(name: string): void;
}
type Cents = { cents: number; note?: string | null };
type Json = string | number | boolean | null | Json[] | { [key: string]: Json };
type UserId = string & { readonly brand: 'user' };

interface Plain {
  readonly user: UserId;
  readonly at: Date;
  readonly tags: readonly string[];
  readonly totals: ReadonlyMap<string, Set<bigint>>;
  readonly bytes: Buffer;
  readonly error: Error;
  readonly json: Json;
  readonly extra: unknown;
  readonly nothing: null;
  readonly shop: WorkerRef<Shop>;
  readonly next?: Plain;
}

interface Shop {
  readonly prices: Subject<Money>;
  readonly charge: DurableTask<void, unknown, Money>;
  history(): AsyncGenerator<Money>;
  self(): WorkerRef<Shop>;
}

is<Same<Reply<Plain>, Plain>>();
is<Same<Reply<Plain[] | undefined>, Plain[] | undefined>>();
is<Same<Reply<Json>, Json>>();
is<Same<Reply<boolean>, boolean>>();
is<Same<Reply<void>, void>>();
is<Same<Reply<unknown>, unknown>>();
// oxlint-disable-next-line typescript/no-explicit-any -- a handler may return it
is<Same<Reply<any>, any>>();
is<Same<Answer<Shop, 'self'>, WorkerRef<Shop>>>();

is<Same<Reply<Id | null>, string | null>>();
is<Same<Reply<Money>, Cents>>();
is<Same<Reply<[Id, Money]>, [string, Cents]>>();
is<Same<Reply<Map<Id, Set<Money>>>, Map<string, Set<Cents>>>>();
is<Same<Reply<Record<string, Money[]>>, { [key: string]: Cents[] }>>();
is<Same<Reply<Category>['children'][number]['children'][number]['id'], string>>();
is<Same<keyof Reply<Category>, 'id' | 'children'>>();

is<Same<StreamItem<Shop, 'history'>, Cents>>();
is<Same<FeedEvent<Shop, 'prices'>, Cents>>();
is<Same<TaskResult<Shop, 'charge'>, Cents>>();
