// Tests `db.watch`: embedded and over a socket, with one shard and with several, and while nodes
// fail.
import { execFile } from "node:child_process";
import { getEventListeners } from "node:events";
import { createServer, connect as dial, type Socket } from "node:net";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { promisify } from "node:util";
import { afterAll, beforeAll, describe, expect, expectTypeOf, test } from "vitest";
import {
  connect,
  type Database,
  type EmbeddedDatabase,
  open,
  type Watch,
} from "../../src/index.ts";
import { ProcessCluster } from "../support/process-cluster.ts";
import { ensureShards } from "../support/sharded-mode.ts";
import { Lab, repository } from "../support/lab.ts";
import { repeats } from "../support/scale.ts";

const lab = new Lab();
/** Disables periodic rereads, so that every update results from a server invalidation. */
const PUSH_ONLY = { maxAgeMs: Infinity };
const POLL_OPTIONS = { timeout: 30_000 };

afterAll(() => lab.close());

function urlOf(...ports: readonly number[]): string {
  return `kvorum://${ports.map((port) => `127.0.0.1:${port}`).join(",")}`;
}

async function next<T>(watch: Watch<T>): Promise<T | undefined> {
  return (await watch.next()).value;
}

/** Iterates over the watch in the background and collects all values. */
function collect<T>(watch: Watch<T>): { readonly seen: T[]; readonly ended: Promise<void> } {
  const seen: T[] = [];
  const run = async (): Promise<void> => {
    for await (const value of watch) seen.push(value);
  };
  return { seen, ended: run() };
}

async function counted(owner: Database, section: string, field: string): Promise<number> {
  const info = String(await owner.command("INFO", section));
  return Number(new RegExp(`${field}(\\d+)`).exec(info)?.[1] ?? 0);
}

const SETUPS = [["open()", 1], ...repeats(["connect()", 1], ["open()", 3]), ["connect()", 3]];

describe.each(SETUPS)("%s, %i shards", (kind, shards) => {
  let owner: EmbeddedDatabase;
  let db: Database;
  const tracking = (): Promise<number> => counted(owner, "clients", "tracking_clients:");
  const gets = (): Promise<number> => counted(owner, "commandstats", "cmdstat_get:calls=");

  beforeAll(async () => {
    owner = await open(":memory:", { listen: { port: 0 } });
    if (shards > 1) await ensureShards(owner.port!, shards);
    db = kind === "open()" ? owner : await connect(urlOf(owner.port!));
  });

  afterAll(async () => {
    await db.close();
    await owner.close();
  });

  test("yields the current value, and the value after each kind of change", async () => {
    await using watch = db.watch("a", PUSH_ONLY);
    expectTypeOf(watch).toEqualTypeOf<Watch<string | null>>();
    expect(await next(watch)).toBeNull();
    const steps: readonly (readonly [command: string, value: string | null])[] = [
      ["SET a 1", "1"],
      ["INCR a", "2"],
      ["DEL a", null],
      ["MSET a x b y", "x"],
      ["RENAME b a", "y"],
      ["FLUSHALL", null],
      ["EVAL return(redis.call('set','a','z')) 1 a", "z"],
      ["SWAPDB 0 1", null],
      ["SWAPDB 0 1", "z"],
      ["PEXPIRE a 30", null],
    ];
    for (const [command, value] of steps) {
      const coming = next(watch);
      await owner.command(...command.split(" "));
      expect([command, await coming]).toEqual([command, value]);
    }
  });

  test("does not repeat an unchanged value", async () => {
    await owner.set("same", "1");
    const watch = db.watch("same", PUSH_ONLY);
    const { seen, ended } = collect(watch);
    await expect.poll(() => seen).toEqual(["1"]);
    const before = await gets();
    await owner.set("same", "1", { ttlMs: 60_000 });
    await expect.poll(gets).toBe(before + 1);
    await owner.set("same", "");
    await expect.poll(() => seen).toEqual(["1", ""]);
    await watch.return();
    await ended;
  });

  test("a slow consumer gets the latest value, with no reads in between", async () => {
    await using watch = db.watch("slow", PUSH_ONLY);
    await next(watch);
    const before = await gets();
    for (let count = 0; count < 100; count++) await owner.incr("slow");
    expect(await gets()).toBe(before);
    expect(await next(watch)).toBe("100");
  });

  test("reads several keys consistently, and always yields the final state", async () => {
    await owner.mset({ a: 0, b: 0, c: 0 });
    const watch = db.watch(["a", "b", "c", "a"], PUSH_ONLY);
    type Text = string | null;
    expectTypeOf(watch).toEqualTypeOf<Watch<[Text, Text, Text, Text]>>();
    const { seen, ended } = collect(watch);
    for (let at = 1; at <= 100; at++) await owner.mset({ a: at, b: at, c: at });
    await expect.poll(() => seen.at(-1)).toEqual(["100", "100", "100", "100"]);
    expect(seen.filter((values) => new Set(values).size > 1)).toEqual([]);
    const counts = seen.map(([first]) => Number(first));
    expect(counts).toEqual([...new Set(counts)].toSorted((left, right) => left - right));
    await owner.del("b");
    await expect.poll(() => seen.at(-1)).toEqual(["100", null, "100", "100"]);
    await watch.return();
    await ended;
  });

  test("supports binary keys and values, and the caller may modify its buffers", async () => {
    const key = Buffer.from([0xff, 0]);
    await owner.set(key, Buffer.from([1]));
    await using watch = db.watchBytes([key, "größe"], PUSH_ONLY);
    (await next(watch))![0]!.fill(0xfe);
    await owner.set(key, Buffer.from([0xfe]));
    expect(await next(watch)).toEqual([Buffer.from([0xfe]), null]);
    await owner.set("größe", "1");
    expect(await next(watch)).toEqual([Buffer.from([0xfe]), Buffer.from("1")]);
  });

  test("resolves concurrent calls of next() in order", async () => {
    await using watch = db.watch("turns", PUSH_ONLY);
    const [first, second] = [next(watch), next(watch)];
    expect(await first).toBeNull();
    await owner.set("turns", "1");
    expect(await second).toBe("1");
  });

  test("continues after its connection is killed", async () => {
    await using watch = db.watch("killed", PUSH_ONLY);
    await next(watch);
    for (const value of ["1", "2"]) {
      const coming = next(watch);
      const list = String(await owner.command("CLIENT", "LIST"));
      await owner.command("CLIENT", "KILL", "ID", /^id=(\d+) .* flags=\w*t/m.exec(list)![1]!);
      await owner.set("killed", value);
      expect(await coming).toBe(value);
    }
  });

  test("ends and cleans up on break, abort or error", async () => {
    const controller = new AbortController();
    const { signal } = controller;
    for await (const _ of db.watch("end", { signal })) {
      expect(await tracking()).toBe(1);
      break;
    }
    expect(getEventListeners(signal, "abort")).toEqual([]);
    const waiting = collect(db.watch("end", { signal }));
    await expect.poll(() => waiting.seen).toEqual([null]);
    controller.abort(new Error("enough"));
    await expect(waiting.ended).rejects.toThrow("enough");
    await expect(db.watch("end", { signal }).next()).rejects.toThrow("enough");
    await owner.list("list").push("x");
    const wrong = db.watch("list");
    await expect(wrong.next()).rejects.toMatchObject({ code: "WRONGTYPE" });
    expect(await wrong.next()).toEqual({ done: true, value: undefined });
    await expect.poll(tracking).toBe(0);
  });

  test("rejects an invalid key or maxAgeMs, and accepts an empty key list", async () => {
    expect(() => db.watch(null as never)).toThrow("not null");
    expect(() => db.watch("a", { maxAgeMs: Number.NaN })).toThrow("a number greater than 0");
    await using none = db.watch([]);
    expect(await next(none)).toEqual([]);
  });

  test("10,000 watches share a connection, and those of one key share a read", async () => {
    const keys = Array.from({ length: 5_000 }, (_, at) => `many:${at}`);
    const own = keys.map((key) => db.watch(key, PUSH_ONLY));
    const alike = keys.map(() => db.watch("one", PUSH_ONLY));
    await Promise.all([...own, ...alike].map(next));
    expect(await tracking()).toBe(1);
    const [coming, comingAlike] = [Promise.all(own.map(next)), Promise.all(alike.map(next))];
    const before = await gets();
    await owner.set("one", "1");
    expect(new Set(await comingAlike)).toEqual(new Set(["1"]));
    expect(await gets()).toBe(before + 1);
    await owner.mset(Object.fromEntries(keys.map((key) => [key, key])));
    expect(await coming).toEqual(keys);
    await Promise.all([...own, ...alike].map((watch) => watch.return()));
    await expect.poll(tracking).toBe(0);
  });

  test("close() ends all loops, including one with a read in flight", async () => {
    const waiting = collect(db.watch("closed"));
    await expect.poll(() => waiting.seen).toEqual([null]);
    const reading = db.watch("closed").next();
    await Promise.resolve();
    await db.close();
    await waiting.ended;
    expect((await reading).done).toBe(true);
    await expect(db.watch("closed").next()).rejects.toMatchObject({ code: "CLOSED" });
  });
});

// Most of these times fall between two ticks.
test.each([30, 7_777, 60_000, 3_600_000])(
  "reports an expiration at %i virtual ms",
  async (ttlMs) => {
    await using db = await open(":memory:", { clock: "virtual" });
    await db.set("code", "1234", { ttlMs });
    await Promise.all(
      Array.from({ length: 10_000 }, (_, at) => db.set(`other:${at}`, 1, { ttlMs })),
    );
    await using watch = db.watch("code", PUSH_ONLY);
    expect(await next(watch)).toBe("1234");
    await db.advance(ttlMs);
    expect(await counted(db, "stats", "expired_keys:")).toBe(10_001);
    expect(await next(watch)).toBeNull();
  },
);

test("uses the URL's user and database, and reports a missing permission", async () => {
  await using owner = await open(":memory:", { listen: { port: 0 } });
  const url = (login: string): string => `kvorum://${login}@127.0.0.1:${owner.port}/2`;
  await owner.command("ACL", "SETUSER", "ann", "on", ">p", "~a*", "+@all");
  await using db = await connect(url("ann:p"));
  await db.set("a", "in 2");
  await using watch = db.watch("a", { maxAgeMs: 50 });
  expect(await next(watch)).toBe("in 2");
  await expect(db.watch("b").next()).rejects.toMatchObject({ code: "NOPERM" });
  await owner.command("ACL", "SETUSER", "ann", "resetkeys", "-client|tracking");
  await expect(watch.next()).rejects.toThrow("NOPERM No permissions to access a key");
  await expect(db.watch("a").next()).rejects.toThrow("'client|tracking'");
  await owner.command("ACL", "SETUSER", "bob", "on", "nopass", "+@all");
  await using bob = await connect(url("bob"));
  await expect(bob.get("a")).rejects.toMatchObject({ code: "NOPERM" });
  await expect(bob.watch("a").next()).rejects.toMatchObject({ code: "NOPERM" });
});

test("maxAgeMs covers a lost invalidation, and a lost server is an error", async () => {
  await using owner = await open(":memory:", { listen: { port: 0 } });
  const sockets = new Set<Socket>();
  const proxy = createServer((near) => {
    const far = dial(owner.port!, "127.0.0.1");
    for (const socket of [near, far]) sockets.add(socket.on("error", () => {}));
    near.pipe(far);
    far.on("data", (bytes: Buffer) => {
      const text = bytes.toString("latin1");
      near.write(text.replaceAll("invalidate", "not-wanted"), "latin1");
    });
  });
  await new Promise<void>((resolve) => void proxy.listen(0, "127.0.0.1", resolve));
  const { port } = proxy.address() as { port: number };
  await using db = await connect(urlOf(port), { retryMs: 300 });
  await using deaf = db.watch("late", PUSH_ONLY);
  await using watch = db.watch("late", { maxAgeMs: 200 });
  await Promise.all([next(deaf), next(watch)]);
  const never = next(deaf);
  await owner.set("late", "1");
  expect(await next(watch)).toBe("1");
  expect(await Promise.race([never, pause(10, "nothing")])).toBe("nothing");
  proxy.close();
  for (const socket of sockets) socket.destroy();
  await expect(never).rejects.toMatchObject({ code: "UNREACHABLE" });
});

test.each(["open", "connect"])("%s: a waiting watch keeps the process alive", async (kind) => {
  await using owner = await open(":memory:", { listen: { port: 0 } });
  const program = `
    import { ${kind} } from ${JSON.stringify(join(repository, "dist", "index.js"))};
    const db = await ${kind}("${kind === "open" ? ":memory:" : urlOf(owner.port!)}");
    setTimeout(() => db.set("a", "late"), 300).unref();
    for await (const text of db.watch("a")) if (text !== null) { console.log(text); break; }
    ${kind === "open" ? "" : "await db.close();"}
  `;
  const args = ["--input-type=module", "--eval", program];
  const { stdout } = await promisify(execFile)(process.execPath, args, POLL_OPTIONS);
  expect(stdout).toBe("late\n");
});

test("on a sharded cluster, survives a dead leader and a frozen node", async () => {
  const cluster = await ProcessCluster.start(lab);
  const leader = await cluster.leader();
  await ensureShards(cluster.nodes[leader]!.port, 3);
  const places = [0, 1, 2].map((at) => (leader + at) % 3);
  const ports = places.map((at) => cluster.nodes[at]!.port);
  await using watching = await connect(urlOf(...ports), { retryMs: 30_000 });
  await using writing = await connect(urlOf(ports[2]!), { retryMs: 30_000 });
  const write = (at: string): Promise<unknown> =>
    writing.once(`write number ${at} of the test`, "MSET", "a", at, "b", at, "c", at);
  const { seen } = collect(watching.watch(["a", "b", "c"], PUSH_ONLY));
  await write("1");
  await expect.poll(() => seen.at(-1), POLL_OPTIONS).toEqual(["1", "1", "1"]);
  await cluster.kill(leader);
  await write("2");
  await expect.poll(() => seen.at(-1), POLL_OPTIONS).toEqual(["2", "2", "2"]);

  await cluster.restart(leader);
  await cluster.untilCaughtUp(leader);
  const list = (at: number): Promise<string> => cluster.send(at, "INFO", "clients");
  const infos = await Promise.all(places.map(list));
  const asked = infos.findIndex((info) => info.includes("tracking_clients:1"));
  const standing = cluster.nodes[places[asked]!]!.program;
  await using other = await connect(urlOf(ports[(asked + 1) % 3]!), { retryMs: 30_000 });
  standing.signal("SIGSTOP");
  try {
    await other.once("the last write of the test", "MSET", "a", "3", "b", "3", "c", "3");
    await expect.poll(() => seen.at(-1), POLL_OPTIONS).toEqual(["3", "3", "3"]);
  } finally {
    standing.signal("SIGCONT");
  }
  expect(seen.filter((values) => new Set(values).size > 1)).toEqual([]);
});
