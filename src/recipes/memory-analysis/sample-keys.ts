// Draws a sample in which every key of a database has the same chance, using only SCAN. RANDOMKEY
// would not do: it picks a hash slot first, and so neglects the keys that share a hash tag.
import { limits } from "../../base/limits/limits.ts";
import { HASH_RANGE } from "../../base/scan-cursor.ts";
import { SLOT_COUNT, slotOfKey } from "../../base/slot.ts";
import type { SendAll } from "../prefix-scan.ts";

/** For at least this fraction of the keys, a full scan is cheaper than a call for each slot. */
const FULL_SCAN_FRACTION_MIN = 1 / 20;
/** Multiples of an odd number visit every slot once. This one also alternates between shards. */
const SLOT_STRIDE = 10_125;

type ScanPage = readonly [cursor: Buffer, keys: readonly Buffer[]];

/** Yields about `fraction` of all keys, in small steps. */
export function sampleKeys(sendAll: SendAll, fraction: number): AsyncGenerator<readonly Buffer[]> {
  const sample = fraction >= FULL_SCAN_FRACTION_MIN ? thinnedScan : slotTails;
  return sample(sendAll, fraction);
}

async function* thinnedScan(sendAll: SendAll, fraction: number): AsyncGenerator<readonly Buffer[]> {
  let [cursor, seen] = ["0", 0];
  const isDue = (): boolean => Math.floor(seen * fraction) < Math.floor(++seen * fraction);
  do {
    const [page] = await sendAll([["SCAN", cursor, "COUNT", `${limits.prefixStepKeys}`]]);
    const [next, keys] = page as ScanPage;
    cursor = String(next);
    yield keys.filter(isDue);
  } while (cursor !== "0");
}

/** Keys are ordered by hash within a slot, so the end of each slot is a fair share of its keys. */
async function* slotTails(sendAll: SendAll, fraction: number): AsyncGenerator<readonly Buffer[]> {
  const hash = Math.floor((1 - fraction) * HASH_RANGE);
  const pending = Array.from({ length: SLOT_COUNT }, (_, at) => {
    const slot = (at * SLOT_STRIDE) % SLOT_COUNT;
    return { slot, cursor: slot * HASH_RANGE + hash, count: 1 };
  });
  const finished = new Uint8Array(SLOT_COUNT);
  while (pending.length > 0) {
    const scans = pending.splice(-limits.analysisStepKeys).filter(({ slot }) => !finished[slot]);
    if (scans.length === 0) continue;
    const pages = await sendAll(
      scans.map(({ cursor, count }) => ["SCAN", `${cursor}`, "COUNT", `${count}`]),
    );
    yield scans.flatMap(({ slot, count }, at) => {
      const [next, keys] = pages[at] as ScanPage;
      const cursor = Number(String(next));
      const nextSlot = cursor === 0 ? SLOT_COUNT : Math.floor(cursor / HASH_RANGE);
      if (nextSlot === slot)
        pending.push({ slot, cursor, count: Math.min(2 * count, limits.analysisStepKeys) });
      // The slots that the scan passed without finding a key need no call of their own.
      const slots = keys.map((key) => slotOfKey(key));
      finished.fill(1, slot + 1, slots.find((each) => each > slot) ?? nextSlot);
      return keys.filter((_, index) => slots[index] === slot);
    });
  }
}
