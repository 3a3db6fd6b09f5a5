// Tests the search for slots that have tables.
import { expect, test } from "vitest";
import { SLOT_COUNT } from "../../base/slot.ts";
import { StoredDatabase } from "./database.ts";

test("finds the next slot with a table while tables come and go", () => {
  const db = new StoredDatabase(0);
  const expectSlots = (slots: number[]): void => {
    const starts = Array.from({ length: SLOT_COUNT + 1 }, (_, from) => from);
    expect(starts.map((from) => db.nextSlot(from))).toEqual(
      starts.map((from) => slots.find((slot) => slot >= from) ?? SLOT_COUNT),
    );
  };
  expectSlots([]);
  const slots = [0, 31, 32, 63, 100, SLOT_COUNT - 1];
  for (const slot of slots) db.addRoot(slot, 1);
  expectSlots(slots);
  db.roots[31] = db.roots[SLOT_COUNT - 1] = 0;
  expectSlots([0, 32, 63, 100]);
  db.addRoot(31, 1);
  expectSlots([0, 31, 32, 63, 100]);
});
