// Tests that the latest change of a setting, a password or a user wins, whether a command or a
// node's configuration makes it.
import { execFileSync } from "node:child_process";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeEach, expect, test } from "vitest";
import { freeServerPorts, kvorumPath, READY } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import type { Program } from "../support/program.ts";
import { withConnection } from "../support/resp-connection.ts";
import { untilVoters } from "../support/sharded-mode.ts";

const PATIENT = { timeout: 60_000 };
const lab = new Lab();
beforeEach(() => lab.killAll());
afterAll(() => lab.close());

class Node {
  readonly data = lab.freshDirectory("node");
  readonly port: number;
  readonly #base: string;
  program: Program | null = null;

  constructor(port: number, seed?: Node) {
    this.port = port;
    const joining = seed === undefined ? "" : ` --join 127.0.0.1:${seed.port + 10_000}`;
    this.#base = `server --port ${port} --http no --cluster-secret s${joining}`;
  }

  async restart(flags = ""): Promise<void> {
    await this.program?.terminate();
    const args = [kvorumPath, ...`${this.#base} ${flags}`.trim().split(" "), "--data", this.data];
    this.program = lab.start(process.execPath, args);
    await this.program.waitFor(READY);
  }

  /** Sends commands on one connection, and returns the last reply. */
  ask(...lines: string[]): Promise<string> {
    return withConnection(this.port, async (connection) => {
      let reply = "";
      for (const line of lines) reply = await connection.send(...line.split(" "));
      return reply;
    });
  }

  async limits(): Promise<string> {
    const reply = await this.ask("CONFIG GET maxmemory maxmemory-policy");
    return reply.replaceAll(/[*[\]"]|maxmemory(-policy)?" /g, "");
  }
}

async function pair(): Promise<[Node, Node]> {
  const ports = await freeServerPorts(2);
  const first = new Node(ports[0]!);
  return [first, new Node(ports[1]!, first)];
}

test("settings follow the latest change, and a memory limit stays with its host", async () => {
  const [first, second] = await pair();
  const outdated = "--maxmemory 1g --maxmemory-policy allkeys-lfu";
  await first.restart(outdated);
  await first.ask("CONFIG SET maxmemory 2g maxmemory-policy allkeys-lru");
  await second.restart(outdated);
  await second.program!.waitFor(/cluster setting overrides the configuration/);
  expect(await second.limits()).toBe("2000000000 allkeys-lru");

  await first.restart("--maxmemory 3g --maxmemory-policy noeviction");
  expect(await first.limits()).toBe("3000000000 noeviction");
  expect(first.program!.output).not.toContain("allkeys-lru");
  await second.restart(outdated);
  await expect.poll(() => second.limits()).toBe("2000000000 noeviction");

  await first.restart();
  expect(await first.limits()).toBe("0 noeviction");
  expect(await second.limits()).toBe("2000000000 noeviction");
  await second.ask("CONFIG SET maxmemory 4g");
  await expect.poll(() => first.limits()).toBe("4000000000 noeviction");
});

test("a change also wins over a value that was stored while the node was down", async () => {
  const ports = await freeServerPorts(3);
  const first = new Node(ports[0]!);
  const [second, third] = [new Node(ports[1]!, first), new Node(ports[2]!, first)];
  for (const node of [first, second, third]) await node.restart();
  await untilVoters(first.port, 3);
  await third.program!.terminate();
  await first.ask("CONFIG SET maxmemory 2g", "ACL SETUSER default >leaked");
  await third.restart("--maxmemory 3g --requirepass new");
  expect(await first.ask("AUTH leaked")).toMatch(/^-WRONGPASS/);
  expect(await third.ask("AUTH new", "CONFIG GET maxmemory")).toContain("3000000000");
});

test("without a record of the last start, stored values stay, except for eviction", async () => {
  const [node] = await pair();
  await node.restart();
  await node.ask("CONFIG SET maxmemory 2g maxmemory-policy allkeys-lru");
  await node.ask("ACL SETUSER default >stored");
  rmSync(join(node.data, "configured.json"));
  await node.restart("--maxmemory 1g --maxmemory-policy noeviction --requirepass flag");
  expect(await node.ask("AUTH stored", "CONFIG GET maxmemory maxmemory-policy")).toBe(
    '*["maxmemory" "2000000000" "maxmemory-policy" "noeviction"]',
  );
});

test("changed passwords and users hold on all nodes, and old flags do not undo that", async () => {
  const [first, second] = await pair();
  const outdated = "--requirepass old --user app on >old";
  await first.restart(outdated);
  await first.ask("AUTH old", "ACL SETUSER default >leaked -flushall off");
  await first.restart("--requirepass new --user app on >new");
  await first.program!.waitFor(/disabled default user enabled/);
  for (const _ of ["joins", "restarts"]) {
    await second.restart(outdated);
    for (const login of ["default new", "app new"]) {
      expect(await second.ask(`AUTH ${login}`)).toBe("+OK");
    }
  }
  for (const login of ["default old", "default leaked", "app old"]) {
    expect(await second.ask(`AUTH ${login}`)).toMatch(/^-WRONGPASS/);
  }
  expect(await first.ask("AUTH new", "FLUSHALL")).toMatch(/^-NOPERM/);
});

test("a node inherits the flags that it lacks, until they are removed", async () => {
  const [first, second] = await pair();
  await first.restart("--maxmemory 1g --maxmemory-policy allkeys-lru --lfu-decay-time 2");
  await second.restart("--lfu-decay-time 3");
  await expect.poll(() => second.limits(), PATIENT).toBe("0 allkeys-lru");
  expect(await second.ask("CONFIG GET lfu-decay-time")).toContain('"3"');
  expect(await first.ask("CONFIG GET lfu-decay-time")).toContain('"2"');
  await first.restart();
  expect(await first.limits()).toBe("0 noeviction");
  await expect.poll(() => second.limits(), PATIENT).toBe("0 noeviction");
});

test.each([
  { flags: ["allkeys-lru", "noeviction"], policy: "noeviction" },
  { flags: ["noeviction", "allkeys-lru"], policy: "noeviction" },
  { flags: ["volatile-lru", "allkeys-lru"], policy: "volatile-lru" },
])("nodes that start with $flags all use $policy", async ({ flags, policy }) => {
  const nodes = await pair();
  for (const [at, node] of nodes.entries()) await node.restart(`--maxmemory-policy ${flags[at]}`);
  for (const node of nodes) await expect.poll(() => node.limits(), PATIENT).toBe(`0 ${policy}`);
});

test("a new node's noeviction replaces an earlier CONFIG SET, but not a later one", async () => {
  const [first, second] = await pair();
  await first.restart();
  await first.ask("CONFIG SET maxmemory-policy allkeys-lru");
  await first.ask(...Array.from({ length: 40 }, (_, key) => `SET ${key} ${"x".repeat(100_000)}`));
  const flags = "--maxmemory 2mb --maxmemory-policy noeviction";
  await second.restart(flags);
  await expect.poll(() => first.ask("SET k v"), PATIENT).toMatch(/^-OOM /);
  expect(await first.limits()).toBe("0 noeviction");
  expect(await first.ask(`EXISTS ${Array.from({ length: 40 }, (_, key) => key).join(" ")}`)).toBe(
    ":40",
  );
  await second.program!.waitFor(/allkeys-lru.*configuration replaced a value of CONFIG SET/);
  await first.ask("CONFIG SET maxmemory-policy allkeys-lfu");
  await second.restart(flags);
  await expect.poll(() => second.limits(), PATIENT).toBe("2097152 allkeys-lfu");
});

test("removing the eviction policy also stops a node that has a copy of the flag", async () => {
  const [first, second] = await pair();
  for (const node of [first, second]) await node.restart("--maxmemory-policy allkeys-lru");
  await first.restart();
  expect(await first.limits()).toBe("0 noeviction");
  await expect.poll(() => second.limits(), PATIENT).toBe("0 noeviction");
  await first.restart("--maxmemory-policy allkeys-lfu");
  await expect.poll(() => second.limits(), PATIENT).toBe("0 allkeys-lfu");
});

test("the restart that removes the eviction policy evicts nothing", async () => {
  const ports = await freeServerPorts(3);
  const first = new Node(ports[0]!);
  const others = ports.slice(1).map((port) => new Node(port, first));
  const writes = (name: string, count: number): string[] =>
    Array.from({ length: count }, (_, key) => `SET ${name}${key} ${"x".repeat(100_000)}`);
  await first.restart("--maxmemory 4mb --maxmemory-policy allkeys-lru");
  await Promise.all(others.map((node) => node.restart()));
  await untilVoters(first.port, 3);
  await first.ask(...writes("old", 10));
  await first.program!.terminate();
  // The limit of the stopped node applies until its last report has expired.
  const grow = (): Promise<string> => others[0]!.ask(...writes("new", 90), "DBSIZE");
  await expect.poll(async () => Number((await grow()).slice(1)), PATIENT).toBeGreaterThan(89);
  const count = await others[0]!.ask("DBSIZE");
  await first.restart("--maxmemory 4mb");
  await expect.poll(() => others[0]!.limits(), PATIENT).toBe("0 noeviction");
  expect(await first.ask("DBSIZE")).toBe(count);
});

test("an inherited eviction policy ends when its node leaves the cluster", async () => {
  const [first, second] = await pair();
  await first.restart();
  await second.restart("--maxmemory-policy allkeys-lru");
  await expect.poll(() => first.limits(), PATIENT).toBe("0 allkeys-lru");
  await untilVoters(first.port, 2);
  const id = /\w{40}/.exec(await second.ask("CLUSTER MYID"))![0];
  expect(await first.ask(`CLUSTER FORGET ${id}`)).toBe("+OK");
  await expect.poll(() => first.limits(), PATIENT).toBe("0 noeviction");
});

test("a node without a record does not inherit the eviction policy that it once had", async () => {
  const [node] = await pair();
  await node.restart("--maxmemory-policy allkeys-lru");
  rmSync(join(node.data, "configured.json"));
  await node.restart();
  expect(await node.limits()).toBe("0 noeviction");
});

test.each(["a flag", "CONFIG SET"])(
  "a cache size from %s evicts no converted data",
  async (from) => {
    const [node] = await pair();
    const flags = `--maxmemory-policy allkeys-lru${from === "a flag" ? " --maxmemory 4mb" : ""}`;
    await node.restart(`--engine disk ${flags}`);
    if (from === "CONFIG SET") await node.ask("CONFIG SET maxmemory 4mb");
    await node.ask(...Array.from({ length: 80 }, (_, key) => `SET ${key} ${"x".repeat(100_000)}`));
    await node.program!.terminate();
    execFileSync(process.execPath, [kvorumPath, "convert", node.data, "--engine", "memory"]);
    for (const _ of ["first", "second"])
      await expect(node.restart(flags)).rejects.toThrow(/would evict keys. Raise maxmemory/);
    await node.restart("--maxmemory-policy allkeys-lru --maxmemory 20mb");
    expect(await node.ask("DBSIZE")).toBe(":80");
    await node.restart("--maxmemory-policy allkeys-lru --maxmemory 4mb");
    await expect.poll(async () => Number((await node.ask("DBSIZE")).slice(1))).toBeLessThan(45);
  },
);

test("a node without a password cannot join a cluster that relies on requirepass", async () => {
  const [first, second] = await pair();
  await first.restart("--requirepass word");
  await expect(second.restart()).rejects.toThrow(/Start it with --requirepass/);
  await second.restart("--requirepass word");
  expect(await second.ask("DBSIZE")).toMatch(/^-NOAUTH/);
});

test("kvorum node add gives a new node the member's cluster-wide flags", async () => {
  const [first, second] = await pair();
  await first.restart("--notify-keyspace-events KEA --replication-factor 5 --lfu-decay-time 2");
  const add = `node add -p ${first.port} --start -- --port ${second.port} --cluster-secret s`;
  const args = [kvorumPath, ...add.split(" "), "--data", second.data];
  await lab.start(process.execPath, args).waitFor(READY);
  const query = "CONFIG GET notify-keyspace-events replication-factor lfu-decay-time";
  expect(await second.ask(query)).toBe(await first.ask(query));
});

test("the default dialect applies to queries that name none", async () => {
  const [node] = await pair();
  await node.restart("--search-default-dialect 2");
  await node.ask("FT.CREATE i SCHEMA n NUMERIC", "HSET a n 1");
  const query = "FT.SEARCH i @n>=1 NOCONTENT";
  expect(await node.ask(query)).toBe('*[:1 "a"]');
  expect(await node.ask("FT.AGGREGATE i @n>=1 LOAD 1 n")).toContain('"n" "1"');
  expect(await node.ask(`${query} DIALECT 1`)).toMatch(/^-/);
  expect(await node.ask("FT.CONFIG SET DEFAULT_DIALECT 1")).toBe("+OK");
  expect(await node.ask(query)).toMatch(/^-/);
});
