// Tests the FIFO queue against an array, with enough items to trigger compaction.
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { Fifo } from "./fifo.ts";

test("behaves like an array with push and shift", async () => {
  const steps = fc.array(fc.constantFrom(-1, -7, -3000, 1, 5, 4000), { maxLength: 20 });
  await fc.assert(
    fc.property(steps, (counts) => {
      const [fifo, model] = [new Fifo<number>(), [] as number[]];
      let next = 0;
      for (const count of counts) {
        for (let at = 0; at < count; at++) {
          fifo.push(next);
          model.push(next++);
        }
        for (let at = 0; at < -count; at++) expect(fifo.shift()).toBe(model.shift());
        expect([fifo.length, fifo.first]).toEqual([model.length, model[0]]);
      }
      expect(fifo.takeAll()).toEqual(model);
      expect(fifo.length).toBe(0);
    }),
  );
});
