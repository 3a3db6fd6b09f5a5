// A scenario in which the leader of quiescent shards fails. They must elect new leaders although no
// client wakes them, and their TTLs must keep counting down.
import { SYSTEM_SHARD } from "../../src/storage/ownership.ts";
import type { Machine } from "../cluster/machine.ts";
import { internalsOf } from "../../src/replica/testing/internals.ts";
import type { ScenarioContext } from "./scenario-context.ts";

const RULE = "idle shards become quiescent and fail over";
const TTL_SECONDS = 3_600;
const QUIESCENT_MS_MAX = 60_000;
/** It allows for several split votes. */
const FAILOVER_MS_MAX = 6_000;
/** The documented error after failovers, plus the skew that a leader tolerates. */
const TTL_ERROR_MS_MAX = 2_500;
const FAULTS = ["kill", "pause", "partition", "inbound cut", "outbound cut"] as const;

/** Starts a fault, and returns a function that ends it. */
function inject(context: ScenarioContext, victim: Machine): () => void {
  const { fleet, run } = context;
  const { fabric } = fleet.world;
  const { process } = victim.host;
  const fault = context.pick(FAULTS);
  run.log(`${fault} of ${victim.name}, which leads quiescent shards`);
  if (fault === "kill") {
    run.faults.kill(victim);
    return () => run.faults.restart(victim);
  }
  if (fault === "pause") {
    process?.pause();
    return () => process?.resume();
  }
  for (const { name } of fleet.machines.filter((each) => each !== victim)) {
    if (fault !== "inbound cut") fabric.cutOneWay(victim.name, name);
    if (fault !== "outbound cut") fabric.cutOneWay(name, victim.name);
  }
  return () => fabric.healAll();
}

/** Waits for quiescence, takes a leader away, and then checks the elections and the TTLs. */
export async function idleShards(context: ScenarioContext): Promise<void> {
  const { fleet, run, random } = context;
  if (context.shards.some(({ replica }) => internalsOf(replica).raft.conf.voters.length < 3))
    return;
  const keys = await context.expiringKeys(TTL_SECONDS);
  if (keys === null) return;
  const expiresMs = fleet.world.nowMs + TTL_SECONDS * 1000;
  const ids = [...keys.keys()].filter((id) => id !== SYSTEM_SHARD);
  if (ids.length === 0) return;
  const leadersOf = (id: number) =>
    context.shards
      .filter((shard) => shard.id === id)
      .map(({ replica }) => internalsOf(replica).raft);
  await context.advance(random.between(3_000, 6_000));
  const isQuiescent = (): boolean => ids.every((id) => leadersOf(id)[0]?.isQuiescent === true);
  if (!(await run.until(isQuiescent, QUIESCENT_MS_MAX)))
    return run.reportFinding(RULE, `an idle shard is not quiescent: ${fleet.describe()}`);
  const failed = leadersOf(context.pick(ids))[0]?.id;
  const victim = fleet.serving.find(
    ({ server }) => server!.cluster.node.identity.nodeId === failed,
  );
  if (victim === undefined) return;
  const end = inject(context, victim);
  const isReplaced = (): boolean => ids.every((id) => leadersOf(id).some((it) => it.id !== failed));
  if (!(await run.until(isReplaced, FAILOVER_MS_MAX)))
    run.reportFinding(RULE, `${victim.name} was not replaced: ${fleet.describe()}`);
  await context.advance(random.between(0, 5_000));
  end();
  const client = context.client();
  const checkTtls = async (): Promise<void> => {
    for (const key of keys.values()) {
      const leftMs = expiresMs - fleet.world.nowMs;
      const reply = (await client.sendUntilOk(["PTTL", key])).replies![0]!;
      const ttlMs = "text" in reply ? Number(reply.text) : NaN;
      if (!(ttlMs > 0 && ttlMs < leftMs + TTL_ERROR_MS_MAX))
        run.reportFinding(RULE, `${key} has a TTL of ${ttlMs} ms instead of ${leftMs}`);
    }
  };
  await context.expectReply(checkTtls());
  client.disconnect();
}
