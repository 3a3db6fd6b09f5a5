// Tests how a simulated standby cluster receives collections that are too large for the feed.
import { afterEach, assert, beforeAll, beforeEach, expect, test } from "vitest";
import { FAILPOINTS, failpoints } from "../../src/base/failpoints.ts";
import { changeLimits, limits } from "../../src/base/limits/limits.ts";
import { loadScripts } from "../../src/lua/loaded-engine.ts";
import { SimRandom } from "../../src/platform/simulated/sim-random.ts";
import { CLIENT_PORT } from "./server.ts";
import { ChangeFeedFixture } from "./testing/change-feed-fixture.ts";
import type { PlainValue } from "./testing/cluster-fixture.ts";

const ON_DISK = { onDisk: "all" } as const;
const FUTURE_MS = 4e12;
const NAMES = Array.from({ length: 300 }, (_, at) => `element-${at}-`.padEnd(70, "x"));
const LIMITS = {
  changeValueBytesMax: 1_024,
  standbyBatchBytes: 1_024,
  // No batch can hold a whole collection.
  valueBytesMax: 16_384,
  pagedValueBytesMin: 1_024,
  pageBytesMax: 512,
  catchUpMsMax: 1,
};

beforeAll(loadScripts);
beforeEach(() => changeLimits(LIMITS));
afterEach(() => {
  changeLimits({});
  failpoints.reached = null;
});

async function run(site: ChangeFeedFixture, lines: readonly string[]): Promise<void> {
  const client = site.client();
  const replies = await site.world.settle(client.callAll(lines.map((line) => line.split(" "))));
  client.close();
  expect(replies.filter(({ kind }) => kind === "error")).toEqual([]);
}

async function follow(standby: ChangeFeedFixture, primary: ChangeFeedFixture, ...rest: string[]) {
  const host = `${primary.fleet.names.at(-1)}:${CLIENT_PORT}`;
  assert.equal(await standby.send("KV.FOLLOW", "START", host, ...rest), "OK");
}

async function catchUp(standby: ChangeFeedFixture, primary: ChangeFeedFixture): Promise<void> {
  const value = await primary.send("INCR", "marker");
  await standby.poll("it arrives", async () => (await standby.send("GET", "marker")) === value);
}

function hasPins({ fleet }: ChangeFeedFixture): boolean {
  return fleet.serving
    .flatMap(({ server }) => Array.from(server!.cluster.node.shards.values()))
    .some(({ replica }) => replica.keyspace.store.nodes.frozenGeneration > 0);
}

const ALL_TYPES = [
  ...NAMES.flatMap((name, at) => [
    `RPUSH list ${name}`,
    `SADD set ${name}`,
    `ZADD zset ${["-inf", "inf", "1e300"][at] ?? at / 7} ${name}`,
    `HSET hash ${name} ${at}`,
    `XADD stream ${at + 1}-1 field ${name}`,
  ]),
  ...NAMES.slice(0, 40).flatMap((name, at) => [
    `SPEXPIREAT set ${FUTURE_MS + at} MEMBERS 1 ${name}`,
    `ZPEXPIREAT zset ${FUTURE_MS + at} MEMBERS 1 ${name}`,
    `HPEXPIREAT hash ${FUTURE_MS + at} FIELDS 1 ${name}`,
    `XADD stream AT ${FUTURE_MS - at} * later ${name}`,
  ]),
  `PEXPIREAT list ${FUTURE_MS}`,
  "XGROUP CREATE stream idle $",
  "XGROUP CREATE stream workers 0",
  "XGROUP CREATECONSUMER stream workers new",
  "XREADGROUP GROUP workers ann COUNT 20 STREAMS stream >",
  "XREADGROUP GROUP workers bob COUNT 20 STREAMS stream >",
  "XNACK stream workers FAIL IDS 3 9-1 2-1 7-1",
  `XNACK stream workers FATAL IDS 1 30-1 AT ${FUTURE_MS}`,
  "XTRIM stream MINID 4",
  "XDEL stream 25-1",
  "XCFGSET stream IDMP-DURATION 5000",
  `XADD stream IDMP producer z AT ${FUTURE_MS - 100} * field value`,
  "XADD stream IDMP producer a * field value",
];

async function contentsOf(site: ChangeFeedFixture): Promise<PlainValue[]> {
  const names = `50 ${NAMES.slice(0, 50).join(" ")}`;
  const read = (line: string) => site.send(...line.split(" ")) as Promise<PlainValue[]>;
  const contents: PlainValue[] = [];
  for (const line of [
    "DBSIZE",
    "LRANGE list 0 -1",
    "PEXPIRETIME list",
    "SORT_RO set ALPHA",
    `SPEXPIRETIME set MEMBERS ${names}`,
    "ZRANGE zset 0 -1 WITHSCORES",
    `ZPEXPIRETIME zset MEMBERS ${names}`,
    "HLEN hash",
    `HMGET hash ${NAMES.join(" ")}`,
    `HPEXPIRETIME hash FIELDS ${names}`,
    "XRANGE stream - +",
    "XDELAYED stream - +",
    "XINFO STREAM stream",
    "XINFO GROUPS stream",
    "XINFO STREAM stream PRODUCERS 10",
  ]) {
    contents.push(await read(line));
  }
  // The idle times and the cursors of these listings differ.
  const without = async (line: string, column: number) =>
    (await read(line)).map((row) => (row as PlainValue[]).toSpliced(column, 1));
  contents.push(await without("XPENDING stream workers - + 100", 2));
  contents.push(await without("XINFO STREAM stream RELEASED workers 10", 3));
  return contents;
}

test.each([
  ["one node with the disk engine", 1, ON_DISK],
  ["a node that lacks some shards", 3, {}],
])("all types arrive in parts from %s, while they change", async (_, nodes, knobs) => {
  const primary = await ChangeFeedFixture.withRetention(nodes, nodes, "10mb", 1, knobs);
  const standby = await primary.addCluster(1, 2, knobs);
  if (nodes > 1) {
    const { sharding } = primary.fleet.leader!.server!.cluster.node;
    await primary.world.settle(sharding.change((plan) => ({ ...plan, copies: 1 })));
    const { shards } = primary.fleet.machines.at(-1)!.server!.cluster.node;
    await primary.poll("replicas are removed", async () => shards.size < nodes);
    await primary.advance(2_000);
  }
  await run(primary, ALL_TYPES);
  await follow(standby, primary);
  let writes = 0;
  while ((await standby.replicationField("following_state")) === "copying") {
    await primary.advance(1);
    if (!hasPins(primary)) continue;
    const name = NAMES[writes++ % NAMES.length]!;
    await run(primary, [
      "LMOVE list list RIGHT LEFT",
      `ZINCRBY zset 9 ${name}`,
      `HINCRBY hash ${name} 1`,
      `SADD set ${writes}`,
      "XADD stream * field value",
    ]);
  }
  expect(await standby.replicationField("following_state")).toBe("following");
  expect(writes).toBeGreaterThan(5);
  await catchUp(standby, primary);
  expect(await contentsOf(standby)).toEqual(await contentsOf(primary));
  expect(hasPins(primary)).toBe(false);
  await standby.send("KV.FOLLOW", "PROMOTE");
  const delay = ["XADD", "stream", "AT", `${FUTURE_MS}`, "*", "field", "value"];
  expect(await standby.send(...delay)).toBe(await primary.send(...delay));
});

const LONG_LIST = Array.from({ length: 10 }, () => NAMES).flat();

/** Returns two clusters while the standby receives a list that was renamed over another key. */
async function duringTransfer(standbyNodes: number) {
  const primary = await ChangeFeedFixture.withRetention(1, 1, "10mb");
  const standby = await primary.addCluster(standbyNodes, 2, ON_DISK);
  await follow(standby, primary);
  await catchUp(standby, primary);
  const pushes = Array.from({ length: 30 }, (_, at) => LONG_LIST.slice(at * 100, at * 100 + 100));
  await run(primary, [...pushes.map((names) => `RPUSH a ${names.join(" ")}`), "RPUSH b old"]);
  await catchUp(standby, primary);
  await primary.send("RENAME", "a", "b");
  await standby.poll("a part arrives", async () => Number(await standby.send("DBSIZE")) === 4);
  return { primary, standby };
}

async function listsOf(site: ChangeFeedFixture): Promise<PlainValue[]> {
  const keys = ((await site.send("KEYS", "*")) as string[]).toSorted();
  const range = (key: string) => site.send("LRANGE", key, "0", "-1");
  return [keys.join(), await range("a"), await range("b")];
}

test("a promotion during a transfer keeps the state from before the change", async () => {
  const { primary, standby } = await duringTransfer(1);
  primary.fleet.machines[0]!.kill();
  expect(await standby.send("KV.FOLLOW", "PROMOTE")).toContain('"isCaughtUp":false');
  expect(await listsOf(standby)).toEqual(["a,b,marker", LONG_LIST, ["old"]]);
});

test.each(["primary", "standby"] as const)(
  "a transfer survives a crash of the %s",
  async (name) => {
    const sites = await duringTransfer(name === "standby" ? 3 : 1);
    const { primary, standby } = sites;
    const machine = sites[name].fleet.leader!;
    expect(hasPins(primary)).toBe(true);
    machine.powerCut();
    machine.start();
    await primary.advance(5_000);
    await catchUp(standby, primary);
    expect(await listsOf(standby)).toEqual(["b,marker", [], LONG_LIST]);
  },
);

test("a flush in the same transaction does not remove the temporary key", async () => {
  const { primary, standby } = await duringTransfer(1);
  await catchUp(standby, primary);
  await run(primary, ["MULTI", "MOVE b 1", "FLUSHDB", "SELECT 1", "COPY b a DB 0", "EXEC"]);
  await catchUp(standby, primary);
  expect(await listsOf(standby)).toEqual(["a,marker", LONG_LIST, []]);
});

/** Returns two clusters before the standby fetches a list that is 50 transactions ahead. */
async function withListAhead() {
  const primary = await ChangeFeedFixture.withRetention(1, 1, "10mb");
  const standby = await primary.addCluster(1);
  standby.fleet.machines[0]!.host.storage.latencyMs = { min: 1, max: 2 };
  await follow(standby, primary);
  await run(primary, [`RPUSH a ${NAMES.slice(0, 50).join(" ")}`]);
  await catchUp(standby, primary);
  const pushes = NAMES.slice(0, 50).map((name) => [`RPUSH b ${name}`, `RPUSH c ${name.repeat(3)}`]);
  const transactions = [["RENAME a b", "RPUSH c first"], ...pushes];
  await run(
    primary,
    transactions.flatMap((lines) => ["MULTI"].concat(lines, "EXEC")),
  );
  return { primary, standby };
}

test.each([
  [{}, ["100,51"]],
  [{ transactionBytesMax: 2_000 }, ["LOADING", "100,51"]],
])("reads never see a value that is newer than the rest, with %o", async (lower, expected) => {
  changeLimits({ ...LIMITS, valueBytesMax: 65_536, ...lower });
  const { standby } = await withListAhead();
  const script = "return redis.call('LLEN', KEYS[1]) .. ',' .. redis.call('LLEN', KEYS[2])";
  const seen = new Set<string>();
  while (!seen.has("100,51")) {
    seen.add(((await standby.send("EVAL_RO", script, "2", "b", "c")) as string).split(" ")[0]!);
    await standby.advance(seen.has("LOADING") ? 100 : 2);
  }
  expect([...seen]).toEqual(["0,0", ...expected]);
});

test("only a forced promotion exposes a value that is newer than the rest", async () => {
  changeLimits({ ...LIMITS, transactionBytesMax: 2_000 });
  const { primary, standby } = await withListAhead();
  const machine = standby.fleet.machines[0]!;
  let isStaged = false;
  failpoints.reached = (name) => {
    isStaged ||= name === "standby.value.staged";
    if (isStaged && name === "standby.batch.stored") machine.kill();
  };
  await primary.poll("the standby crashes", async () => machine.down);
  failpoints.reached = null;
  primary.fleet.machines[0]!.kill();
  machine.start();
  await standby.advance(3_000);
  expect(await standby.send("LLEN", "b")).toMatch(/^LOADING/);
  expect(await standby.send("KV.FOLLOW", "PROMOTE")).toMatch(/^ERR .* --force/);
  expect(await standby.send("KV.FOLLOW", "PROMOTE", "FORCE")).toMatch(/"timeMs":null.*Keys":1/);
});

test("a user who may not read parts gets the whole value", async () => {
  changeLimits({ changeValueBytesMax: 1_024 });
  const primary = await ChangeFeedFixture.withRetention(1, 1, "10mb");
  const standby = await primary.addCluster(1);
  await run(primary, [...ALL_TYPES, "ACL SETUSER u on >pw ~* +@all -kv.follow|part"]);
  await follow(standby, primary, "AUTH", "u", "pw");
  await catchUp(standby, primary);
  expect(await contentsOf(standby)).toEqual(await contentsOf(primary));
});

test("the primary checks requests for parts, and releases abandoned transfers", async () => {
  changeLimits({ ...LIMITS, valueTransfersMax: 1, valueTransferIdleMsMax: 1_000 });
  const primary = await ChangeFeedFixture.withRetention(1, 1, "10mb");
  await run(primary, [...ALL_TYPES, "ACL SETUSER u on nopass ~other +@all"]);
  const [one, other] = [primary.client(), primary.client()];
  const part = (client: typeof one, line: string) =>
    primary.reply(client.call("KV.FOLLOW", "PART", ...line.split(" ")));
  expect(await part(primary.client("u"), "0 list 1")).toMatch(/^NOPERM/);
  expect(await part(one, "16 list 1")).toMatch(/^ERR value is not an integer/);
  expect(await part(one, "0 list 2")).toMatch(/must start with part 1/);
  expect(await part(one, "0 missing 1")).toEqual([]);
  expect(await part(one, "0 list 1")).toHaveLength(4);
  expect(await part(one, "0 list 3")).toMatch(/^TRYAGAIN/);
  expect(await part(other, "0 list 1")).toMatch(/^TRYAGAIN/);
  await primary.advance(1_100);
  expect(await part(one, "0 list 2")).toMatch(/^TRYAGAIN/);
  expect(await part(other, "0 list 1")).toHaveLength(4);
  other.close();
  await primary.advance(10);
  expect(hasPins(primary)).toBe(false);
});

const CRASH_POINTS = FAILPOINTS.filter((name) => name.startsWith("standby."));

test.each(CRASH_POINTS)("the clusters agree after writes and crashes at %s", async (point) => {
  const seed = Number(process.env["KVORUM_TEST_SEED"] ?? 0) + CRASH_POINTS.indexOf(point) + 1;
  const random = new SimRandom(seed);
  const primary = await ChangeFeedFixture.withRetention(1, 1, "10mb", seed, ON_DISK);
  const standby = await primary.addCluster(1, 2, ON_DISK);
  await run(primary, ALL_TYPES);
  await follow(standby, primary);
  const machine = (point === "standby.part.read" ? primary : standby).fleet.machines[0]!;
  let hasLostPower = false;
  for (let round = 0; round < 4; round++) {
    let hitsLeft = random.between(1, point === "standby.value.staged" ? 2 : 8);
    const key = ["list", "set", "zset", "hash"][round]!;
    await run(primary, [`RENAME ${key} moved`, `COPY moved ${key}`]);
    failpoints.reached = (name) => {
      if (name !== point || --hitsLeft !== 0) return;
      const losesPower = random.chance(0.5);
      hasLostPower ||= losesPower;
      if (losesPower) machine.powerCut();
      else machine.kill();
    };
    const client = primary.client();
    await primary.poll(
      "the node crashes",
      async () => {
        if (hitsLeft <= 0) return true;
        const name = NAMES[random.between(0, NAMES.length - 1)]!;
        const lines = [
          "LMOVE list list RIGHT LEFT",
          `ZINCRBY zset 9 ${name}`,
          `HINCRBY hash ${name} 1`,
        ];
        // A primary that crashes does not reply.
        void client.callAll(lines.map((line) => line.split(" ")));
        return false;
      },
      3_000,
    );
    machine.start();
    await primary.advance(3_000);
    await catchUp(standby, primary);
    expect(await contentsOf(standby)).toEqual(await contentsOf(primary));
  }
  // A standby that loses power does not close its connection, so its transfer has to time out.
  if (hasLostPower && point !== "standby.part.read")
    await primary.advance(limits.valueTransferIdleMsMax);
  expect(hasPins(primary)).toBe(false);
});

test.each([
  [0, true],
  [64 * 1024 * 1024, false],
])("a transfer outlasts the retention while %i bytes can be held", async (bytes, resyncs) => {
  changeLimits({
    ...LIMITS,
    standbyHeartbeatMs: 1,
    feedHeldBytesFallback: bytes,
    valuePartArgumentsMax: 1,
  });
  const { primary, standby } = await duringTransfer(1);
  await run(primary, ["CONFIG SET changefeed-retention 1mb"]);
  let transfers = 0;
  failpoints.reached = (name) => void (transfers += Number(name === "standby.value.staged"));
  for (let turn = 0; turn < 100 && hasPins(primary); turn++) {
    await run(
      primary,
      Array.from({ length: 40 }, () => `SET c ${"c".repeat(900)}`),
    );
    await primary.advance(0.3);
  }
  changeLimits({ changeValueBytesMax: 1_024 });
  await catchUp(standby, primary);
  expect(transfers > 1).toBe(resyncs);
  expect(await listsOf(standby)).toEqual(["b,c,marker", [], LONG_LIST]);
});

test("a transfer completes after a wait for space that outlasts the pin", async () => {
  changeLimits({ ...LIMITS, valueTransferIdleMsMax: 1_000 });
  const { primary, standby } = await duringTransfer(1);
  await run(standby, ["CONFIG SET maxdisk 1"]);
  await primary.advance(3_000);
  expect([hasPins(primary), await standby.send("LLEN", "b")]).toEqual([false, "1"]);
  await run(standby, ["CONFIG SET maxdisk 0"]);
  await catchUp(standby, primary);
  expect(await listsOf(standby)).toEqual(["b,marker", [], LONG_LIST]);
});

/** Starts a standby of a primary whose `keys` are replaced by `replace`. */
async function withBusyKeys(fill: string, keys = ["a", "b"]) {
  const primary = await ChangeFeedFixture.withRetention(1, 1, "10mb");
  const standby = await primary.addCluster(1);
  standby.fleet.machines[0]!.host.storage.latencyMs = { min: 20, max: 30 };
  const copies = keys.map((key) => `COPY source ${key} REPLACE`);
  await run(primary, [fill, ...copies]);
  await follow(standby, primary);
  const replace = async (pauseMs = 10, ...more: string[]): Promise<void> => {
    await run(primary, ["MULTI", "INCR turn", ...more, ...copies, "EXEC"]);
    await primary.advance(pauseMs);
  };
  return { primary, standby, replace };
}

const BUSY_LIST = `RPUSH source ${NAMES.slice(0, 50).join(" ")}`;

test.each([
  ["lists", BUSY_LIST],
  ["strings", `SET source ${"x".repeat(2_000)}`],
])("a standby becomes readable and advances while busy %s are replaced", async (_, fill) => {
  const { primary, standby, replace } = await withBusyKeys(fill);
  const seen: PlainValue[] = [];
  for (let turn = 0; turn < 250 && seen.length < 5; turn++) {
    await replace();
    const reply = ((await standby.send("GET", "turn")) as string).split(" ")[0]!;
    if (reply !== seen.at(-1)) seen.push(reply);
  }
  expect(seen.join(" ")).toMatch(/^LOADING( \d+){4}$/);
  await catchUp(standby, primary);
  expect(await standby.send("DUMP", "b")).toEqual(await standby.send("DUMP", "source"));
  expect(hasPins(primary)).toBe(false);
});

test.each([
  ["lists", BUSY_LIST],
  ["strings", `SET source ${"x".repeat(4_000)}`],
])("a standby becomes and stays readable with 20 busy %s", async (type, fill) => {
  // The values outgrow a batch, and their transfer outlasts an idle pin.
  const lower = { transactionBytesMax: 16_384, valueTransferIdleMsMax: 100 };
  changeLimits({ ...LIMITS, ...lower, valueBytesMax: 1 << 20, standbyBatchBytes: 2_048 });
  const keys = Array.from({ length: 20 }, (__, at) => `busy${at}`);
  const { primary, standby, replace } = await withBusyKeys(fill, keys);
  const script = `for _, key in ipairs(KEYS) do
    if redis.call('DUMP', key) ~= redis.call('DUMP', 'source') then return key end
  end return redis.call('GET', 'turn')`;
  const seen: string[] = [];
  for (let turn = 0; turn < 120 && seen.length < 4; turn++) {
    const change = `${type === "lists" ? "LSET" : "SETRANGE"} source 0 ${turn}`;
    await replace(30, change, "COPY source new", "RENAME new busy0");
    const reply = ((await standby.send("EVAL_RO", script, "20", ...keys)) as string).split(" ")[0]!;
    if (reply !== seen.at(-1)) seen.push(reply);
  }
  expect(seen.join(" ")).toMatch(/^LOADING( \d+){3}$/);
  await catchUp(standby, primary);
  expect(await standby.send("DUMP", "busy19")).toEqual(await standby.send("DUMP", "source"));
  expect([await standby.send("DBSIZE"), hasPins(primary)]).toEqual(["23", false]);
});

test("a standby reports too many busy keys until it is consistent", async () => {
  changeLimits({ ...LIMITS, standbyPinnedKeysMax: 1, standbyRefetchesMax: 2 });
  const { primary, standby, replace } = await withBusyKeys(BUSY_LIST);
  const problem = () => standby.fleet.machines[0]!.server!.resp.standby!.report().problem;
  for (let turn = 0; turn < 250 && problem() === null; turn++) await replace();
  expect(problem()).toMatch(/faster than they are transferred/);
  await catchUp(standby, primary);
  expect(problem()).toBeNull();
});
