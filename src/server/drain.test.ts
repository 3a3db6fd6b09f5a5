// Tests how a server drains its clients before shutdown.
import { beforeEach, describe, expect, test, vi } from "vitest";
import { ShardKeyspace } from "../storage/shard-keyspace.ts";
import { NODE_STOPPING } from "../resp/error-replies.ts";
import { drain } from "./drain.ts";
import { ServerTester, type TestClient } from "./testing/server-tester.ts";

let tester: ServerTester;
let client: TestClient;

beforeEach(async () => {
  tester = await ServerTester.start();
  client = tester.connect();
});

describe("drain", () => {
  test("waits for commands in progress and accepts no new ones", async () => {
    client.command("SET", "foo", "1");
    let drained = false;
    const draining = drain(tester.server, 1_000).then(() => (drained = true));
    await Promise.resolve();
    client.command("SET", "foo", "2");
    expect(tester.backend.open.length).toBe(1);
    tester.backend.open[0]!.fail("ERR told");
    await tester.world.settle(draining);
    expect(drained).toBe(true);
    tester.settle();
    expect(client.replies()).toBe("-ERR told");
  });

  test("replies to the Kvorum library until it disconnects or goes idle", async () => {
    client.command("CLIENT", "SETINFO", "LIB-NAME", "kvorum");
    const silent = tester.connect();
    silent.command("CLIENT", "SETINFO", "LIB-NAME", "kvorum");
    tester.settle();
    client.replies();
    await tester.world.advance(500);
    const startedMs = tester.world.nowMs;
    let drained = false;
    const draining = drain(tester.server, 1_000).then(() => (drained = true));
    for (let round = 0; round < 3; round++) {
      await tester.world.advance(80);
      client.command("GET", "foo");
      tester.settle();
      expect(client.replies()).toBe(`-${NODE_STOPPING}`);
      expect(drained).toBe(false);
    }
    client.command("QUIT");
    await tester.world.settle(draining);
    expect(tester.world.nowMs - startedMs).toBeLessThan(300);
  });

  test("does not take a stall of the server for an idle library", async () => {
    client.command("CLIENT", "SETINFO", "LIB-NAME", "kvorum");
    let drained = false;
    const draining = drain(tester.server, 1_000).then(() => (drained = true));
    await tester.world.advance(5);
    const { clock } = tester.server;
    const monotonicMs = clock.monotonicMs.bind(clock);
    vi.spyOn(clock, "monotonicMs").mockImplementation(() => monotonicMs() + 300);
    await tester.world.advance(20);
    expect(drained).toBe(false);
    expect(client.call("SET", "foo", "1")).toBe(`-${NODE_STOPPING}`);
    await tester.world.settle(draining);
  });

  test("waits for the next command of a library that has waited long for a reply", async () => {
    client.command("CLIENT", "SETINFO", "LIB-NAME", "kvorum");
    client.command("SET", "foo", "1");
    let drained = false;
    const draining = drain(tester.server, 2_000).then(() => (drained = true));
    await tester.world.advance(700);
    tester.backend.open[0]!.fail("ERR told");
    tester.settle();
    await tester.world.advance(200);
    expect(drained).toBe(false);
    client.replies();
    expect(client.call("SET", "foo", "2")).toBe(`-${NODE_STOPPING}`);
    await tester.world.settle(draining);
  });

  test("disconnects a blocked Redis client, and tells the Kvorum library to retry", async () => {
    tester.backend.keyspace = new ShardKeyspace({ seed0: 1, seed1: 2 });
    const library = tester.connect();
    library.command("CLIENT", "SETINFO", "LIB-NAME", "kvorum");
    for (const each of [client, library]) each.command("BRPOP", "jobs", "0");
    tester.settle();
    library.replies();
    await tester.world.settle(drain(tester.server, 1_000));
    tester.settle();
    expect(client.replies()).toBe("");
    expect([...tester.server.sessions.values()]).toHaveLength(1);
    expect(library.replies()).toMatch(/^-UNBLOCKED the node is shutting down/);
  });

  test("stops waiting at the time limit", async () => {
    client.command("SET", "foo", "1");
    const startedMs = tester.world.nowMs;
    await tester.world.settle(drain(tester.server, 1_000));
    expect(tester.world.nowMs - startedMs).toBeLessThan(1_100);
  });
});
