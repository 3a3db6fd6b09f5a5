// Tests every read path against every read mode, on a node that is up to date, lags, is isolated,
// or holds a lease that has outlived its term.
import { limits } from "../../src/base/limits/limits.ts";
import { beforeAll, describe, expect, test, vi } from "vitest";
import { slotOfKey } from "../../src/base/slot.ts";
import { ClusterNode } from "../../src/cluster/cluster-node.ts";
import { reshardedPlan } from "../../src/cluster/rebalance/shard-plan.ts";
import type { LocalClient } from "../../src/server/local-client.ts";
import { internalsOf } from "../../src/replica/testing/internals.ts";
import type { Machine } from "./machine.ts";
import type { ServerKnobs } from "./server.ts";
import { ClusterFixture, plain } from "./testing/cluster-fixture.ts";
import { nodeOf } from "./testing/split-steps.ts";

type Version = "old" | "new";

interface ReadPath {
  /** A pipeline. The hash tags `{a}` and `{b}` are in different shards if there are several. */
  readonly lines: string;
  /** How often the replies contain the version of the data. The default is once. */
  readonly count?: number;
  /** When a stale read needs a leader: always, or only if the cluster is sharded. */
  readonly needsLeader?: "always" | "sharded";
}

const PATHS: Readonly<Record<string, ReadPath>> = {
  plain: { lines: "GET {a}" },
  repeated: { lines: "GET {a}; GET {a}; GET {a}", count: 3 },
  pipelined: { lines: "GET {a}; GETRANGE {b} 0 -1; ".repeat(6) + "PING", count: 12 },
  "several keys": { lines: "MGET {a} {a}", count: 2 },
  long: { lines: "LRANGE {a}list 0 -1" },
  blocking: { lines: "XREAD BLOCK 100 STREAMS {a}stream 0" },
  MULTI: { lines: "MULTI; GET {a}; EXEC" },
  "cross-shard": { lines: "MGET {a} {b}", count: 2, needsLeader: "sharded" },
  "cross-shard MULTI": { lines: "MULTI; GET {a}; GET {b}; EXEC", count: 2, needsLeader: "sharded" },
  "cross-shard blocking": {
    lines: "XREAD BLOCK 100 STREAMS {b}none {a}stream 0 0",
    needsLeader: "sharded",
  },
  "undeclared keys": { lines: "SORT_RO {a}names BY nosort GET *", needsLeader: "sharded" },
  KEYS: { lines: "KEYS *:*", needsLeader: "sharded" },
  "MULTI with KEYS": { lines: "MULTI; GET {b}; KEYS *:*; EXEC", count: 2, needsLeader: "sharded" },
  SCAN: { lines: "SCAN 0 MATCH *:* COUNT 1000", needsLeader: "sharded" },
  RANDOMKEY: { lines: "SELECT 1; RANDOMKEY", needsLeader: "sharded" },
  script: { lines: "EVAL_RO return(redis.call('GET',KEYS[1])) 1 {a}", needsLeader: "always" },
  watched: { lines: "WATCH {a}; GET {a}", needsLeader: "always" },
};
const MODES = ["linearizable", "quorum", "stale 2000", "stale"];
const LAYOUTS = [
  { name: "one shard", shards: 1 },
  { name: "four shards", shards: 4 },
];

class ReadFixture extends ClusterFixture {
  /** The node that leads the shards of both hash tags. */
  leader!: Machine;
  #tags: Record<string, string> = {};

  static async start(
    shards: number,
    copies = 3,
    onDisk: ServerKnobs["onDisk"] = "none",
  ): Promise<ReadFixture> {
    const site = new ReadFixture({ onDisk });
    await site.fleet.form(3, false);
    await site.advance(3_000);
    const { sharding } = nodeOf(site.fleet.leader!);
    if (shards > 1) {
      await site.run(
        sharding.change((plan) => ({ ...reshardedPlan(plan, shards, [1, 2, 3]), copies })),
      );
      await site.advance(15_000);
    }
    site.#chooseTags(shards);
    await site.send(
      site.leader,
      `RPUSH {a}list${" x".repeat(limits.longReadKeys + 1)}; RPUSH {a}names {b}`,
    );
    await site.write(site.leader, "old");
    await site.advance(2_000);
    return site;
  }

  #chooseTags(shards: number): void {
    const ledBy = (machine: Machine): number[] =>
      [...nodeOf(machine).shards.values()]
        .filter(({ replica }) => replica.serving)
        .map(({ id }) => id);
    this.leader = this.fleet.machines.find((each) => ledBy(each).length >= Math.min(shards, 2))!;
    const { map } = nodeOf(this.leader).router;
    if (map.owners.length !== shards) throw new Error("the slots have not been distributed");
    const tags = Array.from({ length: 100 }, (_, at) => `{${at}}`);
    const tagsIn = (shard?: number): string[] =>
      tags.filter((tag) => map.ownerOf(slotOfKey(Buffer.from(tag))) === shard);
    const led = ledBy(this.leader);
    this.#tags = { "{a}": tagsIn(led.at(-1))[0]!, "{b}": tagsIn(led[0])[1]! };
  }

  get followers(): Machine[] {
    return this.fleet.machines.filter((machine) => machine !== this.leader);
  }

  call(client: LocalClient, lines: string): ReturnType<LocalClient["callAll"]> {
    const text = lines.replaceAll(/\{[ab]\}/g, (tag) => this.#tags[tag]!);
    return client.callAll(text.split("; ").map((line) => line.split(" ")));
  }

  async send(machine: Machine, lines: string): Promise<void> {
    const replies = await this.run(this.call(this.clientAt(machine), lines));
    for (const reply of replies) if (reply.kind === "error") throw new Error(reply.text);
  }

  async write(machine: Machine, version: Version): Promise<void> {
    const rename = `DEL {a}:old; SET {a}:${version} 1`;
    await this.send(machine, `SET {b} ${version}`);
    await this.send(machine, `SET {a} ${version}; LSET {a}list 0 ${version}; ${rename}`);
    await this.send(machine, `XADD {a}stream MAXLEN 1 * f ${version}; SELECT 1; ${rename}`);
  }

  /** Starts a read, and resolves with the version that it sees, or with "fails". */
  async read(machine: Machine, mode: string, { lines, count = 1 }: ReadPath): Promise<string> {
    const replies = await this.call(this.clientAt(machine), `KV.CONSISTENCY ${mode}; ${lines}`);
    const text = JSON.stringify(replies.map(plain));
    if (/CLUSTERDOWN|TRYAGAIN|UNCERTAIN/.test(text)) return "fails";
    const versions = text.match(/old|new/g) ?? [];
    return versions.length === count && new Set(versions).size === 1 ? versions[0]! : text;
  }

  /** Starts the reads of all paths at the same time. */
  async readAll(machine: Machine, mode: string): Promise<Record<string, string>> {
    const reads = Object.entries(PATHS).map(
      async ([name, path]) => [name, await this.read(machine, mode, path)] as const,
    );
    return Object.fromEntries(await this.run(Promise.all(reads)));
  }

  async addReadReplica(): Promise<Machine> {
    const machine = this.fleet.add();
    const open = ClusterNode.open.bind(ClusterNode);
    const spy = vi
      .spyOn(ClusterNode, "open")
      .mockImplementation((environment, options) =>
        open(environment, { ...options, address: { ...options.address, isReplica: true } }),
      );
    machine.start();
    await this.until(() => machine.server !== null);
    spy.mockRestore();
    await this.advance(10_000);
    return machine;
  }

  isolate({ name }: Machine): void {
    this.world.fabric.partition(
      [name],
      this.fleet.names.filter((other) => other !== name),
    );
  }
}

function forAllPaths(resultOf: (path: ReadPath) => string): Record<string, string> {
  return Object.fromEntries(Object.entries(PATHS).map(([name, path]) => [name, resultOf(path)]));
}

describe.each([...LAYOUTS, { name: "shards without a local replica", shards: 4, copies: 1 }])(
  "a healthy cluster with $name",
  (layout) => {
    let site: ReadFixture;
    beforeAll(async () => {
      site = await ReadFixture.start(layout.shards, "copies" in layout ? layout.copies : 3);
    });

    test.each(MODES)("%s reads find all their keys on every node", async (mode) => {
      for (const machine of site.fleet.machines)
        expect(await site.readAll(machine, mode)).toEqual(forAllPaths(() => "old"));
    });
  },
);

describe.each(LAYOUTS)("a cluster with $name", ({ shards }) => {
  const isLocal = ({ needsLeader }: ReadPath): boolean =>
    needsLeader === undefined || (needsLeader === "sharded" && shards === 1);

  test("a node that is isolated serves only unbounded stale reads", async () => {
    const site = await ReadFixture.start(shards);
    const follower = site.followers[0]!;
    site.isolate(follower);
    await site.advance(5_000);
    await site.write(site.leader, "new");
    for (const mode of MODES) {
      const expected = forAllPaths((path) => (mode === "stale" && isLocal(path) ? "old" : "fails"));
      expect({ mode, ...(await site.readAll(follower, mode)) }).toEqual({ mode, ...expected });
    }
  });

  test("a read replica with cold values serves only stale reads locally", async () => {
    const site = await ReadFixture.start(shards, 3, "all");
    const replica = await site.addReadReplica();
    expect(nodeOf(replica).router.hasColdValues).toBe(true);
    stopApplying(replica);
    await site.write(site.leader, "new");
    for (const mode of ["stale", "stale 60000", "stale 0", "linearizable", "quorum"]) {
      const allowsOld = mode === "stale" || mode === "stale 60000";
      const expected = forAllPaths((path) => (allowsOld && isLocal(path) ? "old" : "new"));
      expect({ mode, ...(await site.readAll(replica, mode)) }).toEqual({ mode, ...expected });
    }
  });

  test("a read replica that hears only a deposed leader keeps the maximum age", async () => {
    const site = await ReadFixture.start(shards);
    const others = site.followers;
    const replica = await site.addReadReplica();
    site.leader.host.process!.pause();
    site.world.fabric.partition(
      [site.leader.name, replica.name],
      others.map(({ name }) => name),
    );
    await site.write(others[0]!, "new");
    await site.advance(2_100);
    site.leader.host.process!.resume();
    const reads: Promise<string>[] = [];
    while (reads.length < 30) {
      await site.advance(100);
      reads.push(site.read(replica, "stale 2000", { lines: "GET {a}" }));
    }
    expect(new Set(await site.run(Promise.all(reads)))).toEqual(new Set(["fails"]));
  });

  test("no quorum read is answered under the lease alone", async () => {
    const site = await ReadFixture.start(shards);
    // Each read runs alone, because a logged read would hold back those behind it.
    const answered: string[] = [];
    for (const [name, path] of Object.entries(PATHS)) {
      const restore = site.followers.flatMap((machine) => muteReplicas(machine, site.leader));
      let result = "";
      void site.read(site.leader, "quorum", path).then((version) => (result = version));
      await site.advance(150);
      if (result !== "") answered.push(name);
      for (const undo of restore) undo();
      await site.advance(1_000);
      expect({ name, result }).toEqual({ name, result: "old" });
    }
    expect(answered).toEqual([]);
  });

  test("a leader that resumes from a suspension serves no old quorum read", async () => {
    const site = await ReadFixture.start(shards);
    site.leader.host.suspend();
    await site.advance(5_000);
    await site.write(site.followers[0]!, "new");
    site.leader.host.resume();
    expect(await site.readAll(site.leader, "quorum")).toEqual(forAllPaths(() => "new"));
  });

  test("a leader that resumes from a pause keeps the maximum age", async () => {
    const site = await ReadFixture.start(shards);
    site.leader.host.process!.pause();
    await site.advance(5_000);
    await site.write(site.followers[0]!, "new");
    await site.advance(2_500);
    site.leader.host.process!.resume();
    expect(await site.readAll(site.leader, "stale 2000")).toEqual(forAllPaths(() => "new"));
  });

  test("a follower that stores entries without applying them keeps the maximum age", async () => {
    const site = await ReadFixture.start(shards);
    const follower = site.followers[0]!;
    stopApplying(follower);
    await site.write(site.leader, "new");
    await site.advance(3_000);
    expect(await site.readAll(follower, "stale 2000")).toEqual(forAllPaths(() => "new"));
    expect(await site.readAll(follower, "stale")).toEqual(
      forAllPaths((path) => (isLocal(path) ? "old" : "new")),
    );
  });
});

/** Makes a node's replicas ignore Raft messages from a leader. Returns functions that undo it. */
function muteReplicas(machine: Machine, leader: Machine): (() => void)[] {
  const { nodeId } = nodeOf(leader).identity;
  return [...nodeOf(machine).shards.values()]
    .filter(({ replica }) => replica.leader === nodeId)
    .flatMap(({ replica }) => [
      vi.spyOn(replica, "onMessage").mockReturnValue(),
      vi.spyOn(internalsOf(replica).raft, "acceptQuiescentRound").mockReturnValue(false),
    ])
    .map((spy) => () => spy.mockRestore());
}

function stopApplying(machine: Machine): void {
  for (const { replica } of nodeOf(machine).shards.values()) {
    if (!replica.isLeader) internalsOf(replica).hooks.mayApply = () => false;
  }
}

test.each([
  { lines: "BLPOP {a}jobs 0.1", version: "new" },
  { lines: "WATCH {a}; MULTI; GET {a}; EXEC", version: "new" },
  { lines: "WATCH {a}; LRANGE {a}list 0 -1", version: "new" },
  { lines: "WATCH {a}; UNWATCH; GET {a}", version: "old" },
  { lines: "SET {a}own new; GET {a}own", version: "new" },
])("in stale mode on a lagging follower, $lines sees $version data", async ({ lines, version }) => {
  const site = await ReadFixture.start(1);
  const follower = site.followers[0]!;
  stopApplying(follower);
  await site.write(site.leader, "new");
  await site.send(site.leader, "RPUSH {a}jobs new");
  expect(await site.run(site.read(follower, "stale", { lines }))).toBe(version);
});

test.each(MODES)("one entry wakes all blocked %s readers", async (mode) => {
  const site = await ReadFixture.start(1);
  const path = { lines: "XREAD BLOCK 0 STREAMS {a}stream $" };
  const { machines } = site.fleet;
  const reads = [...machines, ...machines].map((machine) => site.read(machine, mode, path));
  await site.advance(500);
  await site.send(site.leader, "XADD {a}stream * f new");
  expect(await site.run(Promise.all(reads))).toEqual(reads.map(() => "new"));
});

test("a stale read that needs a leader does not send the reads behind it there", async () => {
  const site = await ReadFixture.start(4);
  const follower = site.followers[0]!;
  stopApplying(follower);
  await site.write(site.leader, "new");
  const lines = "KV.CONSISTENCY stale; MGET {a} {b}; GET {a}; SET {a} own; GET {a}; GET {a}";
  const replies = await site.run(site.call(site.clientAt(follower), lines));
  expect(replies.map(plain)).toEqual(["OK", ["new", "new"], "old", "OK", "own", "own"]);
});

test("a stale read finds a key whose slot has not reached the local replica yet", async () => {
  const site = await ReadFixture.start(4);
  const follower = site.followers[0]!;
  const { shards, router } = nodeOf(follower);
  const target = [...shards.values()].find(({ id, replica }) => id > 1 && !replica.isLeader)!;
  const key = ["a", "b", "c", "d"].find(
    (each) => router.map.ownerOf(slotOfKey(Buffer.from(each))) !== target.id,
  )!;
  const slot = slotOfKey(Buffer.from(key));
  await site.send(site.leader, `SET ${key} old`);
  internalsOf(target.replica).hooks.mayApply = () => false;
  await site.send(site.leader, `KV.SHARD MOVE ${target.id} ${slot}`);
  await site.until(() => router.map.ownerOf(slot) === target.id);
  expect(await site.run(site.read(follower, "stale", { lines: `GET ${key}` }))).toBe("old");
});

test.each([
  { fault: "lags", later: /^new$/ },
  { fault: "is isolated", later: /^CLUSTERDOWN/ },
])(
  "READONLY reads are at most 10 s old on a read replica that $fault",
  async ({ fault, later }) => {
    const site = await ReadFixture.start(1);
    const follower = site.followers[0]!;
    const replica = await site.addReadReplica();
    const read = async (machine: Machine, mode: string) =>
      plain((await site.run(site.call(site.clientAt(machine), `${mode}; GET {a}`))).at(-1)!);
    // A lagging replica measures its age from the last entry that it has applied.
    await site.send(site.leader, "SET {a} old");
    await site.advance(500);
    expect(await read(replica, "READONLY")).toBe("old");
    stopApplying(follower);
    if (fault === "lags") stopApplying(replica);
    else site.isolate(replica);
    await site.send(site.leader, "SET {a} new");
    const writtenMs = site.world.nowMs;
    expect(await read(follower, "READONLY")).toBe("new");
    expect(await read(replica, "READONLY")).toBe("old");
    expect(await read(replica, "READONLY; READWRITE")).toMatch(later);
    await site.advance(writtenMs + 10_000 - site.world.nowMs);
    expect(await read(replica, "READONLY")).toMatch(later);
  },
);

test.each(["XPENDING", "XINFO CONSUMERS"])("%s is never stale", async (command) => {
  const site = await ReadFixture.start(1);
  const follower = site.followers[0]!;
  await site.send(site.leader, "XGROUP CREATE {a}stream g 0");
  stopApplying(follower);
  await site.send(site.leader, "XREADGROUP GROUP g new STREAMS {a}stream >");
  const lines = `${command} {a}stream g`;
  expect(await site.run(site.read(follower, "stale", { lines }))).toBe("new");
});
