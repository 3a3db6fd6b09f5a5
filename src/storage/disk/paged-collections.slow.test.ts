// Runs random commands on collections with tiny pages, and compares them with the memory engine.
// Commands are interrupted at random leaves, and the data goes through every kind of snapshot.
import { afterEach, assert, expect, test } from "vitest";
import { changeLimits } from "../../base/limits/limits.ts";
import { CommandTester } from "../../commands/testing/command-tester.ts";
import { SimRandom } from "../../platform/simulated/sim-random.ts";
import { ShardKeyspace } from "../shard-keyspace.ts";
import type { KeyspaceSnapshot } from "../snapshots/keyspace-snapshot.ts";
import { SnapshotLoader } from "../snapshots/snapshot-loader.ts";
import { beginNested } from "../tentative-writes.ts";
import { checkStore } from "../testing/check-store.ts";
import { ColdKeyspace } from "../testing/cold-keyspace.ts";
import { load, save, SEEDS, transfer } from "../testing/cold-snapshots.ts";
import { PageFlush } from "./page-flush.ts";
import { ValueLogCollector } from "./value-log-collector.ts";
import { repeats } from "../../../test/support/scale.ts";

afterEach(() => changeLimits({}));

/** `$f` is a name, `$v` a value, `$n` a number, `$i` an index, and `...` repeats what follows. */
const COMMANDS = `
rpush L ... $v, lpush L ... $v, rpush L ... $v, lpop L, rpop L 3, lset L $i $v, lindex L $i
linsert L before $v $v, lrem L 1 $v, ltrim L $n -1, ltrim L 0 -$n, lrange L $i $i
lpos L $v, sort L alpha limit 0 3, hset H ... $f $v, hset H ... $f $v, hdel H ... $f, hget H $f
hpexpire H $n fields 2 $f $f, hpersist H fields 1 $f, hscan H 0 count 20, hlen H, hmget H ... $f
sadd S ... $f, sadd S ... $f, srem S ... $f, sismember S $f, spexpire S $n members 1 $f, scard S
smove S S $f, sintercard 2 S S, sunionstore S S S, zadd Z ... $n $f, zadd Z ... 1 $f, zrem Z $f $f
zadd Z ... $n $f, zincrby Z 1 $f, zrank Z $f, zrange Z $i $i, zrange Z $i $i rev, zpopmin Z 2
zcount Z $n $n, zremrangebyrank Z $n $n, zpexpire Z $n members 2 $f $f, zscore Z $f
xadd X * ... $f $v, xadd X * $f $v, xadd X * $f $v, xadd X * $f $v, xadd X delay $n * $f $v
xrange X - + count $n, xrevrange X + - count 9, xtrim X maxlen $n, xgroup create X g 0
xreadgroup group g $f count 5 streams X >, xautoclaim X g $f 0 0 count 3, xpending X g
json.set J $ {} nx, json.set J $.$f ["$v",$n,{"a":"$v"}], json.set J $.$f "$v", json.get J $.$f
json.set J $.$f [1,2,3], json.del J $.$f, json.arrappend J $.$f $n, json.objlen J
lmove L L left right
sdiffstore S S S, sinter S S, lmovem L L right right count 3 obo, zunionstore Z 2 Z Z, spop S 3`
  .trim()
  .split(/, |\n/);
const RARE_COMMANDS = ["copy K K replace", "rename K K", "del K", "dump K", "pexpire K 900"];

class Pair {
  readonly disk = new ColdKeyspace(SEEDS);
  readonly testers = [new CommandTester(this.disk), new CommandTester(new ShardKeyspace(SEEDS))];

  readonly random: SimRandom;

  constructor(random: SimRandom) {
    this.random = random;
    this.disk.offloadsAutomatically = false;
    const { reader } = this.disk.store.residency!;
    reader.cache = Object.create(reader.cache, { isFull: { get: () => random.chance(0.3) } });
  }

  get digest(): string {
    return this.testers[1]!.keyspace.digest(true);
  }

  command(): [string, ...string[]] {
    const { random } = this;
    const pick = <T>(items: ArrayLike<T>): T => items[random.between(0, items.length - 1)]!;
    const template = random.chance(0.02) ? pick(RARE_COMMANDS) : pick(COMMANDS);
    const [once, repeated] = template.replaceAll("K", pick("LHSZXJ")).split(" ... ");
    const rest = repeated === undefined ? "" : ` ${repeated}`.repeat(random.between(1, 30));
    const line = `${once}${rest}`
      .replaceAll(/\b[LHSZXJ]\b/g, (key) => `${key}${random.between(0, 1)}`)
      // Long names with the same start do not fit into a handle.
      .replaceAll(
        "$f",
        () => `${pick(["f", "long_name_with_a_common_start_"])}${random.between(0, 900)}`,
      )
      .replaceAll("$v", () => `${random.between(0, 50)}`.padEnd(pick([1, 1, 8, 30, 30, 300]), "v"))
      .replaceAll("$n", () => `${random.between(1, 200)}`)
      .replaceAll("$i", () => `${random.between(-300, 300)}`);
    return line.split(" ") as [string, ...string[]];
  }

  /** Runs a command on both engines, after dry runs like those of a server. */
  async step(): Promise<void> {
    const command = this.command();
    for (const tester of this.testers) tester.advance(1);
    for (let tries = this.random.between(0, 3); tries > 0; tries--) await this.#dryRun(command);
    this.run(command);
    if (this.random.chance(0.05)) await this.#nestDryRuns();
    if (this.random.chance(0.05)) this.disk.offloadAll();
    if (this.random.chance(0.05)) await this.disk.offloader!.offload(2_000);
    if (this.random.chance(0.05)) this.disk.cleanStep(1);
  }

  run(command = this.command()): void {
    const [actual, expected] = this.testers.map((tester) => tester.run(...command));
    assert.deepEqual(actual, expected, command.join(" "));
  }

  /** Alternates tentative commands with interrupted ones that are undone separately. */
  async #nestDryRuns(): Promise<void> {
    const arrivals = [];
    for (const { keyspace } of this.testers) keyspace.begin();
    for (let left = 4; left > 0; left--) {
      const command = this.command();
      this.run(command);
      arrivals.push(this.#dryRun(command));
      this.run(command);
    }
    const commits = this.random.chance(0.5);
    for (const { keyspace } of this.testers) keyspace[commits ? "commit" : "rollback"]();
    for (const arrival of arrivals) await arrival;
  }

  #dryRun(command: [string, ...string[]]): Promise<void> | null {
    const { disk, random } = this;
    const tester = new CommandTester(disk);
    Object.assign(tester.context, { ...this.testers[0]!.context, random32: () => 0 });
    tester.advance(0);
    const attempt = { waits: random.chance(0.5), leavesMax: random.between(0, 12) };
    const undoNested = disk.store.isTentative ? beginNested(disk.store) : null;
    if (undoNested === null) disk.begin();
    const arrival = disk.pages!.attempt(attempt, () => tester.run(...command));
    if (undoNested === null) disk.rollback();
    else undoNested();
    disk.writeIndex = this.testers[0]!.context.index;
    return arrival;
  }
}

async function loadPlain(snapshot: KeyspaceSnapshot, target: ShardKeyspace): Promise<string> {
  const loader = new SnapshotLoader(target);
  for (const buffer = Buffer.alloc(4096); ; await loader.offloadPartial()) {
    await snapshot.prepare();
    const length = snapshot.next(buffer);
    if (length === 0) break;
    loader.add(buffer.subarray(0, length));
  }
  loader.finish();
  checkStore(target.store);
  return target.digest(true);
}

const RUNS = [[1, 64, "no"], [2, 300, "lz4"], ...repeats([3, 2_000, "no"])] as const;

test.each(RUNS)("seed %i with pages of %i bytes", async (seed, pageBytesMax, compression) => {
  changeLimits({ pagedValueBytesMin: 1_500, pageBytesMax, dirtyPageBytesMax: 256 });
  const pair = new Pair(new SimRandom(seed));
  const { disk } = pair;
  const { arena, nodes } = disk.store;
  disk.log.compression = compression;
  let pagesMax = 0;
  for (let round = 0; round < 8; round++) {
    for (let step = 0; step < 400; step++) await pair.step();
    const [pinned, snapshot] = [pair.digest, disk.pin()];
    for (let step = 0; step < 200; step++) await pair.step();
    const target = round % 2 === 0 ? new ColdKeyspace(SEEDS) : new ShardKeyspace(SEEDS);
    expect(await loadPlain(snapshot, target)).toBe(pinned);
    pagesMax = Math.max(pagesMax, nodes.handles.count);

    if (round % 2 === 0)
      for (const flush = new PageFlush(disk.store); !flush.isDone;) await flush.step();
    const change = (): void => {
      pair.run();
      if (pair.random.chance(0.2)) disk.offloadAll();
    };
    const saved = pair.digest;
    const loaded = load(disk, await save(disk, change));
    checkStore(loaded.store);
    expect(loaded.digest(true)).toBe(saved);

    const sent = pair.digest;
    const received = (await transfer(disk, { afterPiece: change })).target;
    checkStore(received.store);
    expect(received.digest(true)).toBe(sent);

    while (disk.cleanStep(10));
    checkStore(disk.store);
    expect(disk.digest(true)).toBe(pair.digest);
  }
  expect(pagesMax).toBeGreaterThan(20);

  // Garbage collection empties every file.
  const files = new Set(Array.from({ length: disk.log.reserve(0).file }, (_, file) => file + 1));
  for (const collector = new ValueLogCollector(disk.store); collector.scanCount === 0;) {
    await collector.step(files);
  }
  expect([...files].filter((file) => arena.logUsage.bytesIn(file) !== 0)).toEqual([]);
  expect(disk.digest(true)).toBe(pair.digest);

  pair.run(["flushall"]);
  while (disk.cleanStep(10));
  expect([nodes.handles.count, nodes.pages.liveBytes, arena.logUsage.bytes]).toEqual([0, 0, 0]);
});
