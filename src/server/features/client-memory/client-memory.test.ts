// Tests `maxmemory-clients`: the largest clients are evicted first, and NO-EVICT clients never.
import { describe, expect, test } from "vitest";
import { ShardKeyspace } from "../../../storage/shard-keyspace.ts";
import { ServerTester, type TestClient } from "../../testing/server-tester.ts";

const KIB = 1024;

/** Connects a client that leaves `kib` KiB of replies unread. */
function unread(tester: ServerTester, kib: number): TestClient {
  const client = tester.connect();
  client.connection.readsReplies = false;
  const text = "x".repeat(KIB - 7);
  for (let reply = 0; reply < kib; reply++) client.command("ECHO", text);
  return client;
}

/** Connects a client that has sent `kib` KiB of an incomplete command. */
function unfinished(tester: ServerTester, kib: number): TestClient {
  const client = tester.connect();
  client.send(`*2\r\n$4\r\nECHO\r\n$${10 * kib * KIB}\r\n${"x".repeat(kib * KIB)}`);
  return client;
}

/** Connects a client that has queued `kib` KiB in a transaction. */
function queued(tester: ServerTester, kib: number): TestClient {
  const client = tester.connect();
  client.ask("MULTI");
  for (let command = 0; command < kib; command++) client.command("SET", "k", "x".repeat(KIB));
  return client;
}

test.each(["maxmemory-clients 1mb", `client-output-buffer-limit "normal 1mb 0 0"`])(
  "with %s, a reply that a TLS connection has only queued counts at once",
  async (setting) => {
    const tester = await ServerTester.start();
    expect(await tester.replyOf(tester.connect(), `CONFIG SET ${setting}`)).toBe("+OK");
    const client = tester.connect();
    const { connection } = client;
    connection.readsReplies = false;
    connection.writeNow = (bytes, length) => {
      connection.write(bytes.subarray(0, length));
      return length;
    };
    client.command("ECHO", "x".repeat(600 * KIB));
    expect(client.closed).toBe(false);
    client.command("ECHO", "x".repeat(600 * KIB));
    expect(client.closed).toBe(true);
  },
);

describe("maxmemory-clients", () => {
  test.each([
    { name: "no limit", limit: "0", closed: [] },
    { name: "a limit above the usage", limit: "10mb", closed: [] },
    { name: "a limit slightly below the usage", limit: "600kb", closed: [2] },
    { name: "a limit far below the usage", limit: "300kb", closed: [1, 2] },
    { name: "a limit of one byte", limit: "1", closed: [0, 1, 2, 3] },
    { name: "a percentage without a maxmemory limit", limit: "5%", closed: [] },
    { name: "a percentage of the maxmemory limit", limit: "60%", closed: [2] },
  ])("evicts the largest clients: $name", async ({ name, limit, closed }) => {
    const tester = await ServerTester.start();
    if (name.endsWith("limit") && limit === "60%") tester.node.settings.maxMemoryBytes = 1000 * KIB;
    const clients = [
      unread(tester, 100),
      unfinished(tester, 200),
      unread(tester, 300),
      queued(tester, 50),
      tester.connect(),
    ];
    const admin = tester.connect();
    expect(admin.ask(`CONFIG SET maxmemory-clients ${limit}`)).toBe("+OK");
    tester.advance(1000);
    expect([...clients.keys()].filter((place) => clients[place]!.closed)).toEqual(closed);
    expect(admin.ask("INFO stats")).toContain(`evicted_clients:${closed.length} `);
  });

  test("watched keys count toward the limit", async () => {
    const tester = await ServerTester.start();
    const client = tester.connect();
    tester.backend.keyspace = new ShardKeyspace({ seed0: 1, seed1: 2 });
    for (let at = 0; at < 200; at++) {
      expect(await tester.replyOf(client, `WATCH ${at}${"k".repeat(KIB)}`)).toBe("+OK");
    }
    tester.connect().ask("CONFIG SET maxmemory-clients 100kb");
    expect(client.closed).toBe(true);
  });

  test("subscribed channels count toward the limit", async () => {
    const tester = await ServerTester.start();
    tester.connect().ask("CONFIG SET maxmemory-clients 100kb");
    const client = tester.connect();
    for (let at = 0; at < 10_000 && !client.closed; at++) {
      client.ask(`${at % 2 === 0 ? "SUBSCRIBE" : "PSUBSCRIBE"} channel-${at}`);
    }
    expect(client.closed).toBe(true);
  });

  test("NO-EVICT protects a client of any size", async () => {
    const tester = await ServerTester.start();
    const big = tester.connect();
    expect(big.ask("CLIENT NO-EVICT ON")).toBe("+OK");
    big.connection.readsReplies = false;
    for (let reply = 0; reply < 500; reply++) big.command("ECHO", "x".repeat(KIB));
    const small = unread(tester, 10);
    tester.connect().ask("CONFIG SET maxmemory-clients 100kb");
    expect([big.closed, small.closed]).toEqual([false, true]);
  });

  test("growing buffers are checked immediately, not only once a second", async () => {
    const tester = await ServerTester.start();
    tester.connect().ask("CONFIG SET maxmemory-clients 1mb");
    const client = tester.connect();
    client.send(`*2\r\n$4\r\nECHO\r\n$${10 * KIB * KIB}\r\n`);
    for (let piece = 0; piece < 30 && !client.closed; piece++) client.send("x".repeat(100 * KIB));
    expect(client.closed).toBe(true);
    expect(tester.reports.some((line) => line.includes("client memory limit"))).toBe(true);
  });

  test("INFO reports the size of client buffers", async () => {
    const tester = await ServerTester.start();
    const admin = tester.connect();
    expect(admin.ask("INFO memory")).toContain("mem_clients_normal:0 ");
    unfinished(tester, 200);
    const bytes = Number(/mem_clients_normal:(\d+)/.exec(admin.ask("INFO memory"))?.[1]);
    expect(bytes).toBeGreaterThan(200 * KIB);
  });
});

describe("CLIENT NO-TOUCH", () => {
  test("applies only to the commands of its own client", async () => {
    const tester = await ServerTester.start();
    const [first, second] = [tester.connect(), tester.connect()];
    first.ask("CLIENT NO-TOUCH ON");
    expect(tester.backend.muted).toBe(true);
    second.ask("PING");
    expect(tester.backend.muted).toBe(false);
    first.ask("PING");
    expect(tester.backend.muted).toBe(true);
    first.ask("CLIENT NO-TOUCH OFF");
    expect(tester.backend.muted).toBe(false);
  });
});

test("a short transaction retains little more memory than is counted for it", async () => {
  const tester = await ServerTester.start();
  const client = tester.connect();
  client.ask("MULTI");
  client.ask("SET k v");
  const [session] = tester.server.sessions.values();
  const { bytes, length } = session!.state.transaction!.operations;
  expect(bytes.buffer.byteLength - length).toBeLessThan(KIB);
});
