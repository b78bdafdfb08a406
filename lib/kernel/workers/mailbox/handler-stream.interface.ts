/** A handler's view of its stream. */
export interface ItemSink {
  /** Sends an item. If it can't be serialized or buffered, the stream is canceled and fails. */
  push(value: unknown): void;
  /** Returns a promise if the handler should wait before it produces the next item. */
  whenReady(): Promise<void> | undefined;
  /** Calls `stop` if the handler must stop producing items. Returns a function that removes the listener. */
  onCancel(stop: () => void): () => void;
  /** Ends the iterators that the handler has open, because nothing will use their items. */
  endSources(): void;
}

/** The stream of a message that was sent with `ref.stream()`. Implemented by `OutgoingStream`. */
export interface HandlerStream extends ItemSink {
  readonly isCanceled: boolean;
  /** True once a source has been ended early, which the handler may see as an `AbortError`. */
  readonly hasEndedSource: boolean;
  handlerStarts(scope: StreamScope): void;
  /** Calls `end` when this stream ends, or immediately if it has been canceled. Returns a function that removes it. */
  addSource(end: () => void): () => void;
}

/** The `CallScope` of a streaming handler. */
export interface StreamScope {
  readonly isRunning: boolean;
  readonly actor: { readonly isReadOnly?: boolean };
  stream: HandlerStream | undefined;
}
