// The client side of the join protocol. A node uses it to become a member, or to announce a new
// address. It tries one address after another and follows redirects until it reaches the leader.
import { codeOf, DbError } from "../../base/errors.ts";
import { type Scheduler, sleep } from "../../platform/clock.ts";
import type { Random } from "../../platform/random.ts";
import { JoinOutcome, type Member as WireMember } from "../../transport/generated/messages.ts";
import type { NodeAddress } from "../../transport/generated/messages.ts";
import type { PeerAddress } from "../../transport/dialer.ts";
import type { JoinReply, JoinRequest } from "../../transport/peer-message.ts";
import { RELEASE_RULE } from "../../transport/peer-connection.ts";
import type { PeerTransport } from "../../transport/peer-transport.ts";
import type { Identity } from "../data-dir/identity.ts";
import type { Member, MemberAddress } from "./member-list.ts";

/** The leader replies only after the new member's entry is applied, which can take a while. */
const REPLY_MS_MAX = 5_000;
const PAUSE_MS_MIN = 200;
const PAUSE_MS_MAX = 3_000;
const TWO_POW_32 = 2 ** 32;
/** Explains each reason for a rejected handshake to the operator of a joining node. */
const HANDSHAKE_ERRORS: ReadonlyMap<string, string> = new Map([
  ["secret", "it uses a different cluster secret"],
  ["cluster", "it belongs to another cluster"],
  ["version", `its release is incompatible. ${RELEASE_RULE}`],
  ["node", "it is this node itself, or has the same node ID"],
]);

const PORT_CLOSED =
  "If that node is running, it needs a password and a cluster secret to accept other hosts";

/**
 * The fields of a peer message that give a node's address, failure domain and role. `isReplica`
 * marks a read replica.
 */
interface WireLocation {
  readonly address: NodeAddress | undefined;
  readonly zone: string;
  readonly hostLabel: string;
  readonly isReplica: boolean;
}

/** The result of trying each address once. */
export interface JoinRound {
  /** The leader's reply, or null if the node was not accepted. */
  readonly joined: JoinReply | null;
  /** The response or error of each address that did not accept the node, for the server log. */
  readonly responses: readonly string[];
}

/** Converts an address to its wire format, which omits the failure domain and the role. */
export function toWire(address: MemberAddress): NodeAddress {
  const { host, peerPort, clientPort, clusterPort, httpPort } = address;
  return { host, peerPort, clientPort, clusterPort, httpPort };
}

/** Converts an address, failure domain and role from the wire. Undefined if there is no address. */
export function fromWire({
  address,
  zone,
  hostLabel,
  isReplica,
}: WireLocation): MemberAddress | undefined {
  if (address === undefined) return undefined;
  const placement = {
    ...(zone && { zone }),
    ...(hostLabel && { hostLabel }),
    ...(isReplica && { isReplica }),
  };
  return { ...toWire(address), ...placement };
}

/**
 * Builds a join request.
 *
 * @param nodeId The ID of an existing member, or 0 to request a new ID.
 */
export function joinRequest(
  nodeId: number,
  token: string,
  address: MemberAddress,
  release: string,
  lacksPassword = false,
): JoinRequest {
  const member = wireMember({ ...address, id: nodeId, token });
  return { kind: "joinRequest", ...member, lacksPassword, release, token };
}

/**
 * Sends the request to each address once, including redirect targets, until one accepts it.
 *
 * @param onReply Called with every reply, whatever its outcome.
 * @throws DbError `JOIN_REFUSED` if the cluster rejects the node, so that a retry cannot succeed.
 */
export async function requestJoin(
  transport: PeerTransport,
  request: JoinRequest,
  addresses: readonly PeerAddress[],
  onReply: (reply: JoinReply) => void = () => {},
): Promise<JoinRound> {
  const waiting = [...addresses];
  const tried = new Set<string>();
  const responses: string[] = [];
  for (let address = waiting.shift(); address !== undefined; address = waiting.shift()) {
    const name = `${address.host}:${address.port}`;
    if (tried.has(name)) continue;
    tried.add(name);
    const reply = await sendJoinRequest(transport, request, address);
    if (typeof reply === "string") {
      responses.push(`${name}: ${reply}`);
      continue;
    }
    onReply(reply);
    if (reply.outcome === JoinOutcome.joined) return { joined: reply, responses };
    if (reply.outcome === JoinOutcome.joinRefused) {
      throw new DbError("JOIN_REFUSED", `${name} rejected the join request: ${reply.detail}`, {
        address: name,
      });
    }
    responses.push(`${name}: ${reply.detail}`);
    const leader = reply.redirect;
    if (reply.outcome === JoinOutcome.redirect && leader !== undefined) {
      waiting.unshift({ host: leader.host, port: leader.peerPort });
    }
  }
  return { joined: null, responses };
}

async function sendJoinRequest(
  transport: PeerTransport,
  request: JoinRequest,
  { host, port }: PeerAddress,
): Promise<JoinReply | string> {
  try {
    const reply = await transport.call(host, port, request, REPLY_MS_MAX);
    return reply.kind === "joinReply" ? reply : "unexpected reply";
  } catch (error) {
    if (!(error instanceof DbError) || error.code === "PEER_CLOSED") throw error;
    if (codeOf(error.cause) === "ECONNREFUSED") return `${error.message}. ${PORT_CLOSED}`;
    return HANDSHAKE_ERRORS.get(String(error.facts["refusal"])) ?? error.message;
  }
}

/** Returns the identity that the leader's reply assigns to this node. */
export function identityOf(reply: JoinReply): Identity {
  const { clusterId, nodeId, hashSeed, firstVoters } = reply;
  const [seed0, seed1] = hashSeed;
  if (clusterId === "" || nodeId === 0 || seed0 === undefined || seed1 === undefined) {
    throw new DbError(
      "JOIN_REFUSED",
      "the leader's reply to the join request is incomplete, probably because it runs an " +
        "incompatible release of Kvorum",
    );
  }
  return { clusterId, nodeId, hashSeed: [seed0, seed1], firstVoters };
}

/** Exponential backoff between join rounds, with jitter so that nodes do not retry in lockstep. */
export class JoinBackoff {
  readonly #scheduler: Scheduler;
  readonly #random: Random;
  #pauseMs = PAUSE_MS_MIN;

  constructor(scheduler: Scheduler, random: Random) {
    this.#scheduler = scheduler;
    this.#random = random;
  }

  reset(): void {
    this.#pauseMs = PAUSE_MS_MIN;
  }

  wait(): Promise<void> {
    const delayMs = this.#pauseMs * (0.5 + this.#random.uint32() / TWO_POW_32 / 2);
    this.#pauseMs = Math.min(PAUSE_MS_MAX, this.#pauseMs * 1.5);
    return sleep(this.#scheduler, delayMs);
  }
}

/** Converts an entry of the member list to its wire format. */
export function wireMember(member: Member): WireMember {
  return {
    nodeId: member.id,
    incarnation: 0,
    address: toWire(member),
    zone: member.zone ?? "",
    hostLabel: member.hostLabel ?? "",
    isReplica: member.isReplica ?? false,
  };
}
