// Tests who sees a standalone server with `cluster-enabled no`, and the notice without it.
import { expect, test } from "vitest";
import { StartupPort } from "../startup-port.ts";
import { fakeMember } from "../testing/fake-node.ts";
import { restartWithUsers } from "../testing/restart-with-users.ts";
import { ServerTester } from "../testing/server-tester.ts";
import { CLUSTER_DISABLED } from "./standalone.ts";

const DISABLED = `-${CLUSTER_DISABLED}`;

/** Starts a standalone follower that also has the settings for cluster clients. */
async function startFollower(): Promise<ServerTester> {
  const tester = await ServerTester.start();
  const { node } = tester;
  node.identity = { ...node.identity, isStandalone: true, announcesCluster: true };
  node.settings.redirect = "always";
  node.roleNow = "follower";
  node.memberList = [fakeMember(1, { isLeader: false }), fakeMember(2, { isLeader: true })];
  node.shardList = [{ ...node.shardList[0]!, leader: 2, nodes: [1, 2] }];
  tester.backend.leads = false;
  return tester;
}

test("the main port reports a standalone server, and forwards instead of redirecting", async () => {
  const tester = await startFollower();
  const client = tester.connect();
  expect(client.ask("CLUSTER SLOTS")).toBe(DISABLED);
  expect(client.ask("HELLO")).toContain("standalone");
  expect(client.ask("INFO server cluster")).toMatch(/redis_mode:standalone.*cluster_enabled:0/);
  expect(client.ask("CONFIG GET cluster-enabled")).toMatch(/ no$/);
  expect(client.ask("SET foo 1")).toBe("");
  expect(tester.backend.open).toHaveLength(1);
});

test("the cluster port is not affected", async () => {
  const tester = await startFollower();
  await tester.server.stopListening();
  await tester.server.listen("127.0.0.1", 6379, true);
  const client = tester.connect();
  expect(client.ask("CLUSTER INFO")).toContain("cluster_state:ok");
  expect(client.ask("INFO server cluster")).toMatch(/redis_mode:cluster.*cluster_enabled:1/);
  expect(client.ask("SET foo 1")).toMatch(/^-MOVED /);
});

test.each(["CLIENT SETINFO LIB-NAME kvorum", "HELLO 2 SETNAME lib-name=kvorum"])(
  "the library still routes by slot after %s",
  async (line) => {
    const client = (await startFollower()).connect();
    client.ask(line);
    expect(client.ask("CLUSTER SLOTS")).toContain("10.0.0.2");
    expect(client.ask("SET foo 1")).toMatch(/^-MOVED /);
  },
);

test("the CLI gets the topology, until the connection is reset", async () => {
  const client = (await startFollower()).connect();
  client.ask("INFO report");
  expect(client.ask("CLUSTER SHARDS")).toContain("10.0.0.2");
  client.ask("RESET");
  expect(client.ask("CLUSTER SHARDS")).toBe(DISABLED);
});

test("a probe gets the same reply in every phase of a start", async () => {
  const { tester, replayLog } = await restartWithUsers(["app on >pw ~* &* +@all"]);
  tester.node.identity = { ...tester.node.identity, isStandalone: true };
  const progress = { startedAtMs: 0, totalBytes: 1, loadedBytes: 0 };
  const port = new StartupPort(tester.network, () => progress, Date.now);
  port.isStandalone = true;
  await tester.server.stopListening();
  await port.listen("127.0.0.1", 6379);
  const client = tester.connect();
  for (const advance of [() => {}, () => port.handOver(tester.server), replayLog]) {
    advance();
    for (const name of ["INFO", "SLOTS", "SHARDS", "NODES"]) {
      expect(client.ask(`CLUSTER ${name}`)).toBe(DISABLED);
    }
  }
});

test.each(["INFO", "SLOTS", "SHARDS"])(
  "by default, the first CLUSTER %s of another client than Kvorum's is logged",
  async (name) => {
    const tester = await ServerTester.start();
    const notices = (): string[] => tester.reports.filter((line) => line.includes("cluster mode"));
    const probeAfter = (line: string): void => {
      const client = tester.connect();
      client.ask(line);
      expect(client.ask(`CLUSTER ${name}`)).not.toMatch(/^-/);
    };
    probeAfter("CLIENT SETINFO LIB-NAME kvorum");
    probeAfter("INFO report");
    expect(notices()).toEqual([]);
    probeAfter("CLIENT SETINFO LIB-NAME rueidis");
    probeAfter("PING");
    expect(notices()).toEqual([expect.stringMatching(/rueidis.*--cluster-enabled no/)]);
  },
);
