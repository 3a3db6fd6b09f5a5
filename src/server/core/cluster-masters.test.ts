// Tests which masters and ports a node presents if its operator has chosen no cluster port.
import { beforeEach, expect, test, vi } from "vitest";
import { fakeMember } from "../testing/fake-node.ts";
import { ServerTester } from "../testing/server-tester.ts";
import { masterScopeOf, mastersFor } from "./cluster-masters.ts";

let tester: ServerTester;

beforeEach(async () => {
  tester = await ServerTester.start();
  tester.node.identity = { ...tester.node.identity, isClusterPortOptional: true };
  vi.spyOn(tester.server.level, "supports").mockReturnValue(true);
});

/** Gives each node one shard and one of the announced ports. */
function lead(...ports: number[]): void {
  const [{ node }, size] = [tester, 16_384 / ports.length];
  node.memberList = ports.map((announcedPort, at) => fakeMember(at + 1, { announcedPort }));
  const [first] = node.shardList;
  node.shardList = Array.from(node.memberList, ({ id }) => ({
    ...first!,
    number: id,
    leader: id,
    slots: [[(id - 1) * size, id * size - 1]],
  }));
}

function masterPorts(hasRequestedReport = false): number[] {
  tester.connect();
  const session = [...tester.server.sessions.values()].at(-1)!;
  session.state.hasRequestedReport = hasRequestedReport;
  return mastersFor(session).masters.map(({ member }) => member.announcedPort);
}

test("only the cluster clients of several nodes get the cluster ports", () => {
  lead(11_379);
  expect(masterPorts()).toEqual([6379]);
  lead(11_379, 11_379);
  expect(masterPorts()).toEqual([11_379, 11_379]);
  expect(masterPorts(true)).toEqual([6379, 6379]);
});

test("if a master has no cluster port, a client sees one master and the whole database", () => {
  lead(11_379, 6379);
  expect(masterPorts()).toEqual([6379]);
  expect(masterPorts(true)).toEqual([6379, 6379]);
  expect(tester.connect().call("CLUSTER", "NODES")).toMatch(/myself,master .* 0-8191 8192-16383/);
  expect([...tester.server.sessions.values()].at(-1)!.shardScope).toBeNull();
});

test("PUBSUB counts the subscribers of all nodes at the one master that a client sees", () => {
  lead(11_379, 6379);
  tester.connect().call("CLUSTER", "INFO");
  const master = masterScopeOf([...tester.server.sessions.values()].at(-1)!, true)!;
  expect([master.member, ...master.replicas].map(({ id }) => id)).toEqual([1, 2]);
});
