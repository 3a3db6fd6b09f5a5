// Tests that the writes which a shard's only voter skips on corrupt data have one outcome, after a
// restart and on other replicas. The fixture fails a test if a node stops.
import { describe, expect, test, vi } from "vitest";
import { checkDirectory } from "../../src/cluster/data-dir/check-directory.ts";
import { TxnFinalizer } from "../../src/cluster/transactions/txn-finalizer.ts";
import { limits } from "../../src/base/limits/limits.ts";
import { beginSplit, nodeOf } from "./testing/split-steps.ts";
import { plain } from "./testing/cluster-fixture.ts";
import { Raft } from "../../src/raft/raft-core.ts";
import { internalsOf } from "../../src/replica/testing/internals.ts";
import {
  addReadReplica,
  after,
  commitValues,
  corrupterOf,
  leafCorrupterOf,
  machine,
  NAMES,
  node,
  offload,
  restart,
  run,
  site,
  SKIPPED,
  start,
  startWithLeaves,
  useSmallPages,
} from "./testing/corrupt-node.ts";

useSmallPages();

test("a replay of a failed transaction does not undo a later write", async () => {
  await start(1);
  corrupterOf("a")();
  expect(await run("MULTI; INCR {a}n; LSET a 150 new; EXEC")).toMatch(/^UNCERTAIN/);
  expect(await run("SETNX {a}n later")).toBe("1");
  await restart(() => {});
  expect(await run("GET {a}n")).toBe("later");
});

test("writes continue if no snapshot can follow a failed transaction", async () => {
  await start(1);
  corrupterOf("a")();
  vi.spyOn(node().system.maintenance, "saveInBackground").mockReturnValue();
  expect(await run("MULTI; INCR {a}n; LSET a 150 new; EXEC")).toMatch(/^UNCERTAIN/);
  expect(await run("DEL a")).toBe("1");
});

describe("skip records", () => {
  const FAILING = "MULTI; INCR {a}n; LSET a 150 new; EXEC";
  const DIRECTORY = "/data/snapshots/shard-1";

  async function records(): Promise<string[]> {
    const names = await site.run(machine().host.process!.disk.list(DIRECTORY));
    return names.filter((name) => name.endsWith(".skip"));
  }

  /** Starts a node that saves no snapshot by itself, and returns the corrupter of its list. */
  async function startUnsaved(): Promise<() => void> {
    await start(1);
    vi.spyOn(node().system.maintenance, "saveInBackground").mockReturnValue();
    const flip = corrupterOf("a");
    flip();
    return flip;
  }

  test.each([false, true])("make a replay skip the same write (readable: %s)", async (heals) => {
    const flip = await startUnsaved();
    expect(await run(FAILING)).toMatch(/^UNCERTAIN/);
    expect(await run("SETNX {a}n later; RPUSH a last")).toBe("301");
    await restart(heals ? flip : () => {});
    expect(await run("GET {a}n")).toBe("later");
    expect(await run("LINDEX a -1")).toBe("last");
    expect(await run("LINDEX a 150")).toMatch(heals ? NAMES[150]! : /corrupt/);
    expect(site.lines).not.toContain(SKIPPED);
  });

  test("combine with new corruption in the same entry", async () => {
    await startUnsaved();
    const corrupt = corrupterOf("{a}s");
    const { raft } = internalsOf(node().system.replica);
    await run("STRLEN {a}s");
    const { lastIndex } = raft;
    expect(await run("LSET a 150 new; APPEND {a}s x; RPUSH a last")).toBe("301");
    expect(raft.lastIndex).toBe(lastIndex + 1);
    await restart(corrupt);
    expect(await run("LINDEX a -1")).toBe("last");
    expect(await run("GET {a}s")).toMatch(/corrupt/);
  });

  test("are durable before the reply, even if their write fails at first", async () => {
    await startUnsaved();
    const { storage } = machine().host;
    storage.failNext("write", "ENOSPC", 2, ".skip");
    expect(await run(`${FAILING}; SETNX {a}n later`)).toBe("1");
    expect(storage.hasPlannedFault).toBe(false);
    expect(site.lines).toContain("cannot record skipped writes");
    await restart(() => {});
    expect(await run("GET {a}n")).toBe("later");
  });

  test("are deleted after a snapshot, except for the newest", async () => {
    await startUnsaved();
    expect(await run("LSET a 150 new")).toMatch(/^UNCERTAIN/);
    const first = await records();
    expect(first).toHaveLength(1);
    // While corruption is known, such writes are rejected before they are logged.
    await restart(() => {});
    corrupterOf("a", machine(), 50)();
    expect(await run("LSET a 50 new")).toMatch(/^UNCERTAIN/);
    await offload();
    const kept = await records();
    expect(kept).toHaveLength(1);
    expect(kept).not.toEqual(first);
  });

  test("that are corrupt fail the check and the start", async () => {
    const flip = await startUnsaved();
    await run(FAILING);
    const [name] = await records();
    machine().kill();
    flip();
    const { disk, scheduler } = machine().host.start();
    const check = async () => (await site.run(checkDirectory(disk, scheduler, "/data"))).findings;
    expect(await check()).toEqual([]);
    machine().host.storage.flipBit(`${DIRECTORY}/${name}`, 20);
    expect(await check()).toMatchObject([{ code: "SKIP_RECORD_CORRUPT" }]);
    machine().host.kill();
    site.allowsExits = true;
    machine().start();
    await site.advance(500);
    expect(machine().exits[0]).toMatchObject({ error: { code: "SKIP_RECORD_CORRUPT" } });
  });
});

test.each([0, 1])("a replay marks keys without blocking writes (%i failures)", async (failures) => {
  await start(1);
  const corrupt = corrupterOf("{a}s");
  await run("COPY {a}s {a}c");
  const { storage } = machine().host;
  await restart(() => {
    corrupt();
    storage.hasBlockingWrites = false;
    if (failures > 0) storage.failNext("write", "ENOSPC", failures, ".values");
  });
  await run(`SET b ${"b".repeat(5_000)}`);
  for (let round = 0; round < 2; round++) {
    expect(await run("GET {a}c")).toMatch(/corrupt/);
    expect(await run("STRLEN b")).toBe("5000");
    await offload();
    await restart(() => {});
  }
});

test.each([
  ["value", "{a}s", "APPEND {a}s x; COPY {a}s {a}c", "APPEND {a}s y", "STRLEN {a}s", "5002"],
  ["page", "a", "LSET a 150 x; COPY a {a}c", "LSET a 150 y", "LINDEX a 150", "y"],
])("the only voter replays a %s that its learner has overwritten", async (...row) => {
  const [, key, first, second, read, expected] = row;
  await start(1);
  await addReadReplica();
  await offload();
  const corrupt = corrupterOf(key);
  await run(first);
  await run(second);
  await site.advance(500);
  // The restart of the learner discards the records that it has retained for repairs.
  const learner = site.fleet.machines[1]!;
  await site.run(nodeOf(learner).saveSnapshot());
  await restart(corrupt, site.fleet.machines);
  expect(await after(10_000, "INCR b")).toBe("1");
  expect(site.lines).toContain(SKIPPED);
  expect(await run(read)).toBe(expected);
  expect(await run("EXISTS {a}c")).toBe("1");
});

test.each([false, true])(
  "a split's target withholds a skipped write (restart: %s)",
  async (restarts) => {
    await start(1);
    await addReadReplica();
    // The learner gets the target's first state from the split, and joins the target later.
    const refusal = { kind: "refused", reason: "notLeader", detail: "" } as const;
    const hold = vi.spyOn(Raft.prototype, "proposeConf").mockReturnValue(refusal);
    await beginSplit(site, 1, [[[8_192, 16_383]]]);
    await site.advance(5_000);
    await offload();
    const targets = () => site.fleet.machines.map((each) => nodeOf(each).shards.get(2)!.replica);
    const keys = () => targets().map(({ keyspace }) => keyspace.size(0));
    expect(keys()).toEqual([3, 3]);
    const flip = corrupterOf("a");
    flip();
    expect(await run("MULTI; INCR {a}n; LSET a 150 new; EXEC")).toMatch(/^UNCERTAIN/);
    flip();
    if (restarts) await offload().then(() => restart(() => {}));
    hold.mockRestore();
    await run("SET {a}later 1");
    await site.advance(20_000);
    expect(targets()[0]!.conf.learners).toEqual([2]);
    expect(keys()).toEqual([4, 4]);
  },
);

test("a write without a skip record is replayed like an acknowledged one", async () => {
  await start(1);
  corrupterOf("a")();
  machine().host.storage.failNext("write", "ENOSPC", 1, ".skip");
  const client = site.clientAt(machine());
  const commands = [["MULTI"], ["INCR", "{a}n"], ["LSET", "a", "150", "new"], ["EXEC"]];
  const onReplies = vi.fn<() => void>();
  void Promise.allSettled([client.callAll(commands).then(onReplies)]);
  await site.until(() => site.lines.includes("cannot record skipped writes"));
  await restart(() => {});
  expect(onReplies).not.toHaveBeenCalled();
  expect(await run("GET {a}n")).toBe("1");
  expect(await run("LINDEX a 0")).toMatch(/corrupt/);
});

test.each([
  ["a skipped command", "", "MULTI; COPY {a}s {b}c REPLACE; INCR {b}n; EXEC", "1"],
  [
    "an unknown outcome",
    "SET {a}c 1; COPY {a}s {a}c",
    "WATCH {a}c; MULTI; SET {b}c new; EXEC",
    null,
  ],
])("a participant that gets values after a replay serves no key of %s", async (...row) => {
  const [, before, transaction, count] = row;
  await start(1, 2);
  commitValues();
  const corrupt = corrupterOf("{a}s");
  await run(`SET {b}c old${before === "" ? "" : `; ${before}`}`);
  const hold = vi.spyOn(TxnFinalizer.prototype, "finalize").mockReturnValue(new Promise(() => {}));
  expect(await run(transaction)).toBeInstanceOf(Array);
  hold.mockRestore();
  await restart(corrupt);
  for (let round = 0; round < 2; round++) {
    expect(await run("GET {b}c")).toMatch(/corrupt/);
    expect(await run("GET {b}n")).toBe(count);
    await offload();
    await restart(() => {});
  }
});

test.each([
  ["aborted", "", "RENAME {a}s {a}t", null],
  ["applied", "RENAME {a}s {a}t", "DEL {a}s", ["1"]],
])("a replay serves no key of a transaction that a missing key's slot has %s", async (...row) => {
  const [, before, during, outcome] = row;
  await start(1);
  const corrupt = corrupterOf("{a}s");
  if (before !== "") await run(before);
  const client = site.clientAt(machine());
  await site.run(client.call("WATCH", "{a}missing"));
  await run(during);
  const replies = await site.run(client.callAll([["MULTI"], ["INCR", "b"], ["EXEC"]]));
  expect(plain(replies.at(-1)!)).toEqual(outcome);
  await restart(corrupt);
  expect(await run("GET b")).toMatch(/corrupt/);
  expect(await run("WATCH {a}missing; MULTI; INCR c; EXEC")).toEqual(["1"]);
});

describe("the only voter, whose learner is down,", () => {
  const learner = () => site.fleet.machines[1]!;

  test("continues without a corrupt value", async () => {
    await start(1);
    await addReadReplica();
    await offload();
    const corrupt = corrupterOf("{a}s");
    await run("APPEND {a}s x; INCR b");
    await site.advance(500);
    learner().kill();
    await restart(corrupt);
    expect(await after(limits.learnerRepairWaitMsMax, "INCR b")).toBe("2");
    expect(await run("STRLEN {a}s")).toMatch(/corrupt/);
    learner().start();
    expect(await after(20_000, "STRLEN {a}s")).toBe("5001");
  });

  test("later repairs the keys that it has salvaged from a leaf", async () => {
    await startWithLeaves();
    await addReadReplica();
    await offload();
    const corrupt = leafCorrupterOf("{a}0", undefined, true);
    expect(await run("SET {a}0 2")).toBe("OK");
    learner().kill();
    await restart(corrupt);
    expect(await after(limits.learnerRepairWaitMsMax, "GET {a}0")).toBe("2");
    const read = `MGET ${Array.from({ length: 39 }, (_, at) => `{a}${at + 1}`).join(" ")}`;
    expect(await run(read)).toMatch(/corrupt/);
    learner().start();
    await site.advance(10_000);
    await run(read);
    expect(await after(10_000, read)).toEqual(Array.from({ length: 39 }, () => "1"));
  });

  test("finalizes a transaction that needs several corrupt leaves", async () => {
    await startWithLeaves();
    await run(`MSET ${Array.from({ length: 40 }, (_, at) => `{c}${at} 1`).join(" ")}`);
    await addReadReplica();
    await offload();
    const corrupters = ["{b}0", "{c}0"].map((key) => leafCorrupterOf(key));
    learner().kill();
    expect(await run("MSET {a}0 2 {b}0 2 {c}0 2")).toBe("OK");
    await site.advance(500);
    await restart(() => corrupters.forEach((corrupt) => corrupt()));
    expect(await after(3 * limits.learnerRepairWaitMsMax, "INCR b2")).toBe("1");
    expect(await run("GET {a}0")).toBe("2");
    for (const key of ["{b}0", "{c}0"]) expect(await run(`GET ${key}`)).toMatch(/corrupt/);
  });

  test.each(["SET {a}0 2", "MSET {a}0 2 {b}0 2"])(
    "does not take a leaf from it that misses %s",
    async (write) => {
      await startWithLeaves();
      await addReadReplica();
      await offload();
      const corrupt = leafCorrupterOf("{a}0");
      learner().kill();
      expect(await run(write)).toBe("OK");
      await restart(corrupt);
      expect(await after(limits.learnerRepairWaitMsMax, "INCR b")).toBe("1");
      learner().start();
      expect(await after(20_000, "GET {a}0")).not.toBe("1");
    },
  );
});

test("the only voter finalizes in a leaf that its learner has overwritten", async () => {
  await startWithLeaves();
  await addReadReplica();
  await offload();
  const corrupt = leafCorrupterOf("{b}0");
  expect(await run("MSET {a}0 2 {b}0 2")).toBe("OK");
  await site.advance(500);
  // The restart of the learner discards the records that it has retained for repairs.
  await site.run(nodeOf(site.fleet.machines[1]!).saveSnapshot());
  await restart(corrupt, site.fleet.machines);
  expect(await after(10_000, "MGET {a}0 {b}0 {b}1")).toEqual(["2", "2", "1"]);
});
