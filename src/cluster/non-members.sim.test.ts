// Tests how a node treats peers that are not members. If client passwords are required but there is
// no cluster secret, peers cannot be authenticated, so the cluster ignores non-members and rejects
// joins.
import { expect, test } from "vitest";
import { nodeAuthenticator } from "../platform/system/node-authenticator.ts";
import { MessageType } from "../raft/types.ts";
import { AdminOutcome, type AdminReply } from "../transport/generated/messages.ts";
import type { PeerHandler } from "../transport/peer-handler.ts";
import { PeerTransport } from "../transport/peer-transport.ts";
import { internalsOf } from "../replica/testing/internals.ts";
import { raftMessageOf } from "../transport/testing/harness.ts";
import { SimCluster } from "./testing/sim-cluster.ts";

const OUTSIDER_ID = 99;
const TERM = 1_000;
const ADVICE = "set a secret";

const noopHandler: PeerHandler = {
  onRaft() {},
  onMessage() {},
  onCall() {},
  onPeerUp() {},
  onPeerDown() {},
  onPeerDialled() {},
  onWritable() {},
};

/** Starts a single node, and connects a transport that is not a member to it. */
async function connectOutsider(
  newcomersRefused: () => string | null,
): Promise<{ cluster: SimCluster; outsider: PeerTransport }> {
  const cluster = new SimCluster(1);
  await cluster.form(1, 1);
  const { node, membership } = cluster.machine(1).node!;
  membership.joinRejection = newcomersRefused;
  const { network, scheduler, random } = cluster.world.host("stranger").start();
  const { clusterId } = node.identity;
  const outsider = new PeerTransport(
    { network, scheduler, random, authenticator: nodeAuthenticator, report: () => {} },
    { clusterId, nodeId: OUTSIDER_ID, incarnation: 1, secret: Buffer.from("secret") },
    noopHandler,
  );
  outsider.setPeers(new Map([[1, { host: "n1", port: 17_000 }]]));
  await cluster.until("a connection", () => outsider.isUp(1));
  return { cluster, outsider };
}

test.each([
  { name: "accepts Raft messages from any peer that has the secret", refused: null, term: TERM },
  {
    name: "ignores Raft messages from a non-member if there is no secret",
    refused: ADVICE,
    term: 1,
  },
])("$name", async ({ refused, term }) => {
  const { cluster, outsider } = await connectOutsider(() => refused);
  const { raft } = internalsOf(cluster.machine(1).node!.node.system.replica);
  outsider.sendRaft(
    1,
    1,
    raftMessageOf({ type: MessageType.heartbeat, from: OUTSIDER_ID, to: 1, term: TERM, round: 1 }),
  );
  await cluster.world.advance(200);
  expect(raft.term).toBe(term);
});

test("without a secret, a non-member can neither remove a node nor join", async () => {
  const { cluster, outsider } = await connectOutsider(() => ADVICE);
  const action = { kind: "adminRequest", action: 1, nodeId: 1, dryRun: true } as const;
  const asked = outsider.call("n1", 17_000, action, 1_000);
  const reply = (await cluster.world.settle(asked, 5_000)) as AdminReply;
  expect(reply.outcome).toBe(AdminOutcome.adminRefused);
  expect(reply.detail).toContain("secret");
  const { failure } = cluster.boot(2, { join: [1] });
  expect(failure).toBe(null);
  await cluster.until("a refusal", () => cluster.machine(2).failure !== null);
  expect(String(cluster.machine(2).failure)).toContain(ADVICE);
});
