// What `kvorum status` says of copies, moves and room.
import { expect, test } from "vitest";
import type { SharingReport } from "../../server/report/types.ts";
import { sharingWords } from "./sharing-words.ts";

const GIB = 2 ** 30;
const CALM: SharingReport = {
  copies: 3,
  balance: "on",
  comingSlots: 0,
  comingCopies: 0,
  leftMs: null,
  largeSlots: [],
  voterSets: [],
  capacities: [{ nodeId: 1, bytes: 10 * GIB, heldBytes: GIB, leftMs: null, isFilling: false }],
};
const [ROOMY] = CALM.capacities;

test.each<[Partial<SharingReport>, number, string[]]>([
  [{}, 3, []],
  [{ copies: 0 }, 3, []],
  [
    { copies: 0 },
    5,
    ["each of 5 machines has all data: kvorum cluster copies 3 would share them out"],
  ],
  [{ voterSets: [[1, 2, 3]] }, 5, ["3 copies of each key on 5 machines"]],
  [
    { comingSlots: 901, largeSlots: [7], leftMs: 240_000, comingCopies: 2 },
    3,
    ["900 slots are to move, about 4 min left", "copies of shards on their way: 2"],
  ],
  [
    { capacities: [ROOMY!, { ...ROOMY!, nodeId: 2, leftMs: 40 * 24 * 3_600_000 }] },
    3,
    ["node 2 holds 1.0 GiB of 10.0 GiB, and its room lasts 40 days at the present rate"],
  ],
  [
    { capacities: [{ ...ROOMY!, heldBytes: 8 * GIB, isFilling: true }] },
    3,
    ["node 1 holds 8.0 GiB of 10.0 GiB: another machine would take a share"],
  ],
])("%j on %i machines", (facts, hosts, words) => {
  expect(sharingWords({ ...CALM, ...facts }, hosts)).toEqual(words);
});
