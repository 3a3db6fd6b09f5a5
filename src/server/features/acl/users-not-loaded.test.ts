// Tests a node that has not replayed its log yet. It has no users, so no client may make a lasting
// change.
import { expect, test } from "vitest";
import type { Connection } from "../../../platform/network.ts";
import { USERS_NOT_LOADED } from "../../core/system-data.ts";
import { restartWithUsers } from "../../testing/restart-with-users.ts";
import type { TestClient } from "../../testing/server-tester.ts";

const PASSWORD = "secret";

const BOSS = "boss on >pw ~* &* +@all";

test.each([
  "ACL SETUSER guest on >g ~* +@all",
  "ACL DELUSER boss",
  "ACL LIST",
  "CONFIG SET requirepass x",
  "CONFIG GET *",
  "FAILOVER",
  "CLUSTER FORGET 1",
  "SHUTDOWN",
  "GET k",
])("%s is rejected, and does not run later", async (line) => {
  const { tester, replayLog } = await restartWithUsers([BOSS, "default off"]);
  const client = tester.connect();
  expect(client.ask(line)).toBe(`-${USERS_NOT_LOADED}`);
  replayLog();
  expect([tester.backend.open, tester.node.calls]).toEqual([[], []]);
  expect(client.ask(line)).toBe("-NOAUTH Authentication required.");
  expect(client.ask("AUTH boss pw")).toBe("+OK");
});

test("a transaction that starts too early is aborted as a whole", async () => {
  const { tester, replayLog } = await restartWithUsers([]);
  const client = tester.connect();
  expect(client.ask("MULTI")).toBe("+OK");
  expect(client.ask("put a")).toMatch(/^-LOADING/);
  replayLog();
  expect(client.ask("put b")).toBe("+QUEUED");
  expect(client.ask("EXEC")).toMatch(/^-EXECABORT/);
  expect(tester.backend.open).toEqual([]);
});

test("INFO reports on the node, but not on clients or data", async () => {
  const { tester, replayLog } = await restartWithUsers([]);
  const client = tester.connect();
  const sections = (): string[] => client.ask("INFO").match(/# \w+/g) ?? [];
  expect(sections()).toEqual([
    "# Server",
    "# Persistence",
    "# Replication",
    "# Cluster",
    "# Kvorum",
  ]);
  replayLog();
  expect(sections()).toContain("# Clients");
});

test("a node without a password keeps its existing clients", async () => {
  const { tester, replayLog } = await restartWithUsers([]);
  const client = tester.connect();
  client.ask("HELLO 3");
  client.ask("CLIENT SETNAME early");
  replayLog();
  expect(client.ask("CLIENT GETNAME")).toBe("$5 early");
  expect(client.ask("see k")).toBe("$1 k");
});

function logIn(client: TestClient, line: string): string {
  expect(client.ask("PING")).toContain("NOAUTH");
  return client.ask(line);
}

test("authentication with the node's password stays valid if no ACL overrides it", async () => {
  const { tester, replayLog } = await restartWithUsers([BOSS], PASSWORD, PASSWORD);
  const client = tester.connect();
  expect(logIn(client, `AUTH ${PASSWORD}`)).toBe("+OK");
  expect(client.ask("see k")).toContain("LOADING");
  replayLog();
  expect(client.ask("see k")).toBe("$1 k");
});

test.each(["default resetpass >other", "default off"])(
  "authentication with the node's password ends if the stored rules are %s",
  async (rules) => {
    const { tester, replayLog } = await restartWithUsers([BOSS, rules], PASSWORD, PASSWORD);
    const client = tester.connect();
    expect(logIn(client, `AUTH ${PASSWORD}`)).toBe("+OK");
    replayLog();
    expect(client.closed).toBe(true);
  },
);

test("a client certificate authenticates its user once the log is replayed", async () => {
  const { tester, replayLog } = await restartWithUsers(
    ["ann on ~* +see +acl|whoami"],
    PASSWORD,
    PASSWORD,
  );
  const client = tester.connect();
  const connection: { provedName?: string } & Connection = client.connection;
  connection.provedName = "ann";
  expect(client.ask("see k")).toContain("LOADING");
  replayLog();
  expect(client.ask("ACL WHOAMI")).toBe("$3 ann");
});
