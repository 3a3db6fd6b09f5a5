// Scenarios in which cross-shard transactions have to wait: for each other, for a quorum, or for
// disk space.
import { limits } from "../../src/base/limits/limits.ts";
import type { Machine } from "../cluster/machine.ts";
import { allSucceeded, type WorkloadClient } from "../workloads/client.ts";
import { internalsOf } from "../../src/replica/testing/internals.ts";
import type { ScenarioContext } from "./scenario-context.ts";
import { CounterWriters } from "./counter-writers.ts";

const RIVALS = 20;
/**
 * A client is starving if it has completed no write when the average client has completed this
 * many.
 */
const WRITES_PER_CLIENT = 5;
/** The approximate number of sequential messages for which a transaction holds a key. */
const HOPS = 9;
/** The intended and the maximum time in the lock queue, as fractions of the lock wait timeout. */
const QUEUE_FRACTION = 0.45;
const QUEUE_FRACTION_MAX = 0.8;

const IMPATIENT_CLIENTS = 8;
const IMPATIENT_MS = 150;
const SENDING_MS = 2_000;
/** The allowed pending bytes: for a node's own operations, and for each abandoned command. */
const OWN_BYTES = 512;
const BYTES_PER_COMMAND = 4;

const FILLING = "f".repeat(20_000);
const FILLINGS_MAX = 40;
const SECONDS_COUNTED = 3;
/** With a full disk, the event rate may be this multiple of the idle rate, plus `EVENTS_MORE`. */
const EVENTS_TIMES_MAX = 4;
const EVENTS_MORE = 1_000;

/** Returns a fingerprint that stays the same as long as no connection and no leader changes. */
function stabilityFingerprint({ fleet, shards }: ScenarioContext): string {
  const terms = shards.map(({ id, replica }) => `${id}:${internalsOf(replica).raft.term}`);
  return `${fleet.linkFingerprint ?? fleet.world.nowMs} ${terms.join(" ")}`;
}

/**
 * Many clients each write a shared key together with a key of their own in a lower or higher shard.
 */
export async function hotKey(context: ScenarioContext): Promise<void> {
  const { run, fleet } = context;
  const { world } = fleet;
  const keys = [...context.keys("hot")];
  if (keys.length < 3) return;
  const [hotShard, hot] = keys[context.random.between(1, keys.length - 2)]!;
  // With slow links, a few clients are enough to form a long queue.
  const hopMs = (limits.lockedMsMax * QUEUE_FRACTION) / RIVALS / HOPS;
  world.fabric.delayMs = { min: hopMs * 0.8, max: hopMs * 1.2 };
  run.log(`${RIVALS} clients want a key of shard ${hotShard}, links take ${hopMs.toFixed(1)} ms`);
  const [fingerprint, sinceMs] = [stabilityFingerprint(context), world.nowMs];
  const all = { writes: 0, isWanted: true };
  const rivals = Array.from({ length: RIVALS }, (_, at) => {
    const others = [...context.keys(`rival ${at}`)].filter(([id]) => id !== hotShard);
    const [shard, key] = others[at % others.length]!;
    return { shard, key, client: context.client(), writes: 0 };
  });
  const write = async (rival: (typeof rivals)[number]): Promise<void> => {
    while (all.isWanted) {
      if (!(await rival.client.ensureConnected())) continue;
      if (!allSucceeded(await rival.client.send(["MSET", rival.key, "1", hot, "1"]))) continue;
      rival.writes++;
      all.writes++;
    }
  };
  for (const rival of rivals) void write(rival);
  // If the queue takes longer than the lock wait timeout, some commands are correctly rejected.
  const limitMs = WRITES_PER_CLIENT * limits.lockedMsMax * QUEUE_FRACTION_MAX;
  await run.until(() => all.writes >= WRITES_PER_CLIENT * RIVALS, limitMs);
  all.isWanted = false;
  const starved = rivals.filter(({ writes }) => writes === 0);
  const tookMs = Math.round(world.nowMs - sinceMs);
  const writes = `${all.writes} writes in ${tookMs} ms, none for ${starved.length} of ${RIVALS}`;
  run.log(writes);
  const isViolation =
    all.writes >= WRITES_PER_CLIENT * RIVALS ? starved.length > 0 : all.writes === 0;
  // A change of leader or a lost connection is a fault that resets the queue of a lock.
  if (isViolation && fingerprint === stabilityFingerprint(context)) {
    const shards = [...new Set(starved.map(({ shard }) => shard))].join(" ");
    run.reportFinding(
      "no client starves",
      `${writes}; their keys are in ${shards}, and the hot key is in ${hotShard}`,
    );
  }
  for (const { client } of rivals) client.disconnect();
  world.fabric.delayMs = run.faults.baseLatency.delayMs;
}

/** Returns the peak size of a node's pending operations during the next `forMs`. */
async function peakPendingBytes(
  context: ScenarioContext,
  machine: Machine,
  forMs: number,
): Promise<number> {
  let most = 0;
  await context.advance(forMs, () => {
    most = Math.max(most, machine.server?.cluster.node.router.pendingBytes ?? 0);
  });
  return most;
}

/** Clients send commands to a node without a quorum and time out. The node must not retain them. */
export async function noQuorum(context: ScenarioContext): Promise<void> {
  const { run, fleet } = context;
  const pairs = Array.from({ length: IMPATIENT_CLIENTS }, (_, at) =>
    Array.from(context.keys(`alone ${at}`).values()).flatMap((key) => [key, "1"]),
  );
  const left = context.pick(fleet.machines);
  const others = fleet.machines.filter((machine) => machine !== left);
  run.log(`all but ${left.name} are killed`);
  for (const machine of others) run.faults.kill(machine);
  const before = await peakPendingBytes(context, left, context.random.between(0, 2_000));
  const endMs = fleet.world.nowMs + SENDING_MS;
  let commands = 0;
  const send = async (client: WorkloadClient, args: readonly string[]): Promise<void> => {
    while (fleet.world.nowMs < endMs) {
      if (!(await client.ensureConnected())) continue;
      commands++;
      if ((await client.send(["MSET", ...args])).replies !== null) await client.sleep(IMPATIENT_MS);
    }
    client.disconnect();
  };
  for (const args of pairs) void send(context.client(left, IMPATIENT_MS), args);
  // The sum of all timeouts that a command can encounter in sequence.
  const waitsMs =
    limits.forwardReplyMsMax +
    limits.txnStepMsMax +
    2 * limits.leaderlessMsMax +
    limits.commitMsMax +
    limits.lockedMsMax;
  await context.advance(SENDING_MS + waitsMs);
  const after = await peakPendingBytes(context, left, 2_000);
  const text = `${left.name} has ${after} bytes open, ${waitsMs} ms after ${commands} commands`;
  run.log(text);
  if (after > before + OWN_BYTES + commands * BYTES_PER_COMMAND) {
    run.reportFinding("blocked operations use few resources", text);
  }
  for (const machine of others) run.faults.restart(machine);
}

/** Returns the lowest number of simulated events per second over the next `seconds`. */
async function eventsInSecond(context: ScenarioContext, seconds: number): Promise<number> {
  const { world } = context.fleet;
  let least = Infinity;
  for (let at = 0; at < seconds; at++) {
    const before = world.eventsRun;
    await context.advance(1_000);
    least = Math.min(least, world.eventsRun - before);
  }
  return least;
}

/** Disks fill up during transactions. No component may retry in a busy loop. */
export async function fullDisks(context: ScenarioContext): Promise<void> {
  const { run, fleet, random } = context;
  const idleEvents = await eventsInSecond(context, 1);
  const keys = [...context.keys("filling").values()];
  const writers = new CounterWriters(context, { writers: 8, pipelineMax: 6, thinkMs: 5 });
  await writers.untilAcknowledged();
  const full = random.chance(0.5) ? fleet.machines : [context.pick(fleet.machines)];
  run.log(`disks of ${full.map(({ name }) => name).join(" ")} have no more room`);
  for (const { host } of full) host.storage.limitBytes = host.storage.usedBytes;
  const client = context.client(undefined, 1_000);
  const fill = async (): Promise<void> => {
    for (let at = 0; at < FILLINGS_MAX && (await client.ensureConnected()); at++) {
      if (!allSucceeded(await client.send(["SET", keys[at % keys.length]!, FILLING]))) return;
    }
  };
  await context.within(fill(), 5_000);
  writers.stop();
  const starts = startsOf(full);
  const events = await eventsInSecond(context, SECONDS_COUNTED);
  const text = `${events} events per second with full disks, and ${idleEvents} when idle`;
  run.log(text);
  // Skip the check if servers restarted, because restarts cause events too.
  if (events > idleEvents * EVENTS_TIMES_MAX + EVENTS_MORE && starts === startsOf(full)) {
    run.reportFinding("blocked operations use few resources", text);
  }
  for (const { host } of full) host.storage.limitBytes = Number.POSITIVE_INFINITY;
  await writers.check();
}

function startsOf(machines: readonly Machine[]): number {
  return machines.reduce((sum, { starts }) => sum + starts, 0);
}
