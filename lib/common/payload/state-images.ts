// Encodes one worker's large state again and again, at the cost of comparing it and encoding the fields that have
// changed. The result is byte for byte that of `encodeState`.
import { Buffer } from 'node:buffer';
import { objectHeadOf } from './payload-tag.js';
import type { PayloadCodec, PayloadRules, Sharing } from './payload.interface.js';
import { bytesOf, MAX_STRING_BYTES, type StateBytes, toStateBytes } from './state-bytes.js';
import { ImageWalk, type Slots, valueOfSlots } from './value-image.js';

type Values = Readonly<Record<string, unknown>>;

/** One value of a field. A field keeps this object for as long as its value stays equal. */
interface Content {
  readonly name: string;
  readonly slots: Slots;
  readonly maxLength: number;
  /** The encoded name and value, once they've been needed. */
  bytes: StateBytes | undefined;
}

interface Field {
  readonly slots: Slots;
  readonly content: Content;
  /** Differs if the field's objects, or their places, do. */
  readonly layout: object;
}

const RULES = { root: 'state', instances: 'refuse', maxBytes: Infinity } as const;
const HEAD_BYTES = 8;

/** A state at one moment. It's encoded only if its bytes are needed. */
export class StateImage {
  private encoded: StateBytes | undefined;

  constructor(
    private readonly codec: PayloadCodec,
    private readonly contents: readonly Content[],
  ) {}

  /** At least the encoded length. */
  get length(): number {
    return this.contents.reduce(
      (sum, { bytes, maxLength }) => sum + (bytes?.length ?? maxLength),
      HEAD_BYTES,
    );
  }

  /** True if both certainly have the same bytes. */
  matches({ contents }: StateImage): boolean {
    return contents.length === this.contents.length && contents.every((one, at) => one === this.contents[at]);
  }

  /** @param values what the image was taken from, if they can't have changed since. That saves rebuilding them. */
  bytes(values?: Values): StateBytes {
    if (this.encoded !== undefined) return this.encoded;
    const { codec, contents } = this;
    for (const content of contents) {
      const { name, slots } = content;
      content.bytes ??= withoutHead(
        codec.encodeState({ [name]: values ? values[name] : valueOfSlots(slots, codec) }, RULES),
      );
    }
    const parts = [toStateBytes(objectHeadOf(contents.length)), ...contents.map(({ bytes }) => bytes!)];
    if (parts.reduce((sum, { length }) => sum + length, 0) <= MAX_STRING_BYTES)
      return (this.encoded = parts.join(''));
    const whole = Buffer.concat(parts.map(bytesOf));
    // The large fields share the result's memory, which the worker keeps anyway.
    let end = parts[0]!.length;
    for (const content of contents) {
      const start = end;
      end += content.bytes!.length;
      if (typeof content.bytes !== 'string') content.bytes = whole.subarray(start, end);
    }
    return (this.encoded = whole);
  }
}

function withoutHead(object: StateBytes): StateBytes {
  return typeof object === 'string' ? object.slice(1) : object.subarray(1);
}

/** The latest images of one worker's fields. Its methods throw if the encoder would, or if a field is too large. */
export class StateImages {
  private readonly fields = new Map<string, Field>();
  private lastSharing:
    | { readonly layouts: readonly object[]; readonly sharing: Sharing | undefined }
    | undefined;
  private lastEncoded: StateImage | undefined;

  constructor(private readonly codec: PayloadCodec) {}

  /** Compares these fields with their images. Call it before any other method gets them. */
  update(values: Values, names: Iterable<string>): void {
    for (const name of names) {
      const before = this.fields.get(name);
      const walk = new ImageWalk(this.codec, before?.slots ?? []).run(values[name]);
      const { slots } = walk;
      if (slots === before?.slots) continue;
      const maxLength = walk.maxLength + 3 * name.length;
      this.fields.set(name, {
        slots,
        content: walk.hasChanged ? { name, slots, maxLength, bytes: undefined } : before!.content,
        layout: before && !walk.isReshaped ? before.layout : {},
      });
    }
  }

  /** Like `PayloadCodec.sharingIn`, which has to run only if an object has been added, removed, or moved. */
  sharingIn(values: Values, rules: PayloadRules): Sharing | undefined {
    const layouts = Object.keys(values).map((name) => this.fields.get(name)!.layout);
    const known = this.lastSharing?.layouts;
    if (layouts.length !== known?.length || layouts.some((layout, at) => layout !== known[at]))
      this.lastSharing = { layouts, sharing: this.codec.sharingIn(values, rules) };
    return this.lastSharing!.sharing;
  }

  slotsOf(name: string): Slots | undefined {
    return this.fields.get(name)?.slots;
  }

  imageOf(values: Values): StateImage {
    return new StateImage(
      this.codec,
      Object.keys(values).map((name) => this.fields.get(name)!.content),
    );
  }

  /** Returns the same object as last time if nothing has changed, so that comparing the two is free. */
  encode(values: Values): StateBytes {
    const image = this.imageOf(values);
    if (!this.lastEncoded?.matches(image)) this.lastEncoded = image;
    return this.lastEncoded.bytes(values);
  }
}
