// Tests the lines of `kvorum status` about replication factor, migrations and capacity.
import { expect, test } from "vitest";
import type { DistributionReport } from "../../server/report/types.ts";
import { placementLines } from "./placement-text.ts";

const GIB = 2 ** 30;
const BALANCED: DistributionReport = {
  copies: 3,
  balance: "on",
  comingSlots: 0,
  comingCopies: 0,
  leftMs: null,
  largeSlots: [],
  voterSets: [],
  voterSetShards: [],
  splittingShards: [],
  capacities: [{ nodeId: 1, bytes: 10 * GIB, heldBytes: GIB, leftMs: null, isFilling: false }],
};
const [MOSTLY_FREE] = BALANCED.capacities;

test.each<[Partial<DistributionReport>, number, string[]]>([
  [{}, 3, []],
  [{ copies: 0 }, 3, []],
  [
    { copies: 0 },
    5,
    [
      "each of the 5 hosts stores all data. To distribute it, " +
        "run kvorum cluster replication-factor 3",
    ],
  ],
  [{ unshardedReason: "the reason" }, 4, ["replication factor 3 on 4 hosts", "the reason"]],
  [{ voterSets: [[1, 2, 3]] }, 5, ["replication factor 3 on 5 hosts"]],
  [
    { comingSlots: 901, largeSlots: [7], leftMs: 240_000, comingCopies: 2 },
    3,
    ["900 slots to migrate, about 4 min left", "replicas being created: 2"],
  ],
  [
    { capacities: [MOSTLY_FREE!, { ...MOSTLY_FREE!, nodeId: 2, leftMs: 40 * 24 * 3_600_000 }] },
    3,
    ["node 2 uses 1.0 GiB of 10.0 GiB and will reach its capacity in 40 days at the current rate"],
  ],
  [
    { capacities: [{ ...MOSTLY_FREE!, heldBytes: 8 * GIB, isFilling: true }] },
    3,
    ["node 1 uses 8.0 GiB of 10.0 GiB. Add a host to increase capacity"],
  ],
  [
    { unshardedReason: "the reason", capacities: [{ ...MOSTLY_FREE!, isFilling: true }] },
    4,
    ["replication factor 3 on 4 hosts", "the reason", "node 1 uses 1.0 GiB of 10.0 GiB"],
  ],
])("describes %j on %i hosts", (overrides, hosts, lines) => {
  expect(placementLines({ ...BALANCED, ...overrides }, hosts)).toEqual(lines);
});
