// Tests the ordering and the timeouts of the session queues, with fake shards.
import { expect, test } from "vitest";
import { CommandId } from "../../commands/ids.ts";
import { appliedCommands } from "../../commands/internal/applied-commands.ts";
import { encodedOperation } from "../../commands/internal/operation.ts";
import { Batch, LOGGED } from "../../replica/operations/batch.ts";
import type { Failure, WaitReason } from "../../replica/outcome.ts";
import type { ReplyTarget } from "../../replica/reply-target.ts";
import { argsOf } from "../../resp/args-builder.ts";
import type { ShardEndpoint } from "./shard-endpoint.ts";
import type { CrossShardPipeline } from "./session-queue.ts";
import type { SharedLogFrame } from "./shared-log-frame.ts";
import { type SessionQueuesHost, SessionQueues } from "./session-queues.ts";
import type { QueuedOperation } from "./queued-operation.ts";

const clockOf = (now: () => number) => ({ monotonicMs: now, wallMs: now });

const COMMANDS = 100;
const TICK_MS = 50;

/** Runs a pipeline that alternates between two shards, which reply after the given delays. */
async function runAlternating(
  answerMs: readonly [number, number],
): Promise<{ failed: number; endMs: number }> {
  let nowMs = 0;
  let [answered, open, dueMs] = [0, 0, Infinity];
  const failed = new Set<number>();
  const target = {
    sessionId: 1,
    get acknowledged() {
      return answered + 1;
    },
    failReply: (sequence: number) => {
      failed.add(sequence);
      answered = sequence;
    },
  } as unknown as ReplyTarget;
  const shards = answerMs.map((takesMs) => {
    const submitEncoded = (...args: readonly unknown[]): void => {
      open = args.at(-1) as number;
      dueMs = nowMs + takesMs;
    };
    return { submitEncoded, waitReason: null } as unknown as ShardEndpoint;
  });
  const host = {
    route: ({ bytes }: QueuedOperation) => shards[Buffer.from(bytes).includes("left") ? 0 : 1]!,
    runCrossShard: () => Promise.resolve([]),
    only: () => null,
    hasAllLeaders: () => true,
    runPipeline: ({ operations }: CrossShardPipeline) => Promise.resolve(operations),
    onAnswered: () => {
      // The ticks dispatch often enough.
    },
    frame: { tryJoin: () => false } as unknown as SharedLogFrame,
  };
  const lanes = new SessionQueues(
    host,
    clockOf(() => nowMs),
  );
  const set = appliedCommands.byName("set")!;
  for (let sequence = 1; sequence <= COMMANDS; sequence++) {
    const args = argsOf(["SET", sequence % 2 === 0 ? "left" : "right", "value"]);
    lanes.enqueue(set, true, 0, args, target, sequence);
  }
  while (answered < COMMANDS) {
    // Let the promise settle with which the fake host declines to run a pipeline.
    await Promise.resolve();
    lanes.tick();
    nowMs += TICK_MS;
    if (nowMs < dueMs) continue;
    answered = open;
    dueMs = Infinity;
  }
  return { failed: failed.size, endMs: nowMs };
}

test.each([200, 2_000])(
  "a long alternating pipeline does not time out at %i ms per reply",
  async (ms) => {
    const { failed, endMs } = await runAlternating([ms, ms]);
    expect(failed).toBe(0);
    expect(endMs).toBeLessThan(COMMANDS * ms + 200);
  },
);

test("independent callers time out if a shard repeatedly replies too late", async () => {
  const { failed, endMs } = await runAlternating([200, 5_000]);
  expect(failed).toBeGreaterThan(90);
  expect(endMs).toBeLessThan(12_000);
});

test.each(["a migration", "a cross-shard read"])(
  "with relaxed order, a write does not overtake a read because of %s",
  (cause) => {
    const [left, right] = [1, 2].map((id) => ({ id, epoch: 1, waitReason: null }) as ShardEndpoint);
    const host = {
      route: () => "several",
      runPipeline: () => Promise.resolve([]),
      only: () => null,
      onAnswered: () => queues.dispatchQueued(),
      frame: { tryJoin: () => false },
      mapVersion: 1,
    };
    const queues: SessionQueues = new SessionQueues(
      host as unknown as SessionQueuesHost,
      clockOf(() => 0),
    );
    queues.isRelaxed = true;
    const session = { sessionId: 1, acknowledged: 1 };
    const target = session as ReplyTarget;
    expect(queues.trySendNow(left!, false, target, 1)).toBe(true);
    expect(queues.trySendNow(right!, false, target, 2)).toBe(true);
    if (cause === "a migration") host.mapVersion++;
    else {
      session.acknowledged = 3;
      const mget = appliedCommands.byName("mget")!;
      queues.enqueue(mget, false, 0, argsOf(["MGET", "a", "b"]), target, 3);
    }
    expect(queues.trySendNow(right!, true, target, 4)).toBe(false);
    session.acknowledged = 4;
    expect(queues.trySendNow(right!, true, target, 4)).toBe(true);
  },
);

test("no operation bypasses the queues after a queued one has taken another route", () => {
  const only = { id: 1, epoch: 1, waitReason: null } as ShardEndpoint;
  const host = {
    route: () => "several",
    runCrossShard: () => Promise.resolve([]),
    only: () => null,
    onAnswered: () => queues.dispatchQueued(),
  };
  const queues: SessionQueues = new SessionQueues(
    host as unknown as SessionQueuesHost,
    clockOf(() => 0),
  );
  expect(queues.tryBypass(only)).toBe(true);
  const target = { sessionId: 1, acknowledged: 1 } as ReplyTarget;
  queues.enqueue(appliedCommands.byName("flushall")!, true, 0, argsOf(["FLUSHALL"]), target, 1);
  expect([queues.hasQueued, queues.tryBypass(only)]).toEqual([false, false]);
});

test("batches consecutive scripts for the same shard", () => {
  const sent: string[] = [];
  const [left, right] = ["left", "right"].map(
    (name) => ({ name, waitReason: null }) as unknown as ShardEndpoint,
  );
  const lanes = new SessionQueues(
    {
      route: ({ bytes }) => (Buffer.from(bytes).includes("left") ? left! : right!),
      runCrossShard: (operations) => {
        sent.push(operations.map(({ sequence }) => sequence).join(" "));
        answered = operations.at(-1)!.sequence;
        return Promise.resolve([]);
      },
      only: () => null,
      runPipeline: ({ operations }: CrossShardPipeline) => Promise.resolve(operations),
      onAnswered: () => {
        // The tick dispatches.
      },
      frame: { tryJoin: () => false } as unknown as SharedLogFrame,
    },
    clockOf(() => 0),
  );
  let answered = 0;
  const target = {
    sessionId: 1,
    get acknowledged() {
      return answered + 1;
    },
  } as unknown as ReplyTarget;
  const script = appliedCommands.byId(CommandId.script)!;
  const exec = appliedCommands.byId(CommandId.scriptedExec)!;
  for (const [place, key] of ["left", "left", "right", "right", "right", "left"].entries()) {
    const args = argsOf(["", "", ":", "return 1", "1", key]);
    const inExec = argsOf(["", "", encodedOperation(script.id, 0, args)]);
    if (place === 4) lanes.enqueue(exec, true, 0, inExec, target, place + 1);
    else lanes.enqueue(script, true, 0, args, target, place + 1);
  }
  lanes.tick();
  expect(sent).toEqual(["1 2", "3 4", "5", "6"]);
});

test.each([[[1, 2, 3]], [[]]])(
  "no operation overtakes one that is being returned; recorded as sent: %j",
  (seen) => {
    const sent: number[] = [];
    const submitEncoded = (...args: readonly unknown[]): void =>
      void sent.push(args.at(-1) as number);
    const old = { epoch: 1, waitReason: null } as unknown as ShardEndpoint;
    const next = { epoch: 1, submitEncoded, waitReason: null } as unknown as ShardEndpoint;
    const host = {
      route: () => next,
      runCrossShard: () => Promise.resolve([]),
      only: () => null,
      runPipeline: ({ operations }: CrossShardPipeline) => Promise.resolve(operations),
      onAnswered: () => lanes.dispatchQueued(),
      frame: { tryJoin: () => false } as unknown as SharedLogFrame,
    };
    const lanes: SessionQueues = new SessionQueues(
      host,
      clockOf(() => 0),
    );
    const target = { sessionId: 1, acknowledged: 1, openOperations: 3 } as unknown as ReplyTarget;
    for (const sequence of seen) expect(lanes.trySendNow(old, true, target, sequence)).toBe(true);
    const set = appliedCommands.byName("set")!;
    const comeBack = (sequence: number): void => {
      const batch = new Batch();
      batch.add(LOGGED, set.id, 0, argsOf(["SET", "a", "1"]), target, sequence);
      lanes.reroute(batch);
    };
    comeBack(1);
    // The second operation has not been returned yet.
    expect(lanes.trySendNow(next, true, target, 4)).toBe(false);
    comeBack(3);
    expect(sent).toEqual([1]);
    comeBack(2);
    expect(sent).toEqual([1, 2, 3]);
  },
);

test("an operation at a newer epoch waits for those sent at the older epoch", () => {
  const shard = { epoch: 1, waitReason: null };
  const entrance = shard as unknown as ShardEndpoint;
  const host = {
    only: () => null,
    onAnswered: () => {},
    frame: { tryJoin: () => false } as unknown as SharedLogFrame,
  };
  const lanes = new SessionQueues(
    host as unknown as SessionQueuesHost,
    clockOf(() => 0),
  );
  const target = { sessionId: 1, acknowledged: 0 };
  const enter = (sequence: number): boolean =>
    lanes.trySendNow(entrance, true, target as unknown as ReplyTarget, sequence);
  expect([enter(0), enter(1)]).toEqual([true, true]);
  shard.epoch = 2;
  expect(enter(2)).toBe(false);
  target.acknowledged = 2;
  expect(enter(2)).toBe(true);
});

/** Returns a fixture with one session and a leaderless shard that owns all slots. */
function leaderless() {
  const state = { nowMs: 0, lacks: "leader" as WaitReason | null, isAbandoned: false, told: 0 };
  const [sent, errors]: [number[], string[]] = [[], []];
  const shard = {
    epoch: 0,
    get waitReason() {
      return state.lacks;
    },
    submitEncoded: (...args: readonly unknown[]) => sent.push(args.at(-1) as number),
  } as unknown as ShardEndpoint;
  const target = {
    sessionId: 1,
    acknowledged: 1,
    isAbandoned: () => state.isAbandoned,
    failReply: (_sequence: number, { error }: Failure) => errors.push(error),
  };
  const host = {
    only: () => shard,
    hasAllLeaders: () => state.lacks === null,
    onAnswered: () => (state.told = errors.length),
  } as unknown as SessionQueuesHost;
  const lanes = new SessionQueues(
    host,
    clockOf(() => state.nowMs),
  );
  const write = (sequence: number): void => {
    const args = argsOf(["SET", "k", "v"]);
    lanes.enqueue(appliedCommands.byName("set")!, true, 0, args, target as never, sequence);
  };
  const tickAt = (nowMs: number, lacks: WaitReason | null): void => {
    Object.assign(state, { nowMs, lacks });
    lanes.dispatchQueued();
    lanes.tick();
  };
  return { state, target, sent, errors, lanes, write, tickAt };
}

test("sends queued writes in order once there is a leader, unless the client has left", () => {
  for (const isAbandoned of [false, true]) {
    const { state, sent, errors, lanes, write, tickAt } = leaderless();
    write(1);
    write(2);
    tickAt(1_000, "leader");
    expect(sent).toEqual([]);
    state.isAbandoned = isAbandoned;
    tickAt(2_000, null);
    expect([sent, errors.length]).toEqual(isAbandoned ? [[], 2] : [[1, 2], 0]);
    expect([lanes.hasQueued, lanes.pendingBytes]).toEqual([false, 0]);
  }
});

test("an operation has one deadline, even if its reason to wait changes", () => {
  const { state, target, errors, write, tickAt } = leaderless();
  // The session's first write is in flight, and is answered just as the leader is lost.
  write(2);
  tickAt(4_000, null);
  target.acknowledged = 2;
  tickAt(4_900, "leader");
  expect(errors).toEqual([]);
  tickAt(5_100, "leader");
  expect(errors).toEqual([expect.stringMatching(/^CLUSTERDOWN .*not executed$/)]);
  // Without the notification, the error would not be flushed until the next reply.
  expect(state.told).toBe(1);
});

test("the wait for a slow reply does not shorten the wait for a leader", () => {
  const { target, errors, write, tickAt } = leaderless();
  Object.assign(target, { failures: 0 });
  write(2);
  tickAt(20_000, null);
  tickAt(20_100, "leader");
  tickAt(25_000, "leader");
  expect(errors).toEqual([]);
  tickAt(25_200, "leader");
  expect(errors).toEqual([expect.stringMatching(/^CLUSTERDOWN there is no leader/)]);
});

test.each([
  { cause: "a migration", migrations: 1, hasLeaders: false, errors: [] },
  { cause: "an outage", migrations: 0, hasLeaders: false, errors: ["CLUSTERDOWN", "CLUSTERDOWN"] },
  { cause: "conflicts", migrations: 0, hasLeaders: true, errors: [] },
])("a transaction is returned late because of $cause", async (each) => {
  let nowMs = 0;
  const errors: string[] = [];
  const returns: (() => void)[] = [];
  const target = {
    sessionId: 1,
    acknowledged: 1,
    failures: 0,
    failReply(_sequence: number, { error }: Failure) {
      target.failures++;
      errors.push(error.split(" ")[0]!);
      target.acknowledged++;
    },
  };
  const host = {
    route: () => "several",
    runCrossShard: (operations: unknown) =>
      new Promise((resolve) => returns.push(() => resolve(operations))),
    only: () => null,
    hasAllLeaders: () => each.hasLeaders,
    onAnswered: () => {},
    mapVersion: 1,
  };
  const queues = new SessionQueues(
    host as unknown as SessionQueuesHost,
    clockOf(() => nowMs),
  );
  // Blocking commands are not batched, so the second one stays in the queue.
  const [move, args] = [appliedCommands.byName("brpoplpush")!, argsOf(["", "a", "b", "0"])];
  for (const sequence of [1, 2]) queues.enqueue(move, true, 0, args, target as never, sequence);
  for (; nowMs < 9_000; nowMs += TICK_MS) queues.tick();
  host.mapVersion += each.migrations;
  returns[0]!();
  await Promise.resolve();
  queues.dispatchQueued();
  expect(errors).toEqual(each.errors);
  expect(returns).toHaveLength(errors.length === 0 ? 2 : 1);
});

test("lowers the limit per session as more operations wait for a leader", () => {
  const { lanes, write } = leaderless();
  const before = lanes.openMax(3);
  for (let sequence = 1; sequence <= 40_000; sequence++) write(sequence);
  expect(lanes.openMax(3)).toBeLessThan(Math.min(before, 100));
});

test("sends a command to its own shard after an earlier one timed out without a leader", () => {
  let nowMs = 0;
  const sent: number[] = [];
  const submitEncoded = (...args: readonly unknown[]) => sent.push(args.at(-1) as number);
  const shardOf = ({ bytes }: QueuedOperation) => {
    return {
      epoch: 0,
      waitReason: Buffer.from(bytes).includes("left") ? "leader" : null,
      submitEncoded,
    };
  };
  const target = { sessionId: 1, acknowledged: 1, failReply: () => target.acknowledged++ };
  const host = {
    only: () => null,
    route: shardOf,
    onAnswered() {},
  } as unknown as SessionQueuesHost;
  const lanes = new SessionQueues(
    host,
    clockOf(() => nowMs),
  );
  for (const [at, key] of ["left", "right"].entries()) {
    const args = argsOf(["SET", key, "v"]);
    lanes.enqueue(appliedCommands.byName("set")!, true, 0, args, target as never, at + 1);
  }
  for (; nowMs < 6_000; nowMs += TICK_MS) lanes.tick();
  expect(sent).toEqual([2]);
});
