// Tests FAILOVER, CLUSTER FAILOVER and CLUSTER FORGET with a fake node.
import { describe, expect, test } from "vitest";
import { fakeMember, fakeName } from "../testing/fake-node.ts";
import { ServerTester, type TestClient } from "../testing/server-tester.ts";

interface Fixture {
  readonly tester: ServerTester;
  readonly client: TestClient;
  /** Sends a command and resolves with its reply once the admin operation has finished. */
  readonly ask: (line: string) => Promise<string>;
}

async function start(): Promise<Fixture> {
  const tester = await ServerTester.start();
  tester.node.memberList = [fakeMember(1, {}), fakeMember(2, {}), fakeMember(3, {})];
  const client = tester.connect();
  const ask = async (line: string): Promise<string> => {
    client.send(`${line}\r\n`);
    await new Promise((resolve) => {
      setImmediate(resolve);
    });
    tester.settle();
    return client.replies();
  };
  return { tester, client, ask };
}

describe("cluster admin operations", () => {
  test.each([
    { line: "FAILOVER", call: "transferLeadership 0" },
    { line: "FAILOVER TIMEOUT 500", call: "transferLeadership 0" },
    { line: "FAILOVER TO 10.0.0.3 6379", call: "transferLeadership 3" },
    { line: "FAILOVER TO 10.0.0.3 6379 FORCE TIMEOUT 9", call: "transferLeadership 3" },
    { line: "CLUSTER FAILOVER", call: "transferLeadership 1" },
    { line: "CLUSTER FAILOVER TAKEOVER", call: "transferLeadership 1" },
    { line: "CLUSTER FORGET 2", call: "removeNode 2" },
    { line: `CLUSTER FORGET ${fakeName(3)}`, call: "removeNode 3" },
  ])("$line", async ({ line, call }) => {
    const { tester, ask } = await start();
    expect(await ask(line)).toBe("+OK");
    expect(tester.node.calls).toEqual([call]);
    expect(tester.reports.join("\n")).toContain("administrative act");
  });

  test.each([
    { line: "FAILOVER ABORT", reply: "-ERR No failover in progress." },
    { line: "FAILOVER FORCE", reply: "-ERR syntax error" },
    { line: "FAILOVER TO 10.0.0.3", reply: "-ERR syntax error" },
    {
      line: "FAILOVER TO 10.0.0.9 6379",
      reply: "-ERR FAILOVER target HOST and PORT is not a replica.",
    },
    { line: "FAILOVER TIMEOUT x", reply: "-ERR value is not an integer or out of range" },
    { line: "CLUSTER FAILOVER NOW", reply: "-ERR syntax error" },
    { line: "CLUSTER FORGET 9", reply: "-ERR Unknown node 9" },
  ])("rejects $line", async ({ line, reply }) => {
    const { tester, ask } = await start();
    expect(await ask(line)).toBe(reply);
    expect(tester.node.calls).toEqual([]);
  });

  test("returns a rejection by the cluster and records it in the audit log", async () => {
    const { tester, ask } = await start();
    tester.node.adminRejection = "ERR the node is the only voter, so it cannot be removed";
    expect(await ask("CLUSTER FORGET 1")).toBe(`-${tester.node.adminRejection}`);
    expect(tester.reports.join("\n")).toContain("refused");
  });
});

test.each(["REPLICAOF", "SLAVEOF"])("%s accepts only NO ONE", async (name) => {
  const { ask } = await start();
  expect(await ask(`${name} NO ONE`)).toBe("+OK");
  expect(await ask(`${name} no one`)).toBe("+OK");
  expect(await ask(`${name} 127.0.0.1 6379`)).toMatch(/^-ERR .*--join/);
});
