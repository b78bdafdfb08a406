// Notices if an update changes an object that its task got as its input or as a result, for example after storing it in the
// state. A replay skips the update, so the task would see another value then.
import { attempt as ifPossible } from '../../../common/errors/attempt.js';
import type { PayloadCodec } from '../../../common/payload/payload.interface.js';
import { ImageWalk, type Slots } from '../../../common/payload/value-image.js';

export class ReceivedObjects {
  private readonly objects: object[] = [];
  private slots: Slots = [];

  add(object: object): void {
    this.objects.push(object);
  }

  /** Returns true if any object differs from what it was at the previous call. */
  haveChanged(codec: PayloadCodec): boolean {
    // The task may have put anything into its objects.
    const walk = ifPossible(() => new ImageWalk(codec, this.slots).run(this.objects));
    if (walk) this.slots = walk.slots;
    return walk?.hasChanged === true;
  }
}
