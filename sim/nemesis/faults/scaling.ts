// Changes the size of a real cluster as an operator would: nodes join and are decommissioned.
import type { SimRandom } from "../../../src/platform/simulated/sim-random.ts";
import type { ListedShard } from "../../../test/support/sharded-mode.ts";
import type { NemesisContext } from "../context.ts";
import { type ActiveFault, fault, type FaultSchedule } from "./fault.ts";

/** The nodes that are never removed. */
const PERMANENT = [0, 1, 2];
const GROWTH_NODES_MAX = 3;
const STEP_MS_MAX = 600_000;
const POLL_MS = 500;
/** How long the workloads run before the first cycle and after the last. */
export const STEADY_MS = 3_000;
const SPLIT_DELAY_MS = [0, 10_000] as const;
/** Each shard costs CPU time, so a long run stops splitting manually at this number. */
const SHARDS_MAX = 24;

/** The node IDs of added servers, by their index. A server with workers has several. */
type AddedNodes = ReadonlyMap<number, readonly number[]>;

/** Starts new servers, and waits until they have joined. */
async function addNodes({ cluster }: NemesisContext, count: number): Promise<AddedNodes> {
  const added = new Map<number, number[]>();
  while (added.size < count) added.set(await cluster.add(), []);
  for (const member of cluster.members([...added.keys()])) {
    const idOf = async (): Promise<number | null> =>
      Number((await cluster.info(member))?.get("node_id")) || null;
    const id = await cluster.until("a node joins", idOf, STEP_MS_MAX, POLL_MS);
    added.get(member.nodeIndex)!.push(id);
  }
  return added;
}

/** Decommissions servers concurrently, and removes their processes and data. */
async function removeNodes(context: NemesisContext, added: AddedNodes): Promise<void> {
  const { cluster, report } = context;
  const random = context.random.fork();
  const hasLeft = async (id: number): Promise<boolean> => {
    const command = cluster.decommission(id, random.pick(PERMANENT));
    if ((await command.waitForExit(STEP_MS_MAX)).code === 0) return true;
    report.log(`decommissioning node ${id} failed: ${command.output.trim()}`);
    // The node may have been removed, and the reply lost because the contacted node was killed.
    const infos = await Promise.all(PERMANENT.map((index) => cluster.info(index)));
    return infos.every((info) => info?.has("node_id") === true && !info.has(`member_${id}`));
  };
  const removals = [...added].map(async ([index, ids]) => {
    for (const id of ids) {
      await cluster.until(`node ${id} leaves`, () => hasLeft(id), STEP_MS_MAX, POLL_MS);
    }
    await cluster.remove(index);
  });
  await Promise.all(removals);
}

async function grow(
  context: NemesisContext,
  _: readonly number[],
  random: SimRandom,
): Promise<ActiveFault> {
  const added = await addNodes(context, random.between(1, GROWTH_NODES_MAX));
  return { what: `${added.size} more nodes`, undo: () => removeNodes(context, added) };
}

/** Adds a few nodes for a few seconds. */
export const GROWTH: FaultSchedule = { faults: [fault("grow", 1, grow, "none", [2_000, 8_000])] };

/** Grows and shrinks the cluster until the time is up. The last cycle always completes. */
export async function runScalingCycles(context: NemesisContext): Promise<void> {
  const endMs = performance.now() + context.settings.seconds * 1000;
  const random = context.random.fork();
  await context.wait(STEADY_MS);
  do await runCycle(context, random);
  while (performance.now() < endMs && !context.isStopping);
  await context.wait(STEADY_MS);
}

async function runCycle(context: NemesisContext, random: SimRandom): Promise<void> {
  const { cluster, report, settings } = context;
  const added = await addNodes(context, settings["add-nodes"]);
  const ids = [...added.values()].flat();
  report.announce(`nodes ${ids.join(" ")} have joined`);
  const haveReplicas = async (): Promise<ListedShard[] | null> => {
    const index = random.pick(PERMANENT);
    const shards = await cluster.shards(index);
    // The transfers between accounts span slots, so the balancer does not make the first split.
    if (shards.length === 1) await cluster.call(index, "KV.SHARD", "COPIES", "3");
    const voters = new Set(shards.flatMap((each) => (each.slotCount > 0 ? each.voters : [])));
    const isDone = ids.every((id) => voters.has(id)) && shards.every(({ isThere }) => isThere);
    return isDone && shards.length > 1 ? shards : null;
  };
  const shards = await cluster.until("all nodes get replicas", haveReplicas, STEP_MS_MAX, POLL_MS);
  report.announce(`${cluster.others().length} nodes have data, in ${shards.length} shards`);
  await context.wait(random.between(...SPLIT_DELAY_MS));
  if (shards.length < SHARDS_MAX) {
    // The cluster may reject the request, or the node may be down.
    const { id } = shards.reduce((most, each) => (each.slotCount > most.slotCount ? each : most));
    const reply = await cluster.call(random.pick(PERMANENT), "KV.SHARD", "SPLIT", `${id}`);
    report.announce(`KV.SHARD SPLIT ${id}: ${reply?.text ?? "no reply"}`);
  }
  await removeNodes(context, added);
  report.announce(`nodes ${ids.join(" ")} have left`);
  report.count("scaling cycles");
}
