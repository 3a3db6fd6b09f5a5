// Tests long-running scripts from a client's perspective: the node stays responsive, and SCRIPT
// KILL stops them.
import { setTimeout as pause } from "node:timers/promises";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { ProcessCluster } from "../support/process-cluster.ts";
import { KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import { type Argument, RespConnection, withConnection } from "../support/resp-connection.ts";
import { timeLimit } from "../support/time-limit.ts";
import { repeats } from "../support/scale.ts";
import { defaultShards } from "../support/sharded-mode.ts";

const THRESHOLD_MS = 500;
const READ_MS_MAX = 100;
const BUSY =
  "-BUSY Redis is busy running a script. You can only call SCRIPT KILL or SHUTDOWN NOSAVE.";
const KILLED = "-ERR Script killed by user with SCRIPT KILL.";
const ENDLESS = "redis.call('SET', 'trace', 1) while true do end";

let lab: Lab;

beforeAll(() => {
  lab = new Lab();
});

afterAll(() => lab.close());

/** Sends one command on a new connection. */
async function send(port: number, ...words: Argument[]): Promise<string> {
  return withConnection(port, (connection) => connection.send(...words));
}

/** Waits until a script runs outside the event loop. The other kind of KILL does not stop it. */
async function untilRunning(port: number): Promise<void> {
  await expect.poll(() => send(port, "FUNCTION", "KILL"), { interval: 10 }).toBe(BUSY);
}

/** Starts an endless script, and returns once it is running outside the event loop. */
async function startEndless(port: number, source = ENDLESS): Promise<Promise<string>[]> {
  const reply = send(port, "EVAL", source, 0);
  await untilRunning(port);
  return [reply];
}

/** Estimates how many steps an empty loop makes in this time, from the fastest of three runs. */
async function stepsIn(port: number, ms: number): Promise<number> {
  const steps = 2e7;
  let leastMs = Infinity;
  for (let run = 0; run < 3; run++) {
    const startMs = performance.now();
    expect(await send(port, "EVAL", `for i = 1, ${steps} do end return 1`, 0)).toBe(":1");
    leastMs = Math.min(leastMs, performance.now() - startMs);
  }
  return (steps * ms) / leastMs;
}

const LAYOUTS = [...repeats({ name: "one node", nodes: 1 }), { name: "three nodes", nodes: 3 }];

describe.each(LAYOUTS)("$name", ({ nodes }) => {
  let ports: readonly number[];

  beforeAll(async () => {
    if (nodes === 1) ports = [(await KvorumServer.start(lab, { fsync: "no" })).port];
    else {
      const cluster = await ProcessCluster.start(lab, { formation: "join", fsync: "no" });
      const followers = await cluster.followerPorts();
      // List the leader last.
      ports = [...followers, ...cluster.ports.filter((port) => !followers.includes(port))];
    }
    await send(ports[0]!, "CONFIG", "SET", "busy-reply-threshold", THRESHOLD_MS);
    await send(ports[0]!, "SET", "greeting", "hello");
  });

  test("during a long script, reads work, writes get BUSY, and the leader stays", async () => {
    const term = await send(ports.at(-1)!, "INFO", "cluster");
    const steps = Math.ceil((await stepsIn(ports[0]!, 4 * THRESHOLD_MS)) / 30);
    const source = `redis.call('SET', 'sum', 0)
      for round = 1, 30 do
        for i = 1, ${steps} do end
        redis.call('INCRBY', 'sum', round)
      end
      return redis.call('GET', 'sum')`;
    const reply = send(ports[0]!, "EVAL", source, 0);
    const reader = await Promise.all(ports.map((port) => RespConnection.open(port)));
    const state = { isOver: false };
    void reply.finally(() => {
      state.isOver = true;
    });
    await pause(THRESHOLD_MS + 100);
    const times: number[] = [];
    const writes = new Set<string>();
    while (!state.isOver) {
      for (const connection of reader) {
        const startMs = performance.now();
        expect(await connection.send("GET", "greeting")).toBe('"hello"');
        times.push(performance.now() - startMs);
      }
      if (!state.isOver) writes.add(await send(ports[0]!, "SET", "{sum}other", "value"));
      await pause(20);
    }
    expect(await reply).toBe('"465"');
    times.sort((left, right) => left - right);
    expect(times[Math.floor(times.length * 0.9)]).toBeLessThan(timeLimit(READ_MS_MAX));
    expect([...writes]).toContain(BUSY);
    for (const port of ports) expect(await send(port, "GET", "sum")).toBe('"465"');
    expect(await send(ports.at(-1)!, "INFO", "cluster")).toBe(term);
  });

  test("SCRIPT KILL on any node stops an endless script and rolls it back", async () => {
    for (const port of ports) {
      const [reply] = await startEndless(ports[0]!);
      // With shards, the undeclared key makes the script a cross-shard transaction.
      const rejection = defaultShards > 1 ? /^-TRYAGAIN / : BUSY;
      await expect.poll(() => send(port, "SET", "{trace}other", "value")).toMatch(rejection);
      expect(await send(port, "FUNCTION", "KILL")).toBe(BUSY);
      expect(await send(port, "SCRIPT", "KILL")).toBe("+OK");
      expect(await reply).toBe(KILLED);
      expect(await send(port, "EXISTS", "trace")).toBe(":0");
      expect(await send(port, "SCRIPT", "KILL")).toBe(
        "-NOTBUSY No scripts in execution right now.",
      );
      expect(await send(port, "SET", "{trace}other", "value")).toBe("+OK");
    }
  });

  test.each([
    { where: "pcall", source: "while true do pcall(function() while true do end end) end" },
    {
      where: "a C function",
      source: "local t = {} for i = 1, 5e6 do t[i] = i end while true do table.concat(t) end",
    },
    { where: "Redis commands", source: "while true do redis.pcall('INCR', 'trace') end" },
  ])("SCRIPT KILL stops a loop in $where", async ({ source }) => {
    const [reply] = await startEndless(ports[0]!, source);
    // The script must run for a while, so that the kill finds it inside of its loop.
    await pause(THRESHOLD_MS + timeLimit(200));
    expect(await send(ports[0]!, "SCRIPT", "KILL")).toBe("+OK");
    expect(await reply).toBe(KILLED);
    expect(await send(ports[0]!, "EXISTS", "trace")).toBe(":0");
  });

  test("long scripts keep their order in transactions and pipelines", async () => {
    const connection = await RespConnection.open(ports[0]!);
    const long = "for i = 1, 2e7 do end return redis.call('INCR', KEYS[1])";
    const replies = await connection.pipeline([
      ["SET", "counter", 1],
      ["MULTI"],
      ["INCR", "counter"],
      ["EVAL", long, 1, "counter"],
      ["INCR", "counter"],
      ["EVAL", long, 1, "counter"],
      ["EXEC"],
      ["EVAL", long, 1, "counter"],
      ["GET", "counter"],
    ]);
    connection.close();
    expect(replies[6]!.items.map(({ text }) => text)).toEqual(["2", "3", "4", "5"]);
    expect(replies.slice(7).map(({ text }) => text)).toEqual(["6", "6"]);
  });

  test("FUNCTION KILL stops a long-running function", async () => {
    const library = `#!lua name=slow
      redis.register_function('endless', function() while true do end end)`;
    await send(ports[0]!, "FUNCTION", "LOAD", "REPLACE", library);
    const reply = send(ports[0]!, "FCALL", "endless", 0);
    const busy = BUSY.replace("SCRIPT KILL", "FUNCTION KILL");
    await expect.poll(() => send(ports[0]!, "SCRIPT", "KILL")).toBe(busy);
    expect(await send(ports[0]!, "FUNCTION", "KILL")).toBe("+OK");
    expect(await reply).toBe("-ERR Script killed by user with FUNCTION KILL.");
  });

  test("a script continues after its client disconnects", async () => {
    const connection = await RespConnection.open(ports[0]!);
    connection.write("EVAL \"for i = 1, 1.5e8 do end redis.call('SET', 'left', 'done')\" 0\r\n");
    await untilRunning(ports[0]!);
    connection.close();
    await expect.poll(() => send(ports[0]!, "GET", "left"), { timeout: 20_000 }).toBe('"done"');
  });
});

describe.each([
  { how: "is killed", signal: "SIGKILL" },
  { how: "shuts down gracefully", signal: "SIGTERM" },
] as const)("a leader that $how", ({ signal }) => {
  test("leaves no effects of its script, which reruns on the next leader", async () => {
    const cluster = await ProcessCluster.start(lab, { formation: "join", fsync: "no" });
    const [first = 0, second = 0] = await cluster.followerPorts();
    const leader = cluster.ports.find((port) => port !== first && port !== second)!;
    const processId = /process_id:(\d+)/.exec(await send(leader, "INFO", "server"))?.[1];
    const source = `redis.call('INCR', 'runs')
      for i = 1, 1.5e8 do end
      return redis.call('INCR', 'runs')`;
    const reply = send(first, "EVAL", source, 0);
    await untilRunning(leader);
    process.kill(Number(processId), signal);
    expect(await reply).toBe(":2");
    for (const port of [first, second]) expect(await send(port, "GET", "runs")).toBe('"2"');
    await cluster.killAll();
  });
});

test("SCRIPT KILL does not reply OK if the script can still run on another leader", async () => {
  const cluster = await ProcessCluster.start(lab);
  const leader = await cluster.leader();
  const followers = cluster.nodes.filter((_, index) => index !== leader);
  const [reply] = await startEndless(followers[0]!.port);
  for (const { program } of followers) program.signal("SIGSTOP");
  expect(await cluster.send(leader, "SCRIPT", "KILL")).toMatch(/^-(CLUSTERDOWN|UNCERTAIN) /);
  await Promise.all([
    expect(reply).rejects.toThrow(/closed|ECONNRESET/),
    ...cluster.nodes.map(({ program }) => program.kill()),
  ]);
});

test("SHUTDOWN stops a single node despite an endless script", async () => {
  const server = await KvorumServer.start(lab, { nodes: 1 });
  const reply = send(server.port, "EVAL", ENDLESS, 0).catch(() => "gone");
  await untilRunning(server.port);
  const shutdown = send(server.port, "SHUTDOWN", "NOSAVE").catch(() => "gone");
  await server.program.exited;
  await Promise.all([reply, shutdown]);
  await server.restart();
  expect(await send(server.port, "EXISTS", "trace")).toBe(":0");
});

test("a long script can read undeclared keys in other shards", async () => {
  const { port } = await KvorumServer.start(lab, { shards: 3, fsync: "no" });
  const source = `
    local times, seen = {}, {}
    for round = 1, 20 do
      for i = 1, 1e6 do end
      times[redis.call('TIME')[2]] = true
      if round % 10 == 1 then seen[#seen + 1] = redis.call('GET', KEYS[1] .. ':' .. round) end
    end
    local count = 0
    for _ in pairs(times) do count = count + 1 end
    return { seen[1], seen[2], count }`;
  for (const key of ["a", "b", "c", "d"]) {
    await send(port, "MSET", `${key}:1`, `1${key}`, `${key}:11`, `2${key}`);
    expect(await send(port, "EVAL", source, 1, key)).toBe(`*["1${key}" "2${key}" :1]`);
  }
});
