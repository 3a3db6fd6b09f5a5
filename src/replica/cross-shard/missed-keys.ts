// Collects the keys that a command has missed, in the layout of `packNames`. `SORT` can miss
// millions, so nothing is allocated for a single key.
import { viewOf } from "../../base/bytes.ts";
import type { CommandObserver } from "../../commands/command.ts";

const LENGTH_BYTES = 4;
const NOTHING = Buffer.alloc(0);

export class MissedKeys {
  #bytes: Buffer = NOTHING;
  #length = 0;
  readonly observer: CommandObserver = {
    run: (command, context, args, reply) => command.apply(context, args, reply),
    onMiss: (_context, view, offset, length) => {
      const at = this.#length;
      this.#length += LENGTH_BYTES + length;
      if (this.#length > this.#bytes.length)
        this.#bytes = Buffer.concat([this.#bytes], at + this.#length);
      const keyAt = this.#bytes.writeUInt32LE(length, at);
      for (let nth = 0; nth < length; nth++) this.#bytes[keyAt + nth] = view.getUint8(offset + nth);
    },
    onReplaced() {},
  };

  clear(): void {
    this.#bytes = NOTHING;
    this.#length = 0;
  }

  get packed(): Uint8Array {
    return this.#length === 0 ? NOTHING : this.#bytes.subarray(0, this.#length);
  }
}

/** Returns the number of keys in {@link MissedKeys.packed}. */
export function countMissed(packed: Uint8Array): number {
  const view = viewOf(packed);
  let count = 0;
  for (let at = 0; at < packed.length; at += LENGTH_BYTES + view.getUint32(at, true)) count++;
  return count;
}
