// Builds a member's replies to join and status requests from other nodes, and validates join
// requests.
import { SYSTEM_SHARD } from "../../storage/ownership.ts";
import { SLOT_COUNT } from "../../base/slot.ts";
import { JoinOutcome } from "../../transport/generated/messages.ts";
import type { CallOrigin } from "../../transport/peer-handler.ts";
import type { JoinReply, JoinRequest, StatusReply } from "../../transport/peer-message.ts";
import { toWire, wireMember } from "./join.ts";
import type { ClusterMemberList, Member } from "./member-list.ts";

import type { Replica } from "../../replica/replica.ts";
import type { Identity } from "../data-dir/identity.ts";

/** Builds a join reply that identifies the responding member, `self`, but assigns no node ID. */
export function joinReply(
  identity: Identity,
  self: Member,
  outcome: JoinReply["outcome"],
  detail: string,
): JoinReply {
  const { clusterId } = identity;
  return { ...emptyJoinReply(outcome, detail), clusterId, members: [wireMember(self)] };
}

/** Builds a join reply without any cluster details, as sent by a node that is not a member yet. */
export function emptyJoinReply(outcome: JoinReply["outcome"], detail: string): JoinReply {
  return {
    kind: "joinReply",
    outcome,
    clusterId: "",
    nodeId: 0,
    redirect: undefined,
    members: [],
    detail,
    hashSeed: [],
    firstVoters: [],
  };
}

/** Builds the leader's reply that accepts a node, once that node is in the member list. */
export function acceptedReply(
  identity: Identity,
  self: Member,
  list: ClusterMemberList,
  nodeId: number,
): JoinReply {
  const { hashSeed, firstVoters } = identity;
  const members = list.members.map(wireMember);
  const reply = joinReply(identity, self, JoinOutcome.joined, "");
  return { ...reply, nodeId, members, hashSeed, firstVoters };
}

/**
 * Builds a member's status reply, with its member list and the state of its system shard replica.
 */
export function statusReply(
  identity: Identity,
  replica: Replica,
  self: Member,
  list: ClusterMemberList,
  release: string,
): StatusReply {
  const { serving } = replica;
  const { voters, learners } = replica.conf;
  const shard = {
    shard: SYSTEM_SHARD,
    leader: replica.leader,
    term: replica.term,
    commit: replica.commitIndex,
    applied: replica.log.appliedIndex,
    firstSlot: 0,
    lastSlot: SLOT_COUNT - 1,
    voters,
    learners,
  };
  return {
    kind: "statusReply",
    clusterId: identity.clusterId,
    nodeId: self.id,
    incarnation: 0,
    release,
    address: toWire(self),
    ready: serving || (replica.leader !== 0 && replica.leader !== replica.nodeId),
    members: list.members.map(wireMember),
    shards: [shard],
    isStarting: false,
    readBytes: 0,
  };
}

/** Returns the reason why a join request is invalid, or null if it is valid. */
export function joinRequestError(origin: CallOrigin, request: JoinRequest): string | null {
  const { address, nodeId, token } = request;
  if (address === undefined || address.host === "" || address.peerPort === 0) {
    return "the join request contains no address";
  }
  if (origin.nodeId !== nodeId)
    return "the node ID in the join request does not match the connection";
  if (nodeId === 0 && token === "") return "the join request contains no join token";
  return null;
}
