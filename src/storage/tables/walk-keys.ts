// Implements `Keyspace.walk`, the scan of a database in (slot, hash, bytes) order.
import { SLOT_COUNT } from "../../base/slot.ts";
import type { KeyVisitor, ScanPosition } from "../keyspace.ts";
import type { RecordStore } from "../record-store.ts";

export function walkKeys(
  store: RecordStore,
  database: number,
  from: ScanPosition,
  visit: KeyVisitor,
  skipsLost: boolean,
): void {
  const { databases, skippingCursor } = store;
  const cursor = skipsLost ? skippingCursor : store.cursor;
  const db = databases[database]!;
  const { endSlot = SLOT_COUNT } = from;
  for (let { slot, hash } = from; slot < endSlot; slot++, hash = 0) {
    // A small database has mostly empty slots. A slot that awaits adoption only looks empty.
    if (db.roots[slot] === 0 && store.adoption === null) {
      slot = db.nextSlot(slot) - 1;
      continue;
    }
    const root = store.rootOf(db, slot);
    let ref = root === 0 ? 0 : cursor.seek(root, hash);
    let continues = true;
    while (ref !== 0 && continues) {
      const group = cursor.hash;
      for (; ref !== 0 && cursor.hash === group; ref = cursor.next()) {
        if (!store.isExpired(ref) && !visit(ref)) continues = false;
      }
    }
    if (continues) continue;
    from.slot = ref === 0 ? slot + 1 : slot;
    from.hash = ref === 0 ? 0 : cursor.hash;
    return;
  }
  from.slot = endSlot;
  from.hash = 0;
}
