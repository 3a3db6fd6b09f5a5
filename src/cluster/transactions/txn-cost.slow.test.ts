// Tests that the counted work of a cross-shard request grows linearly with its commands. The keys
// of a shard share one slot, which is the worst case, because each call depends on all writes.
// `TXN_COST_SIZES=100,1000,10000` selects other numbers of commands, and prints the results.
import { beforeAll, describe, expect, onTestFinished, test, vi } from "vitest";
import { changeLimits } from "../../base/limits/limits.ts";
import { storeValueCommand } from "../../commands/internal/value-transfer.ts";
import { dataCommands } from "../../commands/table.ts";
import { encodeStep } from "../../commands/testing/command-tester.ts";
import { loadScripts } from "../../lua/loaded-engine.ts";
import { Evaluator } from "../../replica/cross-shard/evaluator.ts";
import { GroupHarness, type Placement, type Words } from "./testing/group-harness.ts";
import { script } from "./testing/group-mix.ts";

const SIZES = (process.env["TXN_COST_SIZES"] ?? "30,150").split(",").map(Number);
const FRACTIONS = process.env["TXN_COST_SIZES"] === undefined ? [0.5] : [1, 0.5, 0];
const TIMEOUT_MS = 30_000 + 30 * Math.max(...SIZES);
const MOVE_JOBS = `while true do
  local job = redis.call('zrangebyscore', KEYS[1], '-inf', '+inf', 'limit', 0, 1)[1]
  if not job then return redis.call('llen', KEYS[2]) end
  redis.call('zrem', KEYS[1], job)
  redis.call('lpush', KEYS[2], job)
end`;
const GROUP = "xgroup|create CREATE <k# g 0 MKSTREAM";

/**
 * Each command, and the command that lets it change something. `#` is its number, and `<` and `>`
 * are the hash tags of two shards. A third command prepares the other case.
 */
const CASES: readonly (readonly [string, string?, string?])[] = [
  ["mget <k# >k#", "set <k# v"],
  ["del <k# >k#", "set <k# v"],
  ["msetnx <k# v >k# v", "", "set >k# v"],
  ["lmpop 2 <k# >k# LEFT", "rpush <k# v"],
  [
    "xreadgroup GROUP g c STREAMS <k# >k# > >",
    `${GROUP}; ${GROUP.replace("<", ">")}; xadd <k# 1-1 f v`,
  ],
  ["lmove <k# >list LEFT LEFT", "rpush <k# v"],
  ["lmove <list >k# LEFT LEFT", "rpush <list v", "set >k# wrong-type"],
  ["rpoplpush <list >list", "rpush <list v#"],
  ["lmovem <k# >list LEFT LEFT", "rpush <k# v"],
  ["smove <set >set m#", "sadd <set m#"],
  [
    "xnack <k# g FAIL IDS 1 1-1 TRIES 1 DEADLETTER >dead",
    `${GROUP}; xadd <k# 1-1 f v; xreadgroup GROUP g c STREAMS <k# >`,
    GROUP,
  ],
  ["kv.lock <k# me 60000 COUNTER >counter", "", "kv.lock <k# other 60000"],
  ["rename <k# >k#", "set <k# v"],
  ["renamenx <k# >k#", "set <k# v"],
  ["copy <k# >k#", "set <k# v"],
  ["zrangestore >k# <k# 0 -1", "zadd <k# 1 m"],
  ["sort <k# ALPHA STORE >k#", "rpush <k# v"],
  ["sunionstore >k# <k# >other", "sadd <k# m"],
  ["sinterstore >k# <k# >k#", "sadd <k# m"],
  ["bitop OR >k# <k# >other", "set <k# v"],
  ["scan 0 COUNT 1; incr <n"],
  ["keys *; incr <n"],
  ["dbsize; incr <n"],
  ["randomkey; incr <n"],
  ["flushdb; incr <n"],
];

beforeAll(loadScripts);

function newHarness(placement: Placement): GroupHarness {
  const harness = new GroupHarness(1);
  harness.migrate("far", 1);
  harness.migrate("own", 3);
  harness.placements.fill(placement);
  return harness;
}

/** Runs a request, and returns its calls and all evaluations, also those of other leaders. */
async function workOf(harness: GroupHarness, request: Words): Promise<number> {
  const { prototype } = Evaluator;
  const load: Evaluator["load"] = Reflect.get(prototype, "load");
  let evaluations = (harness.counts.work = 0);
  prototype.load = function (...given) {
    evaluations++;
    return load.apply(this, given);
  };
  try {
    expect(await harness.complete(request)).not.toMatch(/^-|^notDone|^uncertain/u);
  } finally {
    prototype.load = load;
  }
  harness.check();
  return harness.counts.work + evaluations;
}

function expectLinear(name: string, perCommand: readonly number[]): void {
  if (FRACTIONS.length > 1) console.info(`${name}: ${perCommand.map(Math.round).join(" ")}`);
  expect(Math.max(...perCommand)).toBeLessThanOrEqual(2 * perCommand[0]!);
}

function stepsOf(lines: string, nth: number, [first, second]: readonly string[]): Uint8Array[] {
  const text = lines
    .replaceAll("#", `${nth}`)
    .replaceAll(/<(?=\w)/gu, `{${first!}}`)
    .replaceAll(/>(?=\w)/gu, `{${second!}}`);
  return text === "" ? [] : text.split("; ").map((line) => encodeStep(line.split(" ")));
}

function exec(size: number, stepsAt: (nth: number) => Uint8Array[]): Words {
  const steps = Array.from({ length: size }, (_, nth) => stepsAt(nth)).flat();
  return ["exec", "", ...steps, ...stepsOf("getdel <end; getdel >end", 0, ["far", "own"])];
}

test("the cases have a command of each cross-shard rule", () => {
  const names = new Set(CASES.map(([line]) => line.split(/[ ;]/u)[0]));
  const rules = dataCommands.filter(({ crossShard }) => typeof crossShard === "string");
  const covered = new Set(rules.filter(({ name }) => names.has(name)).map((it) => it.crossShard));
  expect(covered).toEqual(new Set(rules.map(({ crossShard }) => crossShard)));
});

describe.each([
  { placement: "leader", tags: ["far", "own"] },
  { placement: "absent", tags: ["far", "own"] },
  { placement: "absent", tags: ["own", "far"] },
] as const)("from $tags.0 to $tags.1, with a replica that is $placement", ({ placement, tags }) => {
  test.each(CASES.map((row) => [row[0], row] as const))(
    "a transaction of %s",
    async (line, [, enables = "", disables = ""]) => {
      for (const fraction of FRACTIONS) {
        const perCommand = [];
        for (const size of SIZES) {
          const harness = newHarness(placement);
          const setupOf = (nth: number): string => (nth % 2 < 2 * fraction ? enables : disables);
          const setup = exec(size, (nth) => stepsOf(setupOf(nth), nth, tags));
          expect(await harness.complete(setup)).not.toContain("\n-");
          const request = exec(size, (nth) => stepsOf(line, nth, tags));
          perCommand.push((await workOf(harness, request)) / size);
        }
        expectLinear(`${placement} ${tags[0]} ${fraction} ${line}`, perCommand);
      }
    },
    TIMEOUT_MS,
  );

  test("a loop that moves jobs until a reply is empty", { timeout: TIMEOUT_MS }, async () => {
    const perCommand = [];
    for (const size of SIZES) {
      const harness = newHarness(placement);
      await harness.complete(exec(size, (nth) => stepsOf("zadd <due # job#", nth, tags)));
      const request = script(MOVE_JOBS, [`{${tags[0]}}due`, `{${tags[1]}}ready`]);
      perCommand.push((await workOf(harness, request)) / size);
    }
    expectLinear(`${placement} ${tags[0]} loop`, perCommand);
    expect(perCommand[0]).toBeLessThan(100);
  });
});

test("rolled-back commands cost no more if the writes exceed the size of a reply", async () => {
  onTestFinished(() => changeLimits({}));
  const [tags, member] = [["far", "own"], "m#".padEnd(200, "x")];
  const works = [];
  for (const lowered of [{}, { txnEvaluationBytesMax: 4_096 }]) {
    changeLimits(lowered);
    const harness = newHarness("absent");
    await harness.complete(exec(50, (nth) => stepsOf(`sadd <set ${member}`, 2 * nth, tags)));
    const request = exec(100, (nth) => stepsOf(`smove <set >set ${member}`, nth, tags));
    works.push(await workOf(harness, request));
  }
  expect(works[1]).toBe(works[0]);
});

test("a loop is linear on a remote value that is too large for a command to gather", async () => {
  changeLimits({ txnPrepareBytesMax: 512 });
  onTestFinished(() => changeLimits({}));
  const perCommand = [];
  for (const size of [50, 250]) {
    const harness = newHarness("absent");
    await harness.complete(exec(size, (nth) => stepsOf("zadd <due # job#", nth, ["far", "own"])));
    perCommand.push((await workOf(harness, script(MOVE_JOBS, ["{far}due", "{own}ready"]))) / size);
  }
  expectLinear("large value", perCommand);
  expect(perCommand[0]).toBeLessThan(100);
});

test("a transaction is linear if the local replica is missing its data", async () => {
  const tags = ["far", "own"];
  const perCommand = [];
  for (const size of SIZES) {
    const harness = newHarness("follower");
    harness.shards[0]!.isFollowerLagging = true;
    await harness.complete(exec(size, (nth) => stepsOf("rpush <list v#", nth, tags)));
    const request = exec(size, (nth) => stepsOf("rpoplpush <list >list", nth, tags));
    perCommand.push((await workOf(harness, request)) / size);
  }
  expectLinear("lagging", perCommand);
  expect(perCommand[0]).toBeLessThan(100);
});

test.each(["leader", "absent"] as const)(
  "the first run of a long transaction announces itself repeatedly, with a replica that is %s",
  async (placement) => {
    changeLimits({ longWorkElements: 800 });
    onTestFinished(() => changeLimits({}));
    const harness = newHarness(placement);
    const workAtNotices: number[] = [];
    harness.shards[2]!.leader.context.onLongWork = () => workAtNotices.push(harness.counts.work);
    await harness.complete(exec(200, (nth) => stepsOf("incr <n; incr >n", nth, ["far", "own"])));
    expect(workAtNotices[0]).toBeLessThanOrEqual(100);
    expect(workAtNotices[1]).toBeLessThanOrEqual(200);
  },
);

test("each run announces long work before it loads a large copy", async () => {
  changeLimits({ longWorkBytes: 1_024 });
  onTestFinished(() => changeLimits({}));
  const harness = newHarness("absent");
  await harness.complete(exec(250, (nth) => stepsOf("zadd <due # job#", nth, ["far", "own"])));
  let workAtNotice = -1;
  harness.shards[2]!.leader.context.onLongWork = () => (workAtNotice = harness.counts.work);
  const { apply } = storeValueCommand;
  const workSinceNotice: number[] = [];
  const store = vi.spyOn(storeValueCommand, "apply").mockImplementation((...given) => {
    workSinceNotice.push(harness.counts.work - workAtNotice);
    apply(...given);
  });
  onTestFinished(() => store.mockRestore());
  await workOf(harness, script(MOVE_JOBS, ["{far}due", "{own}ready"]));
  expect(new Set(workSinceNotice)).toEqual(new Set([0]));
});
