// Takes what a damaged entry had out of a keyspace that no other copy shares. No write: it is as if
// the keys had never been there.
import { Buffer } from "node:buffer";
import { viewOf } from "../../../base/bytes.ts";
import { slotOf } from "../../../base/slot.ts";
import { unlinkExpiry } from "../expiry/expiry-links.ts";
import type { Store } from "../store.ts";
import type { Damage } from "./entry-reader.ts";
import { eachRowOf } from "./leaf-image.ts";
import { mendAlone, referrerOf } from "./mending.ts";
import { keyOf } from "./value-log.ts";

/** The keys that are gone: so many, and those whose names are known. */
export interface GivenUp {
  readonly count: number;
  readonly keys: readonly Buffer[];
}

/** @param bytes What the disk has in the entry's place, as far as it gives that. */
export function giveUp(store: Store, damage: Damage, bytes: Uint8Array): GivenUp {
  if (mendAlone(store, damage) !== "needed") return { count: 0, keys: [] };
  const { arena, residency, table, tableGrowth } = store;
  const { db, slot } = damage;
  const { leaf, ref } = referrerOf(store, damage)!;
  if (ref !== 0) {
    const key = Buffer.from(keyOf(arena, ref));
    store.locateKeyOf(db, ref);
    table.remove(db, slot);
    db.keys--;
    unlinkExpiry(store, db, ref);
    arena.retire(ref);
    return { count: 1, keys: [key] };
  }
  const { count, expiring } = residency!.leaves.factsOf(leaf);
  const empty = tableGrowth.thaw(db, leaf, new Int32Array(0), 0);
  tableGrowth.dropImage(empty);
  tableGrowth.shrink(db, slot, empty, 0);
  db.keys -= count;
  db.keysWithExpiry -= expiring;
  const keys: Buffer[] = [];
  // The hash beside a key is a checksum of it.
  eachRowOf(bytes, count, (key, hash) => {
    const view = viewOf(key);
    const isLegible =
      store.hashOf(view, 0, key.length) === hash && slotOf(view, 0, key.length) === slot;
    if (isLegible) keys.push(Buffer.from(key));
  });
  return { count, keys };
}
