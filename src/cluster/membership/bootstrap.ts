// Bootstraps a cluster from N empty nodes (`--bootstrap-expect N`). The node with the lowest random
// candidate ID creates it once every node that it found has durably promised to join no other
// bootstrap, which prevents a second cluster. See docs/internals/membership.md.
import { DbError } from "../../base/errors.ts";
import { failpoints } from "../../base/failpoints.ts";
import { invariant } from "../../base/invariant.ts";
import type { Random } from "../../platform/random.ts";
import type { PeerAddress } from "../../transport/dialer.ts";
import { BootstrapOutcome } from "../../transport/generated/messages.ts";
import type { BootstrapReply, BootstrapRequest } from "../../transport/peer-message.ts";
import type { PeerTransport } from "../../transport/peer-transport.ts";
import { type Identity, newIdentity } from "../data-dir/identity.ts";
import { toWire } from "./join.ts";
import type { JoinState } from "./join-state.ts";
import type { MemberAddress } from "./member-list.ts";

const REPLY_MS_MAX = 3_000;
/** The candidate ID of an empty node that only joins. */
const NO_CANDIDATE = 0;

/**
 * The outcome of one round: the identity with which this node creates the cluster, or why it must
 * wait.
 */
export type BootstrapRound =
  | { readonly kind: "start"; readonly identity: Identity }
  | { readonly kind: "wait"; readonly reason: string };

/** One node's side of the bootstrap protocol. */
export class Bootstrap {
  readonly #state: JoinState;
  readonly #expect: number;
  readonly #address: MemberAddress;
  readonly #transport: PeerTransport;
  readonly #random: Random;

  constructor(
    state: JoinState,
    expect: number,
    address: MemberAddress,
    transport: PeerTransport,
    random: Random,
  ) {
    this.#state = state;
    this.#expect = expect;
    this.#address = address;
    this.#transport = transport;
    this.#random = random;
  }

  /**
   * Responds to another node's request. A promise is synced to disk before the reply reports it.
   */
  async handleRequest(request: BootstrapRequest): Promise<BootstrapReply> {
    const state = this.#state;
    if (request.expect !== this.#expect) {
      const detail =
        `--bootstrap-expect differs: the contacted node expects ${this.#expect} nodes, but the ` +
        `requesting node expects ${request.expect}`;
      return this.#reply(BootstrapOutcome.bootstrapRefused, detail);
    }
    if (request.bootstrapId === "") return this.#reply(BootstrapOutcome.introduced, "");
    if (state.promisedTo === "" && request.candidate >= state.candidate) {
      return this.#reply(
        BootstrapOutcome.bootstrapRefused,
        "the contacted node has a lower candidate ID",
      );
    }
    const isPromised = await state.promise(request.bootstrapId);
    return this.#reply(
      isPromised ? BootstrapOutcome.promised : BootstrapOutcome.promisedElsewhere,
      "",
    );
  }

  /**
   * Discovers the other candidates. If there are enough and this node has the lowest ID, requests a
   * promise from each of them.
   */
  async runRound(addresses: readonly PeerAddress[]): Promise<BootstrapRound> {
    // With `--bootstrap-expect 1`, a failed lookup would otherwise hide an existing cluster.
    if (addresses.length === 0) return wait("no address of --join resolves");
    const state = this.#state;
    const candidates = new Map<number, PeerAddress>();
    let nonCandidates = 0;
    for (const { address, reply } of await this.#requestAll(addresses, "")) {
      if (reply.outcome === BootstrapOutcome.hasCluster) {
        return wait("a cluster already exists, so this node will join it");
      }
      if (reply.outcome !== BootstrapOutcome.introduced) return wait(reply.detail);
      if (reply.candidate === NO_CANDIDATE) nonCandidates++;
      else if (reply.candidate !== state.candidate) candidates.set(reply.candidate, address);
    }
    const found = candidates.size + 1;
    if (found < this.#expect) {
      const more =
        nonCandidates === 0 ? "" : `, plus ${nonCandidates} started without --bootstrap-expect`;
      return wait(`found ${found} of ${this.#expect} expected nodes${more}`);
    }
    if ([...candidates.keys()].some((candidate) => candidate < state.candidate)) {
      return wait("another node is bootstrapping the cluster");
    }
    if (!(await state.promise(state.bootstrapId))) {
      return wait(stalledBootstrapReason(state));
    }
    return this.#collectPromises([...candidates.values()]);
  }

  async #collectPromises(others: readonly PeerAddress[]): Promise<BootstrapRound> {
    invariant(
      others.length + 1 >= this.#expect,
      "promises are requested from at least the expected number of nodes",
    );
    const replies = await this.#requestAll(others, this.#state.bootstrapId);
    for (const { address, reply } of replies) {
      if (reply.outcome === BootstrapOutcome.promised) continue;
      const elsewhere = reply.outcome === BootstrapOutcome.promisedElsewhere;
      const detail = elsewhere
        ? `it already agreed to bootstrap cluster ${reply.bootstrapId}`
        : reply.detail;
      return wait(`${address.host}:${address.port} cannot take part in the bootstrap: ${detail}`);
    }
    if (replies.length < others.length)
      return wait("a node became unreachable before it agreed to the bootstrap");
    failpoints.reached?.("bootstrap.decided");
    return { kind: "start", identity: newIdentity(this.#random, this.#state.bootstrapId) };
  }

  /**
   * Sends a request to all addresses, and returns the replies that arrived. With an empty
   * `bootstrapId`, it requests only the candidate ID, not a promise.
   */
  async #requestAll(
    addresses: readonly PeerAddress[],
    bootstrapId: string,
  ): Promise<{ address: PeerAddress; reply: BootstrapReply }[]> {
    const request: BootstrapRequest = {
      kind: "bootstrapRequest",
      bootstrapId,
      candidate: this.#state.candidate,
      expect: this.#expect,
      address: toWire(this.#address),
    };
    const replies = await Promise.all(
      addresses.map(async (address) => ({ address, reply: await this.#request(address, request) })),
    );
    return replies.flatMap(({ address, reply }) => (reply === null ? [] : [{ address, reply }]));
  }

  async #request(
    { host, port }: PeerAddress,
    request: BootstrapRequest,
  ): Promise<BootstrapReply | null> {
    try {
      const reply = await this.#transport.call(host, port, request, REPLY_MS_MAX);
      return reply.kind === "bootstrapReply" ? reply : null;
    } catch (error) {
      // An unreachable node is skipped. The next round tries it again.
      if (error instanceof DbError && error.code !== "PEER_CLOSED") return null;
      throw error;
    }
  }

  #reply(outcome: number, detail: string): BootstrapReply {
    return bootstrapReply(outcome, {
      bootstrapId: this.#state.promisedTo,
      candidate: this.#state.candidate,
      address: toWire(this.#address),
      detail,
    });
  }
}

/**
 * Returns the reply of a node that is not a member yet and takes no part in the bootstrap. An empty
 * node does not block the bootstrap. A node that is loading its data does, because its cluster
 * already exists.
 */
export function nonCandidateReply(request: BootstrapRequest, isEmpty: boolean): BootstrapReply {
  if (isEmpty && request.bootstrapId === "") {
    return bootstrapReply(BootstrapOutcome.introduced, { candidate: NO_CANDIDATE });
  }
  const detail = "it already has data, or was started without --bootstrap-expect";
  return bootstrapReply(BootstrapOutcome.bootstrapRefused, { detail });
}

/** Builds a bootstrap reply, with defaults for the fields that are not given. */
export function bootstrapReply(
  outcome: number,
  fields: Partial<Omit<BootstrapReply, "kind" | "outcome">>,
): BootstrapReply {
  return {
    kind: "bootstrapReply",
    outcome,
    bootstrapId: "",
    candidate: 0,
    clusterId: "",
    address: undefined,
    detail: "",
    ...fields,
  };
}

function wait(reason: string): BootstrapRound {
  return { kind: "wait", reason };
}

function stalledBootstrapReason(state: JoinState): string {
  return (
    `this node already agreed to bootstrap cluster ${state.promisedTo}, but the node that ` +
    "began that bootstrap is unreachable. If that node is permanently lost, delete " +
    `${state.path} on all nodes and restart them`
  );
}
