// The slots that a connection has written to while there were several shards: WAIT counts the
// copies of the shards that have them, wherever they are by then.
import type { DataCommand } from "../../commands/command.ts";
import { isOfOtherKeys, visitSlots } from "../../commands/log/operation-slots.ts";
import { isScripted } from "../../commands/log/script.ts";
import type { Args } from "../../resp/args.ts";

/** Who has written to more of them has written to all shards, most likely. */
const SLOTS_MAX = 64;

export class WrittenSlots {
  /** Null: they may be any. */
  #slots: Set<number> | null;

  /** @param isKnown False: it may write before there are several shards. */
  constructor(isKnown: boolean) {
    this.#slots = isKnown ? new Set() : null;
  }

  get isKnown(): boolean {
    return this.#slots !== null;
  }

  /** Something is written. */
  note(command: DataCommand, args: Args): void {
    const slots = this.#slots;
    if (slots === null) return;
    // Scripts may use keys that they do not name.
    const isAny = isScripted(command.id) || isOfOtherKeys(command, args);
    if (!isAny) visitSlots(command, args, (slot) => slots.add(slot).size <= SLOTS_MAX);
    if (isAny || slots.size > SLOTS_MAX) this.#slots = null;
  }

  /** Whether these ranges, of a shard, have any of them; who has written nothing asks for all. */
  mayBeIn(ranges: readonly (readonly [first: number, last: number])[]): boolean {
    if (this.#slots === null || this.#slots.size === 0) return true;
    for (const slot of this.#slots) {
      if (ranges.some(([first, last]) => first <= slot && slot <= last)) return true;
    }
    return false;
  }
}
