// Scenarios that inject a fault between two steps of a cross-shard transaction or a slot migration.
// The coordinator shard commits a transaction after the participant shards have sent it their keys.
import { limits } from "../../src/base/limits/limits.ts";
import { reshardedPlan } from "../../src/cluster/rebalance/shard-plan.ts";
import type { Machine } from "../cluster/machine.ts";
import { dropReplies } from "../faults/pairs.ts";
import type { BaseLatency } from "../faults/fault-context.ts";
import { internalsOf } from "../../src/replica/testing/internals.ts";
import type { ScenarioContext } from "./scenario-context.ts";
import { CounterWriters, type CounterWriterOptions } from "./counter-writers.ts";

const TRANSACTIONS: CounterWriterOptions = {
  writers: 3,
  styles: ["transaction"],
  pipelineMax: 12,
  thinkMs: 20,
};
const OVERWRITES: CounterWriterOptions = { ...TRANSACTIONS, styles: ["overwrite"] };
const PIPELINES: CounterWriterOptions = { ...TRANSACTIONS, styles: ["pipeline"] };
/** The number of writers per machine. */
const WRITERS_PER_MACHINE = 8;
const BATCHING_MS = 40;
/** The time for a leader's proposal to reach its followers. */
const APPENDED_MS = 40;
/**
 * The time for a shard to elect a new leader, and for that leader to scan its transaction records.
 */
const FAILOVER_MS = 3_500;

function setDisks({ fleet }: ScenarioContext, latencyMs: BaseLatency["diskMs"]): void {
  for (const { host } of fleet.machines) host.storage.latencyMs = latencyMs;
}

/** Drops all traffic to the given machines. Returns a function that ends the fault. */
function blockInbound({ fleet, run }: ScenarioContext, targets: readonly Machine[]): () => void {
  const ends = targets.flatMap((to) =>
    fleet.machines.filter((from) => from !== to).map((from) => dropReplies(run.faults, from, to)),
  );
  return () => {
    for (const end of ends) end();
  };
}

/**
 * Lets the writers run until a coordinator has the keys of all participants (the failpoint
 * `"txn.prepared"`), and then stops them. Returns the coordinator's leader, or null on timeout.
 */
async function untilPrepared(
  context: ScenarioContext,
  writers: CounterWriters,
): Promise<Machine | null> {
  const coordinator = await context.untilReached("txn.prepared");
  writers.stop();
  return coordinator;
}

/**
 * Disks are so slow that participants query the transaction's status, which they do after
 * `limits.txnStatusQueryMs`, before the commit entry is written.
 */
export async function slowDecision(context: ScenarioContext): Promise<void> {
  const { random, run } = context;
  const writers = new CounterWriters(context, context.pick([TRANSACTIONS, OVERWRITES]));
  await untilPrepared(context, writers);
  const slowMs = limits.txnStatusQueryMs + random.between(500, 1_000);
  run.log(`disks take ${slowMs} ms`);
  setDisks(context, { min: slowMs, max: slowMs });
  await context.advance(slowMs);
  setDisks(context, run.faults.baseLatency.diskMs);
  await writers.check();
}

/**
 * The coordinator's leader is isolated with its commit entry, and returns after the participants
 * have been notified of an abort.
 */
export async function lateDecision(context: ScenarioContext): Promise<void> {
  const { fleet, random, run } = context;
  const writers = new CounterWriters(context, context.pick([TRANSACTIONS, OVERWRITES]));
  const coordinator = await untilPrepared(context, writers);
  if (coordinator !== null) {
    const forMs = limits.txnStatusQueryMs + FAILOVER_MS + random.between(-1_000, 1_000);
    run.log(`${coordinator.name} is isolated for ${forMs} ms`);
    const others = fleet.machines.filter((machine) => machine !== coordinator);
    const ends = others.map((other) => dropReplies(run.faults, coordinator, other));
    ends.push(blockInbound(context, [coordinator]));
    await context.advance(forMs);
    for (const end of ends) end();
  }
  await writers.check();
}

/**
 * The commit entry reaches the followers. Then all traffic is dropped until the leader times out.
 */
export async function unknownDecision(context: ScenarioContext): Promise<void> {
  const { fleet, random, run } = context;
  const writers = new CounterWriters(context, context.pick([TRANSACTIONS, OVERWRITES, PIPELINES]));
  const coordinator = await untilPrepared(context, writers);
  if (coordinator !== null) {
    const forMs = limits.txnStepMsMax + limits.noQuorumMsMax + random.between(500, 1_500);
    run.log(`${coordinator.name} cannot receive, and then no node can, for ${forMs} ms`);
    const ends = [blockInbound(context, [coordinator])];
    await context.advance(APPENDED_MS);
    const others = fleet.machines.filter((machine) => machine !== coordinator);
    ends.push(blockInbound(context, others));
    await context.advance(forMs);
    for (const end of ends) end();
  }
  await writers.check();
}

/**
 * A coordinator commits more transactions from one node than it stores replies for, and its replies
 * are lost.
 */
export async function lostCommitReplies(context: ScenarioContext): Promise<void> {
  const { fleet, random, run } = context;
  // Slow disks batch the steps of all writers into a few entries.
  setDisks(context, { min: BATCHING_MS, max: BATCHING_MS });
  const writers = new CounterWriters(context, {
    ...TRANSACTIONS,
    writers: WRITERS_PER_MACHINE * fleet.machines.length,
  });
  const coordinator = await untilPrepared(context, writers);
  if (coordinator !== null) {
    await context.advance(random.between(0, BATCHING_MS));
    const gateway = context.pick(fleet.machines.filter((machine) => machine !== coordinator));
    run.log(`messages from ${coordinator.name} to ${gateway.name} are lost`);
    const end = dropReplies(run.faults, coordinator, gateway);
    await context.advance(random.between(200, 400));
    end();
  }
  setDisks(context, run.faults.baseLatency.diskMs);
  await writers.check();
}

/**
 * A shard is added, and the leader of a migration's target shard is killed before the source shard
 * learns that the migration is complete.
 */
export async function migrationTargetCrash(context: ScenarioContext): Promise<void> {
  const { fleet, run } = context;
  const node = fleet.leader?.server?.cluster.node;
  if (node === undefined) return;
  const writers = new CounterWriters(context, { writers: 4, pipelineMax: 6, thinkMs: 1_000 });
  const { voters } = internalsOf(node.system.replica).raft.conf;
  const count = context.shards.length + 1;
  // If the change fails, no slots migrate and no node is killed, which is harmless.
  node.sharding.change((plan) => reshardedPlan(plan, count, voters)).catch(() => {});
  const failpoint = context.pick(["slots.locked", "slots.imported", "slots.imported"] as const);
  const target = await context.untilReached(failpoint, (machine) => run.faults.kill(machine));
  if (target !== null) {
    run.log(`${target.name} is killed at ${failpoint}`);
    run.faults.restart(target);
    await context.advance(limits.txnStatusQueryMs + FAILOVER_MS);
  }
  await writers.check();
}
