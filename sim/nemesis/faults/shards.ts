// Reshards a real cluster under load and faults. A rejected request is not a finding, because nodes
// may be down.
import { SLOT_COUNT } from "../../../src/base/slot.ts";
import type { SimRandom } from "../../../src/platform/simulated/sim-random.ts";
import { type Fault, fault, type FaultSchedule } from "./fault.ts";

const MOVED_SLOTS_MAX = 3_000;
/** No shard is added once the cluster has this many. */
const SHARDS_MAX = 12;
const SYSTEM_SHARD = 1;

/** Returns the arguments of `KV.SHARD`, given the current shard IDs and the initial shard count. */
type Request = (random: SimRandom, ids: number[], initial: number) => (string | number)[] | null;

function operation(name: string, weight: number, request: Request): Fault {
  return fault(name, weight, async ({ cluster, settings, report, outage }, _, random) => {
    const index = random.pick(cluster.others(outage ?? -1));
    const ids = (await cluster.shards(index)).map(({ id }) => id);
    const args = ids.length === 0 ? null : request(random, ids, settings.shards);
    if (args === null) return null;
    const reply = await cluster.call(index, "KV.SHARD", ...args.map(String));
    const what = `${args.join(" ")}: ${reply?.text ?? "no reply"}`;
    if (reply?.kind !== "error") return { what, undo: null };
    report.log(what);
    return null;
  });
}

export const RESHARDING: FaultSchedule = {
  faults: [
    operation("reshard", 4, (random, _, initial) => ["SPREAD", random.between(1, initial + 1)]),
    operation("add a shard", 2, (_, ids) => (ids.length < SHARDS_MAX ? ["ADD"] : null)),
    operation("split a shard", 3, (random, ids) =>
      ids.length < SHARDS_MAX ? ["SPLIT", random.pick(ids)] : null,
    ),
    operation("remove a shard", 2, (random, ids) => {
      const others = ids.filter((id) => id !== SYSTEM_SHARD);
      return others.length > 0 ? ["REMOVE", random.pick(others)] : null;
    }),
    operation("migrate slots", 5, (random, ids) => {
      const first = random.between(0, SLOT_COUNT - 1);
      const last = Math.min(SLOT_COUNT - 1, first + random.between(0, MOVED_SLOTS_MAX));
      return ["MOVE", random.pick(ids), `${first}-${last}`];
    }),
  ],
};
