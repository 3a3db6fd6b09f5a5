// Measures all keys of a database, or a sample in which every key has the same chance. RANDOMKEY
// would not do: it picks a hash slot first, and so neglects the keys that share a hash tag.
import { limits } from "../../base/limits/limits.ts";
import { HASH_RANGE, scanProgress } from "../../base/scan-cursor.ts";
import { SLOT_COUNT, slotOfKey } from "../../base/slot.ts";
import { patternOf, type SendAll } from "../prefix-scan.ts";

/** Multiples of an odd number visit every slot once. This one also alternates between shards. */
const SLOT_STRIDE = 10_125;

/** What `SCAN ... WITHUSAGE` reports about a key. */
export interface MeasuredKey {
  readonly name: Buffer;
  readonly type: string;
  readonly bytes: number;
  /** It is -1 if the key does not expire. */
  readonly ttlMs: number;
}

/** The keys of one step. */
export interface MeasuredStep {
  readonly keys: readonly MeasuredKey[];
  /** The progress, from 0 to 1. It is 1 only in the last step. */
  readonly done: number;
}

/** Yields all keys with a prefix, in small steps. */
export async function* measureAll(sendAll: SendAll, prefix: string): AsyncGenerator<MeasuredStep> {
  const options = ["MATCH", patternOf(Buffer.from(prefix)), "COUNT", `${limits.prefixStepKeys}`];
  let cursor = "0";
  do {
    const page = pageOf((await sendAll([["SCAN", cursor, ...options, "WITHUSAGE"]]))[0]);
    ({ cursor } = page);
    yield { keys: page.keys, done: cursor === "0" ? 1 : scanProgress(cursor) };
  } while (cursor !== "0");
}

/**
 * Yields about `fraction` of all keys, in small steps. Keys are ordered by hash within a slot, so
 * the end of each slot is a fair share of its keys.
 */
export async function* measureSample(
  sendAll: SendAll,
  fraction: number,
): AsyncGenerator<MeasuredStep> {
  const hash = Math.floor((1 - fraction) * HASH_RANGE);
  const pending = Array.from({ length: SLOT_COUNT }, (_, at) => {
    const slot = (at * SLOT_STRIDE) % SLOT_COUNT;
    return { slot, cursor: slot * HASH_RANGE + hash, count: 1 };
  });
  const finished = new Uint8Array(SLOT_COUNT);
  while (pending.length > 0) {
    const scans = pending.splice(-limits.analysisStepKeys).filter(({ slot }) => !finished[slot]);
    const commands = scans.map(({ cursor, count }) => {
      return ["SCAN", `${cursor}`, "COUNT", `${count}`, "WITHUSAGE"];
    });
    const pages = scans.length === 0 ? [] : await sendAll(commands);
    const keys = scans.flatMap(({ slot, count }, at) => {
      const page = pageOf(pages[at]);
      const cursor = Number(page.cursor);
      const nextSlot = cursor === 0 ? SLOT_COUNT : Math.floor(cursor / HASH_RANGE);
      if (nextSlot === slot)
        pending.push({ slot, cursor, count: Math.min(2 * count, limits.analysisStepKeys) });
      // The slots that the scan passed without finding a key need no call of their own.
      const slots = page.keys.map(({ name }) => slotOfKey(name));
      finished.fill(1, slot + 1, slots.find((each) => each > slot) ?? nextSlot);
      return page.keys.filter((_, index) => slots[index] === slot);
    });
    yield { keys, done: 1 - pending.length / SLOT_COUNT };
  }
}

function pageOf(reply: unknown): { cursor: string; keys: MeasuredKey[] } {
  const [cursor, items] = reply as readonly [Buffer, readonly Buffer[]];
  const keys: MeasuredKey[] = [];
  for (let at = 0; at < items.length; at += 2) {
    const [type, bytes, ttlMs] = items[at + 1]!.toString("latin1").split(" ");
    keys.push({ name: items[at]!, type: type!, bytes: Number(bytes), ttlMs: Number(ttlMs) });
  }
  return { cursor: String(cursor), keys };
}
