// The entry point of `npm run bench:cross-shard`, which runs the same operations on a cluster with
// one shard and on one with several, in alternating rounds.
import { setTimeout as pause } from "node:timers/promises";
import { parseArgs } from "node:util";
import type { ProcessCluster } from "../test/support/process-cluster.ts";
import { bullMqWorkload } from "./compare/bullmq-workload.ts";
import { Histogram } from "./load/histogram.ts";
import { type Reply, RespClient, RespError } from "./load/resp-client.ts";
import { parsePositive, splitNames } from "./options.ts";
import { Children } from "./servers/children.ts";
import { startKvorumCluster } from "./servers/kvorum.ts";
import { median, pairedRatio } from "./stats.ts";

const HELP = `Usage: npm run bench:cross-shard -- [options]

Compares one shard with several. Times are medians. Log bytes are per operation and replica, summed
over the shards.

  --sections NAMES  a comma-separated list (default: all)
      collections   small operations on large collections
      keys          MSET, and SCAN in a script over 30,000 keys of 200 bytes
      bullmq        jobs with the default prefix, at a concurrency of 50
  --sizes NUMBERS   elements in each collection (default 10000,1000000)
  --shards N        3 or 4 (default 3)
  --nodes N         nodes of each cluster, at most 3 (default 3)
  --rounds N        rounds after the warm-up (default 5)
`;
const CALLS_PER_ROUND = 20;
const FILL_BATCH = 1_000;
const SCANNED_KEYS = 30_000;
const WARM_UP_ROUNDS = 2;
/** A transaction logs its last steps after its reply. They are complete after this much silence. */
const QUIET_MS = 100;

/** A cluster, and a connection to the leader of its system shard. */
interface Subject {
  readonly cluster: ProcessCluster;
  readonly port: number;
  readonly client: RespClient;
}

/** Runs a round, and returns its speed or latency. */
type Round = (subject: Subject) => Promise<number>;
/** Returns the commands of call number `n`. */
type Operation = (n: number) => string[][];

const words = (...lines: string[]): string[][] => lines.map((line) => line.split(" "));
const element = (n: number): string => `${n}`.padEnd(20, "x");
const PUSH_SCRIPT = "return redis.call('LPUSH', '{b}list', redis.call('INCR', KEYS[1]))";

// With three or four shards, the hash tags {a}, {b} and {c} are in different ones.
const ON_COLLECTIONS: Record<string, Operation> = {
  "`MULTI`": (n) => words("MULTI", `SADD {a}names ${n}`, "LPUSH {b}list job", "EXEC"),
  "`BRPOP`": () => words("BRPOP {a}none {c}none {b}list 1"),
  "`LMOVE`": () => words("LMOVE {b}list {a}list LEFT LEFT"),
  "`SMOVE`": (n) => words(`SMOVE {b}set {a}set ${element(n)}`),
  "`XREADGROUP`": () => words("XREADGROUP GROUP g c COUNT 1 STREAMS {b}stream {a}stream > >"),
  "Script with an undeclared key": () => [["EVAL", PUSH_SCRIPT, "1", "{a}id"]],
};
const ON_KEYS: Record<string, Operation> = {
  "`MSET` of two keys": (n) => words(`MSET {a}key ${n} {b}key ${n}`),
  "`SCAN COUNT 10` in a script": () => [["EVAL", "return redis.call('SCAN', 0, 'COUNT', 10)", "0"]],
};

const { values } = parseArgs({
  options: {
    sections: { type: "string", default: "collections,keys,bullmq" },
    sizes: { type: "string", default: "10000,1000000" },
    shards: { type: "string", default: "3" },
    nodes: { type: "string", default: "3" },
    rounds: { type: "string", default: "5" },
    help: { type: "boolean", default: false },
  },
});
const shards = parsePositive("shards", values.shards, true);
const nodes = parsePositive("nodes", values.nodes, true);
const rounds = parsePositive("rounds", values.rounds, true);
const sizes = splitNames(values.sizes).map((size) => parsePositive("sizes", size, true));

function printRow(...cells: string[]): void {
  process.stdout.write(`| ${cells.join(" | ")} |\n`);
}

function printHeader(unit: string): void {
  const columns = ["Log bytes", unit].flatMap((name) => [
    `${name}, 1 shard`,
    `${shards} shards`,
    "Ratio",
  ]);
  process.stdout.write("\n");
  printRow("Operation", ...columns);
  printRow("---", ...columns.map(() => "---"));
}

/** Sends a pipeline, and throws if a command fails or finds nothing to work on. */
async function send({ client }: Subject, commands: readonly string[][]): Promise<void> {
  const check = (reply: Reply): void => {
    if (reply instanceof RespError) throw reply;
    if (reply === null || reply === 0) throw new Error(`${commands[0]![0]} had no effect`);
    if (Array.isArray(reply)) reply.forEach(check);
  };
  check(await Promise.all(commands.map((command) => client.send(...command))));
}

/** Returns the mean bytes that the nodes have logged, once that number has stopped growing. */
async function logBytes({ cluster }: Subject): Promise<number> {
  for (let last = -1; ; await pause(QUIET_MS)) {
    const all = await Promise.all(
      cluster.others().map((at) => cluster.field(at, "log_written_bytes")),
    );
    cluster.expectNoExits();
    const total = all.reduce((sum, bytes) => sum + Number(bytes), 0);
    if (total === last) return total / all.length;
    last = total;
  }
}

/** Prints the row of a workload whose rounds have `count` operations each. */
async function compare(
  subjects: readonly Subject[],
  title: string,
  count: number,
  run: Round,
): Promise<void> {
  for (let round = 0; round < WARM_UP_ROUNDS; round++) await Promise.all(subjects.map(run));
  const results: number[][] = [[], []];
  const logged = await Promise.all(subjects.map(logBytes));
  for (let round = 0; round < rounds; round++) {
    for (const at of round % 2 === 0 ? [0, 1] : [1, 0]) {
      results[at]!.push(await run(subjects[at]!));
    }
  }
  // The bytes are a mean, because a median of rounds would omit the periodic cleanup entries.
  const totals = await Promise.all(subjects.map(logBytes));
  const bytes = totals.map((total, at) => [(total - logged[at]!) / (rounds * count)]);
  const figures = [bytes, results].flatMap(([one, several]) => [
    median(one!),
    median(several!),
    pairedRatio(several!, one!),
  ]);
  const format = (figure: number): string =>
    Number.isFinite(figure)
      ? figure.toLocaleString("en", { maximumFractionDigits: figure < 50 ? 2 : 0 })
      : "";
  printRow(title, ...figures.map(format));
}

async function compareOperations(
  subjects: readonly Subject[],
  operations: Record<string, Operation>,
  suffix: string,
): Promise<void> {
  for (const [name, commandsOf] of Object.entries(operations)) {
    const calls = new Map<Subject, number>();
    await compare(subjects, name + suffix, CALLS_PER_ROUND, async (subject) => {
      const first = calls.get(subject) ?? 0;
      calls.set(subject, first + CALLS_PER_ROUND);
      const latencies: number[] = [];
      for (let n = first; n < first + CALLS_PER_ROUND; n++) {
        const startMs = performance.now();
        await send(subject, commandsOf(n));
        latencies.push(performance.now() - startMs);
      }
      return median(latencies);
    });
  }
}

/** Replaces all data with `count` elements, and saves them so that no snapshot is due later. */
async function fill(
  subjects: readonly Subject[],
  count: number,
  commandsOf: (elements: string[]) => string[][],
): Promise<void> {
  const fillOne = async (subject: Subject): Promise<void> => {
    const groups = ["{a}", "{b}"].map((tag) => `XGROUP CREATE ${tag}stream g 0 MKSTREAM`);
    for (const line of ["FLUSHALL", ...groups]) await send(subject, words(line));
    for (let from = 0; from < count; from += FILL_BATCH) {
      const length = Math.min(FILL_BATCH, count - from);
      await send(subject, commandsOf(Array.from({ length }, (_, at) => element(from + at))));
    }
    const { cluster } = subject;
    for (const at of cluster.others()) {
      await cluster.until(
        "the data is saved",
        async () => (await cluster.send(at, "SAVE")) === "+OK",
      );
    }
  };
  await Promise.all(subjects.map(fillOne));
}

const SECTIONS: Record<string, (subjects: readonly Subject[]) => Promise<void>> = {
  async collections(subjects) {
    printHeader("Latency in ms");
    for (const size of sizes) {
      await fill(subjects, size, (elements) => [
        ["RPUSH", "{b}list", ...elements],
        ["SADD", "{b}set", ...elements],
        ...elements.map((text) => ["XADD", "{b}stream", "*", "f", text]),
      ]);
      await compareOperations(subjects, ON_COLLECTIONS, `, ${size.toLocaleString("en")} elements`);
    }
  },
  async keys(subjects) {
    printHeader("Latency in ms");
    await fill(subjects, SCANNED_KEYS, (keys) => [
      ["MSET", ...keys.flatMap((key) => [key, key.repeat(10)])],
    ]);
    await compareOperations(subjects, ON_KEYS, "");
  },
  async bullmq(subjects) {
    printHeader("Jobs per second");
    await fill(subjects, 0, () => []);
    const { operations: jobs } = bullMqWorkload;
    const drivers = await Promise.all(
      subjects.map(({ port }) => bullMqWorkload.open({ leaderPort: port, followerPorts: [] })),
    );
    try {
      await compare(subjects, "BullMQ job", jobs, async (subject) => {
        const driver = drivers[subjects.indexOf(subject)]!;
        await driver.prepare?.();
        const startMs = performance.now();
        await driver.run(new Histogram());
        return (jobs * 1000) / (performance.now() - startMs);
      });
    } finally {
      for (const driver of drivers) await driver.close();
    }
  },
};

async function start(children: Children, count: number): Promise<Subject> {
  // The balancer would move slots that are used together into one shard.
  const flags = ["--balance", "off"];
  const cluster = await startKvorumCluster(children, {
    nodes,
    shards: count,
    fsync: "always",
    flags,
  });
  const followers = await cluster.followerPorts();
  const port = cluster.ports.find((each) => !followers.includes(each))!;
  return { cluster, port, client: await RespClient.open(port) };
}

if (values.help) process.stdout.write(HELP);
else {
  const names = splitNames(values.sections);
  const unknown = names.find((name) => !Object.hasOwn(SECTIONS, name));
  if (unknown !== undefined) throw new RangeError(`--sections: ${unknown} is unknown; see --help`);
  if (shards < 3 || shards > 4) throw new RangeError("--shards must be 3 or 4");
  if (nodes > 3)
    throw new RangeError("--nodes must be at most 3, so that each node has all shards");
  const calls = (WARM_UP_ROUNDS + rounds) * CALLS_PER_ROUND;
  if (Math.min(...sizes) < calls) throw new RangeError(`--sizes must be at least ${calls}`);
  const children = new Children();
  try {
    const subjects = [await start(children, 1), await start(children, shards)];
    for (const name of names) await SECTIONS[name]!(subjects);
  } finally {
    await children.close();
  }
}
