// Scenarios in which the stored replies that deduplicate retried writes have expired or been
// evicted when they are needed, and scenarios with wrong clocks.
import { limits } from "../../src/base/limits/limits.ts";
import type { Machine } from "../cluster/machine.ts";
import { LOST_REPLIES, dropReplies } from "../faults/pairs.ts";
import type { ScenarioContext } from "./scenario-context.ts";
import { CounterWriters, type CounterWriterOptions } from "./counter-writers.ts";
import { SYSTEM_SHARD } from "../../src/storage/ownership.ts";
import { internalsOf } from "../../src/replica/testing/internals.ts";

const BUSY = { writers: 8, pipelineMax: 6, thinkMs: 10 };
const SLOW = { writers: 8, pipelineMax: 6, thinkMs: 600 };
const PIPELINES: CounterWriterOptions = {
  writers: 7,
  styles: ["transaction", ...Array.from({ length: 6 }, () => "pipeline" as const)],
  pipelineMax: 80,
  thinkMs: 200,
};
const HOUR_MS = 3_600_000;
/** A TTL that is longer than the scenario, and shorter than the clock error. */
const TTL_SECONDS = 1_800;
const LOSSES = 5;
/** The offset in each direction. A leader steps down if clocks differ by more than a second. */
const SKEW_MS = 450;

/** Returns a duration after which all stored replies have expired. */
function replyExpiryMs({ random }: ScenarioContext): number {
  return limits.sessionIdleMsMax + 2 * limits.sessionSweepMs + random.between(1_000, 3_000);
}

/**
 * Starts writers, and returns right after a transaction is acknowledged. Null if the cluster is
 * unresponsive.
 */
async function begin(context: ScenarioContext): Promise<CounterWriters | null> {
  // Keys that expire after the stored replies make the leaders write that time to the log.
  const seconds = Math.ceil((limits.sessionIdleMsMax + 2 * limits.sessionSweepMs) / 1000);
  if ((await context.expiringKeys(seconds)) === null) return null;
  const writers = new CounterWriters(context, BUSY);
  for (let left = context.random.between(1, 6); left > 0; left--) await writers.untilAcknowledged();
  return writers;
}

/** Pauses a machine or cuts its power. Returns a function that brings it back. */
function takeDown(
  { run: { faults } }: ScenarioContext,
  machine: Machine,
  isPaused: boolean,
): () => void {
  const { process } = machine.host;
  if (isPaused) process?.pause();
  else faults.powerCut(machine);
  return () => (isPaused ? process?.resume() : faults.restart(machine));
}

/**
 * All machines are off or paused until the stored replies have expired, and return one by one. The
 * downtime costs no simulated events.
 */
export async function allNodesDown(context: ScenarioContext): Promise<void> {
  const writers = await begin(context);
  if (writers === null) return;
  writers.stop();
  const isPaused = context.random.chance(0.25);
  const forMs = replyExpiryMs(context);
  context.run.log(`all are ${isPaused ? "paused" : "without power"} for ${forMs} ms`);
  const returns = context.fleet.machines.map((machine) => takeDown(context, machine, isPaused));
  await context.advance(forMs);
  for (const comeBack of returns) {
    comeBack();
    await context.advance(context.random.between(0, 450));
  }
  await writers.check();
}

/** One machine is off or paused, while it has writes in flight whose replies were lost. */
export async function oneNodeDown(context: ScenarioContext): Promise<void> {
  const { fleet, random, run } = context;
  const writers = await begin(context);
  if (writers === null) return;
  const away = context.pick(fleet.machines);
  const others = fleet.machines.filter((machine) => machine !== away);
  const ends = others.map((other) => dropReplies(run.faults, other, away));
  // Depending on this delay, the machine's writes were either just sent or are waiting to be
  // retried.
  await context.advance(random.between(0, context.pick([30, 30, 3_000])));
  writers.stop();
  const isPaused = random.chance(0.7);
  const forMs = replyExpiryMs(context);
  run.log(`${away.name} is ${isPaused ? "paused" : "without power"} for ${forMs} ms`);
  const comeBack = takeDown(context, away, isPaused);
  await context.advance(500);
  for (const end of ends) end();
  await context.advance(forMs);
  comeBack();
  await writers.check();
}

/** Replies are lost repeatedly, while the tables of stored replies are small. */
export async function fullReplyTables(context: ScenarioContext): Promise<void> {
  const { random, run } = context;
  const writers = new CounterWriters(context, PIPELINES);
  for (let at = 0; at < LOSSES; at++) {
    await writers.untilAcknowledged();
    const loss = LOST_REPLIES.begin(run.faults, random);
    if (loss === null) break;
    run.log(loss.what);
    await context.advance(random.between(...LOST_REPLIES.forMs));
    loss.undo?.();
  }
  await writers.check();
}

/**
 * One clock is off by an hour, which must not expire any key. If its node trusts that clock, as
 * those of earlier releases do, this may affect only the keys of the shards that the node leads.
 */
export async function wrongClock(context: ScenarioContext): Promise<void> {
  const { fleet, random, run } = context;
  const isTrusted = random.chance(0.5);
  if ((isTrusted || random.chance(0.3)) && !(await context.useSingleReplica())) return;
  const keys = await context.expiringKeys(TTL_SECONDS);
  if (keys === null || fleet.machines.length < 3) return;
  const writers = new CounterWriters(context, SLOW);
  await writers.untilAcknowledged();
  // The last shard coordinates the transactions, so its time reaches the other shards.
  const leadsLast = ({ server }: Machine): boolean =>
    server?.cluster.node.shards.get(Math.max(...keys.keys()))?.replica.serving === true;
  const wrong = (isTrusted && fleet.machines.find(leadsLast)) || context.pick(fleet.machines);
  const [led, ahead] = [new Set<number>(), new Set<number>()];
  const recordLedShards = (): void => {
    for (const { id, replica } of wrong.server?.cluster.node.shards.values() ?? []) {
      if (replica.isLeader && isTrusted) led.add(id);
    }
    // A rewind often comes before the removal of the keys, so check the times too.
    const latestMs = fleet.world.clock.wallMs() + HOUR_MS / 2;
    for (const { server } of fleet.serving) {
      for (const { id, replica } of server!.cluster.node.shards.values())
        if (replica.state.timeMs > latestMs) ahead.add(id);
    }
  };
  const other = context.pick(fleet.machines.filter((machine) => machine !== wrong));
  const endLoss = dropReplies(run.faults, wrong, other);
  await context.advance(random.between(0, 500));
  const offMs = isTrusted || random.chance(0.7) ? HOUR_MS : -HOUR_MS;
  const starting = isTrusted ? [] : context.pick([[], [wrong], fleet.machines, fleet.machines]);
  const names = starting.map(({ name }) => name).join(" ") || "none";
  run.log(`clock of ${wrong.name} off by ${offMs} ms; machines that restart: ${names}`);
  for (const machine of starting) run.faults.kill(machine);
  const correct = isTrusted ? trustWrongClock(wrong, offMs) : stepClock(wrong, offMs);
  for (const machine of starting) run.faults.restart(machine);
  await context.advance(random.between(0, 300), recordLedShards);
  endLoss();
  await context.advance(random.between(3_000, 6_000), recordLedShards);
  correct();
  run.log(`clock of ${wrong.name} is right again; it has decided in shards ${[...led].join(" ")}`);
  for (const id of ahead) {
    if (!led.has(id))
      run.reportFinding("clock skew affects only the node's shards", `shard ${id} was far ahead`);
  }
  await writers.check();
  const spared = [...keys].filter(([shard]) => !led.has(shard));
  await context.expectReply(checkKeysExist(context, spared, wrong));
}

/** Makes a clock wrong. Returns a function that corrects it. */
function stepClock({ host }: Machine, ms: number): () => void {
  host.stepWall(ms);
  return () => host.stepWall(0);
}

/** Like `stepClock`, but the node does not compare its clock with those of its peers. */
function trustWrongClock({ host, server }: Machine, ms: number): () => void {
  const clock = server?.cluster.node.environment.clock;
  if (clock === undefined) return () => {};
  const { witnesses } = clock;
  clock.witnesses = { ...witnesses, offsetsMs: () => [], isAlone: () => true };
  host.wallSkewMs += ms;
  return () => {
    host.wallSkewMs -= ms;
    clock.witnesses = witnesses;
  };
}

/** Checks that the keys exist. Reads one at a time, because a pipeline may become a transaction. */
async function checkKeysExist(
  context: ScenarioContext,
  keys: readonly (readonly [number, string])[],
  wrong: Machine,
): Promise<void> {
  const client = context.client();
  for (const [shard, key] of keys) {
    const { replies } = await client.sendUntilOk(["GET", key]);
    if (replies![0]!.kind !== "nil") continue;
    const text = `${key} has expired in shard ${shard}, whose time ${wrong.name} must not decide`;
    context.run.reportFinding("clock skew affects only the node's shards", text);
  }
}

/** A key expires on an isolated leader, and the clock of the next leader is behind. */
export async function clockBehind(context: ScenarioContext): Promise<void> {
  const { fleet, run } = context;
  const early = context.pick(fleet.machines);
  run.log(`all restart; the clock of ${early.name} is ${2 * SKEW_MS} ms before the others`);
  for (const machine of fleet.machines) {
    run.faults.kill(machine);
    machine.host.wallSkewMs = machine === early ? SKEW_MS : -SKEW_MS;
    run.faults.restart(machine);
  }
  await context.advance(3_000);
  const replica = fleet.leader?.server?.cluster.node.system.replica;
  const id = early.server?.cluster.node.identity.nodeId;
  if (replica === undefined || id === undefined) return;
  internalsOf(replica).raft.transferLeadership(id);
  await context.advance(500);
  const key = context.keys("behind").get(SYSTEM_SHARD);
  const others = fleet.machines.filter((machine) => machine !== early);
  if (fleet.leader !== early || key === undefined || others.length < 2) return;
  const [earlyClient, otherClient] = [context.client(early), context.client(context.pick(others))];
  const { fabric } = fleet.world;
  const checkStaysExpired = async (): Promise<void> => {
    await earlyClient.sendUntilOk(["SET", key, "1", "PX", "100"]);
    for (const { name } of others) fabric.cut(early.name, name);
    await earlyClient.sleep(120);
    const { replies } = await earlyClient.send(["GET", key]);
    if (replies?.[0]?.kind !== "nil") return;
    const later = await otherClient.sendUntilOk(["GET", key]);
    if (later.replies![0]!.kind === "nil") return;
    run.reportFinding("expiring strings are linearizable", `${key} expired and then reappeared`);
  };
  await context.expectReply(checkStaysExpired());
  fabric.healAll();
}
