// Tests that a connection never continues with less state than its client has set.
import { describe, expect, test } from "vitest";
import { limits } from "../../base/limits/limits.ts";
import { serverCommands } from "../server.ts";
import { StartupPort } from "../startup-port.ts";
import { restartWithUsers } from "../testing/restart-with-users.ts";
import { ServerTester, type TestClient } from "../testing/server-tester.ts";
import { SETUP_COMMANDS } from "./setup-commands.ts";
import { USERS_NOT_LOADED } from "./system-data.ts";

const USER = "app on >pw ~* &* +@all";
const CHANNELS = Array.from({ length: 40 }, (_, at) => `channel${at}`);

/** A setup command, a command that shows its effect, and a part of that command's reply. */
const SETUPS: readonly (readonly [string, string, string])[] = [
  ["SELECT 3", "CLIENT INFO", " db=3 "],
  ["HELLO 3", "CLIENT INFO", " resp=3 "],
  ["HELLO 2 AUTH app pw", "ACL WHOAMI", "app"],
  ["AUTH app pw", "ACL WHOAMI", "app"],
  ["CLIENT SETNAME early", "CLIENT GETNAME", "early"],
  ["client setinfo lib-name mine", "CLIENT INFO", "lib-name=mine"],
  ["CLIENT CAPA redirect", "CLIENT LIST CAPA r", "id="],
  ["CLIENT TRACKING ON", "CLIENT GETREDIR", ":0"],
  ["CLIENT NO-EVICT ON", "CLIENT INFO", "flags=e"],
  ["CLIENT NO-TOUCH ON", "CLIENT INFO", "flags=T"],
  ["KV.CONSISTENCY quorum", "KV.CONSISTENCY", "quorum"],
  ["SUBSCRIBE news", "PING", "pong"],
  ["PSUBSCRIBE n*", "PING", "pong"],
  ["SSUBSCRIBE news", "PING", "pong"],
  [`SUBSCRIBE ${CHANNELS.join(" ")}`, "UNSUBSCRIBE channel0", ":39"],
  ["MONITOR", "CLIENT INFO", "flags=O"],
  ["MULTI", "put a", "+QUEUED"],
];

/** Returns a restarted server whose port is open, with the two remaining steps of its start. */
async function starting() {
  const { tester, replayLog } = await restartWithUsers([USER]);
  const progress = { startedAtMs: 0, totalBytes: 1, loadedBytes: 0 };
  const port = new StartupPort(tester.network, () => progress, Date.now);
  await tester.server.stopListening();
  await port.listen("127.0.0.1", 6379);
  const handOver = (): void => {
    port.handOver(tester.server);
    tester.settle();
  };
  return { tester, handOver, replayLog };
}

test("the list has every connection command, except those that set no state", () => {
  const names = new Set(serverCommands.map(({ name }) => name));
  expect([...SETUP_COMMANDS].filter((name) => !names.has(name))).toEqual([]);
  const others = serverCommands
    .filter(({ group, name }) => group === "connection" && !SETUP_COMMANDS.has(name))
    .map(({ name }) => name.replace("client|", ""));
  expect(others.toSorted().join(" ")).toBe(
    "client echo getname getredir help id info kill kv.unblock list pause ping quit trackinginfo " +
      "unblock unpause",
  );
});

describe("a starting node", () => {
  describe.each(["before", "after"])("%s its server exists", (phase) => {
    test.each(SETUPS)("keeps the effect of %s", async (setup, probe, effect) => {
      const { tester, handOver, replayLog } = await starting();
      if (phase === "after") handOver();
      const client = tester.connect();
      expect(client.ask("see k")).toMatch(/^-LOADING /);
      client.command(...setup.split(" "));
      if (phase === "before") handOver();
      replayLog();
      expect(client.replies()).toMatch(/^[+*%]/);
      expect(client.ask(probe)).toContain(effect);
    });
  });

  test("runs no part of a transaction that arrives across its start", async () => {
    const { tester, handOver, replayLog } = await starting();
    const client = tester.connect();
    client.send("MULTI\r\nput a\r\n");
    handOver();
    replayLog();
    client.send("put b\r\nEXEC\r\n");
    expect(client.replies()).toMatch(/^\+OK -LOADING .* \+QUEUED -EXECABORT /);
    expect(tester.backend.open).toEqual([]);
  });

  test("closes a waiting connection without a reply if the users do not load", async () => {
    const { tester } = await restartWithUsers([USER]);
    const [subscriber, user] = [tester.connect(), tester.connect()];
    subscriber.send("SUBSCRIBE news\r\n");
    user.send("AUTH app pw\r\nSELECT 3\r\n");
    tester.advance(limits.setupWaitMsMax - 1);
    expect([subscriber.closed, user.closed]).toEqual([false, false]);
    tester.advance(1);
    expect([subscriber.replies(), user.replies()]).toEqual(["", `-${USERS_NOT_LOADED}`]);
    expect([subscriber.closed, user.closed]).toEqual([true, true]);
  });

  test("closes the connection after a password that it cannot check yet", async () => {
    const { tester, replayLog } = await restartWithUsers(["default resetpass >b"], "a", "a");
    const client = tester.connect();
    client.send("AUTH b\r\n");
    replayLog();
    tester.advance(5_000);
    expect([client.replies(), client.closed]).toEqual([`-${USERS_NOT_LOADED}`, true]);
  });

  test.each([SETUPS[0]!, SETUPS[1]!])("delays %s of a certificate's user", async (...row) => {
    const { tester, replayLog } = await restartWithUsers([USER], "secret", "secret");
    const client = tester.connect();
    Object.assign(client.connection, { provedName: "app" });
    expect(client.ask(row[0])).toBe("");
    replayLog();
    expect(client.ask(row[1])).toContain(row[2]);
  });

  test("drops the waiting commands of a client that has given up", async () => {
    const client = (await starting()).tester.connect();
    client.send("SELECT 3\r\n");
    client.finish();
    expect(client.closed).toBe(true);
  });

  test("answers the library immediately, so that it tries another node", async () => {
    const { tester, handOver } = await starting();
    const first = tester.connect();
    expect(first.ask("CLIENT SETINFO LIB-NAME kvorum")).toMatch(/^-LOADING /);
    expect(first.closed).toBe(true);
    handOver();
    const second = tester.connect();
    expect(second.ask("CLIENT SETINFO LIB-NAME kvorum")).toBe("+OK");
    for (const line of ["SUBSCRIBE news", "KV.CONSISTENCY stale"])
      expect(second.ask(line)).toBe(`-${USERS_NOT_LOADED}`);
  });
});

test("a starting node aborts an atomic transaction, and runs no part of it", async () => {
  const { tester, replayLog } = await restartWithUsers([]);
  const client = tester.connect();
  client.send("MULTI ATOMIC\r\nput a\r\nEXEC\r\n");
  replayLog();
  expect(client.replies()).toMatch(/^\+OK -LOADING .* -EXECABORT /);
  expect(tester.backend.open).toEqual([]);
});

describe("after a WATCH without a quorum", () => {
  async function afterFailedWatch(): Promise<[ServerTester, TestClient]> {
    const { tester, replayLog } = await restartWithUsers([]);
    replayLog();
    const client = tester.connect();
    tester.backend.leads = false;
    client.send("WATCH a b\r\n");
    tester.backend.open.shift()!.fail("CLUSTERDOWN no leader");
    tester.settle();
    expect(client.replies()).toBe("-CLUSTERDOWN no leader");
    return [tester, client];
  }
  const TRANSACTION = "MULTI\r\nput a\r\nEXEC";

  test("the next transaction is aborted, and only that one", async () => {
    const [tester, client] = await afterFailedWatch();
    expect(client.ask(TRANSACTION)).toContain("-EXECABORT");
    expect(tester.backend.open).toHaveLength(0);
    client.ask(TRANSACTION);
    expect(tester.backend.open).toHaveLength(1);
  });

  test.each([
    ["WATCH a", 0],
    ["WATCH b a", 1],
    ["UNWATCH", 1],
  ])("%s lets %d transactions run", async (line, count) => {
    const [tester, client] = await afterFailedWatch();
    expect(await tester.replyOf(client, line)).toBe("+OK");
    client.ask(TRANSACTION);
    expect(tester.backend.open).toHaveLength(count);
  });
});

describe("a transaction with a SELECT", () => {
  const PIPELINE = "MULTI\r\nSELECT 3\r\nput a\r\nEXEC\r\nput b\r\n";

  test("closes its connection if it gets no quorum", async () => {
    const tester = await ServerTester.start();
    const client = tester.connect();
    client.send(PIPELINE);
    tester.backend.open.shift()!.fail("CLUSTERDOWN no leader");
    tester.settle();
    expect(client.replies()).toBe("+OK +QUEUED +QUEUED -CLUSTERDOWN no leader");
    expect([client.closed, tester.backend.open]).toEqual([true, []]);
  });

  test("closes its connection if a starting node aborts it", async () => {
    const client = (await restartWithUsers([])).tester.connect();
    client.send(PIPELINE);
    expect(client.replies()).toMatch(/-EXECABORT [^-]*$/);
    expect(client.closed).toBe(true);
  });

  test("closes its connection if a full disk aborts it", async () => {
    const tester = await ServerTester.start();
    tester.backend.writeRejection = () => "MISCONF the disk is full";
    const client = tester.connect();
    client.send(PIPELINE);
    expect(client.replies()).toMatch(/-EXECABORT [^-]*$/);
    expect(client.closed).toBe(true);
  });

  test("keeps its connection if it has an invalid command, as in Redis", async () => {
    const client = (await ServerTester.start()).connect();
    expect(client.ask("MULTI\r\nSELECT 3\r\nNOTHING\r\nEXEC")).toContain("-EXECABORT");
    expect(client.ask("CLIENT INFO")).toContain(" db=0 ");
  });
});

test("a removed node closes the connection whose subscription it rejects", async () => {
  const tester = await ServerTester.start();
  tester.server.setRemoval("CLUSTERDOWN removed");
  const client = tester.connect();
  expect([client.ask("SUBSCRIBE news"), client.closed]).toEqual(["-CLUSTERDOWN removed", true]);
});

test("a connection that a shutdown rejects stays rejected when its user changes", async () => {
  const { tester, replayLog } = await restartWithUsers([]);
  const client = tester.connect();
  client.ask("CLIENT SETINFO LIB-NAME kvorum");
  for (const session of tester.server.sessions.values())
    tester.server.users.rejectForShutdown(session);
  expect(client.ask("MULTI")).toMatch(/^-CLUSTERDOWN this node stops/);
  replayLog();
  expect(client.ask("put a")).toMatch(/^-CLUSTERDOWN this node stops/);
});
