// This node's knowledge of the members: their IDs, addresses, names and failure domains. It follows
// the member list in the system shard, and keeps the transport connected to its members.
import type { Member as WireMember } from "../../transport/generated/messages.ts";
import type { Clock } from "../../platform/clock.ts";
import type { PeerAddress } from "../../transport/dialer.ts";
import type { PeerTransport } from "../../transport/peer-transport.ts";
import type { Identity } from "../data-dir/identity.ts";
import type { LocalShards } from "../local-shards.ts";
import { describeNode } from "../names.ts";
import {
  type FailureDomainOf,
  defaultFailureDomain,
  failureDomainsIn,
} from "../rebalance/placement/failure-domains.ts";
import type { MemberListCache } from "./member-list-cache.ts";
import {
  type ClusterMemberList,
  EMPTY_MEMBER_LIST,
  type Member,
  type MemberAddress,
  decodeMemberList,
  hasRemoved,
  memberOf,
} from "./member-list.ts";
import type { RemovalState } from "./removal-state.ts";
import { StartingNodes } from "./starting-nodes.ts";

/**
 * Some phases of a startup read nothing from disk. A starting node therefore counts as down only
 * after it has read nothing for this multiple of `downAfterMs`.
 */
const STARTUP_STUCK_FACTOR = 5;

/** The details that a node announces about itself, and its membership settings. */
export interface MembershipOptions {
  readonly address: MemberAddress;
  readonly token: string;
  readonly release: string;
  /** How long a voter may be unresponsive before a learner takes over its vote. */
  readonly downAfterMs: number;
  /**
   * How long a member may be unresponsive before it is removed, provided that another node joined
   * while it was down.
   */
  readonly replaceAfterMs: number;
  /** Whether the node rejoins as a new member after it is removed. See `rejoin.ts`. */
  readonly rejoins: boolean;
  /**
   * Resolves the addresses of `--join`, which are needed if those in the member list are out of
   * date.
   */
  seeds(): Promise<readonly PeerAddress[]>;
}

interface MemberDirectoryDeps {
  readonly clock: Clock;
  readonly identity: Identity;
  readonly transport: PeerTransport;
  readonly shards: LocalShards;
  readonly removal: RemovalState;
}

export class MemberDirectory {
  readonly options: MembershipOptions;
  readonly addresses: MemberListCache;
  readonly removal: RemovalState;
  readonly starting: StartingNodes;
  /** Describes a member so that an operator can find it. Callers pass the function on unbound. */
  readonly nameOf = (id: number): string => describeNode(id, this.find(id));
  readonly #deps: MemberDirectoryDeps;
  /**
   * The member list as of the last applied entry. `#appliedText` is the text from which it was
   * decoded.
   */
  #appliedList: ClusterMemberList = EMPTY_MEMBER_LIST;
  #appliedText = "";
  #failureDomainOf: FailureDomainOf = defaultFailureDomain;

  constructor(deps: MemberDirectoryDeps, addresses: MemberListCache, options: MembershipOptions) {
    this.#deps = deps;
    this.options = options;
    this.addresses = addresses;
    this.removal = deps.removal;
    this.starting = new StartingNodes(
      deps.clock,
      deps.identity.clusterId,
      deps.transport,
      STARTUP_STUCK_FACTOR * options.downAfterMs,
    );
  }

  /** Returns the IDs of all cluster members, from the system shard's Raft configuration. */
  ids(): readonly number[] {
    return [...this.#deps.shards.system.replica.members()];
  }

  /** Whether a member is still loading its data after a restart. */
  isStarting(id: number): boolean {
    return this.starting.has(id);
  }

  /** The function is replaced whenever the member list changes. */
  get failureDomainOf(): FailureDomainOf {
    return this.#failureDomainOf;
  }

  isReadReplica(id: number): boolean {
    return this.#failureDomainOf(id).isReplica === true;
  }

  /**
   * The newest member list that this node has seen. After a restart, it can come from the cache
   * file and be newer than `appliedList`.
   */
  get memberList(): ClusterMemberList {
    return this.addresses.list;
  }

  /**
   * The member list as of the last applied entry. Membership changes must be based on this list.
   */
  get appliedList(): ClusterMemberList {
    this.refresh();
    return this.#appliedList;
  }

  /** This node's entry, with its current address even if the member list has an older one. */
  get self(): Member {
    const { address, token } = this.options;
    const known = memberOf(this.memberList, this.#deps.identity.nodeId);
    return { id: this.#deps.identity.nodeId, token: known?.token ?? token, ...address };
  }

  /** Returns a member with its most recent address, or undefined if the node is unknown. */
  find(id: number): Member | undefined {
    return id === this.#deps.identity.nodeId ? this.self : this.addresses.find(id);
  }

  /** Adopts the member list from the applied log or snapshot, if it has changed. */
  refresh(): void {
    const text = this.#deps.shards.system.replica.state.members;
    if (text === this.#appliedText) return;
    this.#appliedText = text;
    const wasMember = memberOf(this.#appliedList, this.#deps.identity.nodeId) !== undefined;
    this.#appliedList = decodeMemberList(text);
    this.updateRemoval(wasMember);
    this.#failureDomainOf = failureDomainsIn(this.#appliedList.members);
    if (this.addresses.update(this.#appliedList)) this.connect();
  }

  updateRemoval(wasMember: boolean): void {
    const id = this.#deps.identity.nodeId;
    if (memberOf(this.#appliedList, id) !== undefined) this.removal.set(false);
    else if (wasMember) this.removal.set(true);
    if (hasRemoved(this.#appliedList, id)) this.removal.confirm();
  }

  connect(): void {
    this.#deps.transport.setPeers(this.addresses.peers());
  }

  /**
   * Records the addresses that other nodes have reported, and connects to any that have changed.
   */
  recordAddresses(members: readonly WireMember[], isSecondHand = false): void {
    let hasChanged = false;
    for (const { nodeId, address } of members) {
      if (nodeId === 0 || nodeId === this.self.id || address === undefined) continue;
      const member = { ...address, id: nodeId, token: "" };
      if (this.addresses.overrideAddress(member, isSecondHand)) hasChanged = true;
    }
    if (hasChanged) this.connect();
  }
}
