/** The model's request to send an email. It runs only if the user approves it. */
export interface ToolCall {
  readonly id: string;
  readonly input: { readonly to: string; readonly subject: string; readonly body: string };
}

/** An entry in a conversation's history. A message with a `call` is always followed by the tool's message. */
export type Message =
  | { readonly role: 'user'; readonly text: string }
  | {
      readonly role: 'assistant';
      readonly text: string;
      readonly call?: ToolCall;
      /** Why the text is incomplete. */
      readonly ending?: 'stopped' | 'failed';
    }
  | { readonly role: 'tool'; readonly text: string; readonly callId: string };

export interface Transcript {
  readonly messages: readonly Message[];
  /** The unfinished text of the next message. */
  readonly draft: string;
}
