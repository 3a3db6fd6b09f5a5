// Maps hash slots to lanes. An import has one lane per shard, each with its own connection, so that
// no pipeline and usually no transaction spans shards. If slots migrate, an outdated mapping is
// slower but still correct.
import { SLOT_COUNT, slotOfKey } from "../../base/slot.ts";
import { itemsOf, textOf } from "../../resp/reply-reader.ts";
import { fieldsOf } from "../../client/replies.ts";
import { tagOf } from "../../base/slot-tags.ts";
import { IMPORT_KEY_PREFIX } from "../staging-key.ts";
import type { ServerLink } from "../server-link.ts";

/** The position key of the first lane, which serves the shard that has this key's slot. */
export const POSITION_KEY: string = `${IMPORT_KEY_PREFIX}position`;

/** Whether a key stores the position of a lane. */
export function isPositionKey(key: Buffer): boolean {
  return (
    /^(\{\d+\})?$/.test(key.toString("latin1", POSITION_KEY.length)) &&
    key.indexOf(POSITION_KEY) === 0
  );
}

/** The assignment of slots to lanes. */
export class ImportLanes {
  /**
   * The slots of each lane except the first, which has all others, such as `0-99 200`. If several
   * lanes list a slot, the last one has it.
   */
  readonly slots: readonly string[];
  readonly #bySlot = new Uint16Array(SLOT_COUNT);

  constructor(slots: readonly string[]) {
    this.slots = slots;
    for (const [at, text] of slots.entries()) {
      for (const [first, last] of rangesOf(text)) this.#bySlot.fill(at + 1, first, last + 1);
    }
  }

  /** Creates one lane per current shard, or a single lane if the user may not list the shards. */
  static async read(link: ServerLink): Promise<ImportLanes> {
    const reply = await link.callIfAvailable("KV.SHARD", "LIST");
    const shards = reply === null ? [] : itemsOf(fieldsOf(reply).get("shards"));
    const own = slotOfKey(Buffer.from(POSITION_KEY));
    const isOther = (text: string): boolean =>
      text !== "" && !rangesOf(text).some(([first, last]) => first <= own && own <= last);
    return new ImportLanes(
      shards.map((shard) => textOf(fieldsOf(shard).get("slots"))).filter(isOther),
    );
  }

  get count(): number {
    return this.slots.length + 1;
  }

  /** The numbers of all lanes, starting at 0. */
  get all(): number[] {
    return Array.from({ length: this.count }, (_, lane) => lane);
  }

  of(slot: number): number {
    return this.#bySlot[slot]!;
  }

  /** Returns a copy with an extra lane for `slot`, or null if a lane's key is in that slot. */
  withLaneFor(slot: number): ImportLanes | null {
    const hasLaneKey = this.all.some((lane) => slotOfKey(Buffer.from(this.keyOf(lane))) === slot);
    return hasLaneKey ? null : new ImportLanes([...this.slots, String(slot)]);
  }

  /** Returns a lane's position key, which hashes to one of the lane's slots. */
  keyOf(lane: number): string {
    if (lane === 0) return POSITION_KEY;
    return `${POSITION_KEY}${tagOf(Number.parseInt(this.slots[lane - 1]!, 10))}`;
  }
}

function rangesOf(text: string): [first: number, last: number][] {
  return text.split(" ").map((range) => {
    const [first = 0, last = first] = range.split("-").map(Number);
    return [first, last];
  });
}
