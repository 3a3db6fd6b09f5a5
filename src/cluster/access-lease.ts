// Makes an acknowledged change of users or scripts hold on every node. A node uses its copy of them
// only under a lease from a quorum, and a change waits until each lease holder knows of it or has
// lost its lease. See docs/internals/access-leases.md.
import { failpoints } from "../base/failpoints.ts";
import { limits } from "../base/limits/limits.ts";
import type { Clock } from "../platform/clock.ts";
import { isVoter, membersOf } from "../raft/conf-change.ts";
import type { ConfState } from "../raft/types.ts";
import type { AccessSync } from "../transport/peer-message.ts";

/** The part of a grant that its holder counts on. The rest allows for clock drift. */
const LEASE_FRACTION = 0.8;

/**
 * The two kinds of system data that have a version. Scripts include function libraries and the
 * definitions of search indexes.
 */
export type AccessKind = "users" | "scripts";
/** Counters that increase after each change. */
export type AccessVersions = Readonly<Record<AccessKind, number>>;

/** Whether it suffices that the lease holders know of a change, or they must have applied it. */
export type AnnouncementScope = "known" | "applied";

/** Returns the name of a version counter in the system data. */
export function versionNameOf(kind: AccessKind): string {
  return `${kind}-version`;
}

/** The local state and the connections that {@link AccessLease} works with. */
export interface AccessLeaseInputs {
  readonly nodeId: number;
  readonly clock: Clock;
  /** The first request number, which differs between the runs of a node. */
  readonly counterBase: number;
  /** Returns the versions that this node has applied, or null until it has recovered them. */
  versions(): AccessVersions | null;
  systemConf(): ConfState;
  /** Returns the configurations of the shards that this node leads. */
  ledConfs(): readonly ConfState[];
  /** Returns the voters of each shard. */
  shardVoters(): readonly (readonly number[])[];
  send(to: number, message: AccessSync): void;
}

/** What this node knows of a peer. All times are on the local monotonic clock. */
interface PeerAccess {
  /** The versions in the peer's last message, and in its last grant. */
  versions: AccessVersions;
  granted: AccessVersions;
  /** The last request that the peer has answered. */
  answered: number;
  /** When the peer's grant to this node ends, and the part of its own lease that it passed on. */
  grantEndMs: number;
  delegatedEndMs: number;
  /** The peer's last request, and when this node's grant for it ends. */
  request: number;
  holdsUntilMs: number;
  /** The nodes that may hold a grant from the peer for earlier versions, with its end. */
  outdated: ReadonlyMap<number, number>;
}

interface Announcement {
  readonly kind: AccessKind;
  readonly version: number;
  /** A peer knows of the change once it has answered this request or a later one. */
  readonly request: number;
  readonly scope: AnnouncementScope;
  readonly untilMs: number;
  readonly resolve: (isComplete: boolean) => void;
}

const NO_VERSIONS: AccessVersions = { users: 0, scripts: 0 };
const RENEWALS_PER_LEASE = 4;
/** Requests are this much more frequent while the lease is running out or a change is waiting. */
const URGENCY = 4;

/** One node's side of the protocol, as a lease holder, a grantor and the origin of changes. */
export class AccessLease {
  /** Whether this node is current without any grant, because it is a quorum by itself. */
  isPermanent = false;
  readonly #inputs: AccessLeaseInputs;
  readonly #peers = new Map<number, PeerAccess>();
  /** For each recent request, the end of the grants that answer it. */
  readonly #grantEndsMs = new Map<number, number>();
  readonly #announcements = new Set<Announcement>();
  readonly #listeners: (() => void)[] = [];
  /** The grants of this node's previous run have ended by this time. */
  readonly #forgottenUntilMs: number;
  #request: number;
  #requestedMs = -Infinity;
  #own: AccessVersions | null = null;
  #newest = NO_VERSIONS;
  /** The peers that may hold a grant from this node for earlier versions, with its end. */
  #outdated = new Map<number, number>();
  /** The end of the lease from a quorum. Only that lease is passed on, so there are no cycles. */
  #directEndMs = -Infinity;
  #endMs = -Infinity;

  constructor(inputs: AccessLeaseInputs) {
    this.#inputs = inputs;
    this.#request = inputs.counterBase;
    this.#forgottenUntilMs = inputs.clock.monotonicMs() + limits.accessLeaseMs;
  }

  /** Starts to renew the lease. `onChange` is called whenever the node may have become current. */
  use(onChange: () => void): void {
    this.#listeners.push(onChange);
  }

  /**
   * Whether this node has applied every acknowledged change of users and, if `withScripts` is true,
   * of scripts.
   */
  isCurrent(withScripts: boolean): boolean {
    if (this.#own === null || this.isBehind(withScripts)) return false;
    if (this.#endMs === Infinity) return true;
    return this.#leftMs(this.#endMs) > 0;
  }

  /** How long ago the lease has ended. It is negative while the node has one. */
  get expiredMs(): number {
    return this.#endMs === Infinity ? -Infinity : -this.#leftMs(this.#endMs);
  }

  /** Returns what is left of a grant to this node. A suspend of the host uses it up. */
  #leftMs(endMs: number): number {
    const { clock } = this.#inputs;
    // The extra millisecond covers the rounding of the subtraction.
    const requestedMs = endMs - limits.accessLeaseMs * LEASE_FRACTION - 1;
    return endMs - clock.monotonicMs() - (clock.suspendedMsSince?.(requestedMs) ?? 0);
  }

  /** Whether a peer has reported a change that this node has not applied. */
  isBehind(withScripts: boolean): boolean {
    const { users, scripts } = this.#own ?? NO_VERSIONS;
    return users < this.#newest.users || (withScripts && scripts < this.#newest.scripts);
  }

  /**
   * Waits until no node uses a version before the one that this node has applied. Resolves with
   * false if that cannot be established, because too many nodes do not respond.
   */
  announce(kind: AccessKind, scope: AnnouncementScope): Promise<boolean> {
    this.refresh();
    const version = this.#own?.[kind] ?? Infinity;
    const untilMs = this.#inputs.clock.monotonicMs() + limits.accessLeaseMs + limits.commitMsMax;
    return new Promise((resolve) => {
      const request = this.#request + 1;
      this.#announcements.add({ kind, version, request, scope, untilMs, resolve });
      failpoints.reached?.("access.announcing");
      this.#sendRequests(true);
      this.#update();
    });
  }

  /** Called on each tick of the node. */
  tick(): void {
    this.refresh();
    if (this.#listeners.length === 0) return;
    this.renew();
    if (this.#announcements.size > 0) this.#update();
  }

  /** Requests new grants if that is due. */
  renew(): void {
    const nowMs = this.#inputs.clock.monotonicMs();
    const intervalMs = limits.accessLeaseMs / RENEWALS_PER_LEASE;
    const isUrgent = this.#leftMs(this.#endMs) < intervalMs || this.#announcements.size > 0;
    if (nowMs - this.#requestedMs < intervalMs / (isUrgent ? URGENCY : 1)) return;
    this.#sendRequests(isUrgent || this.#leftMs(this.#directEndMs) < 0);
    this.#update();
  }

  /** Picks up the versions that this node has applied. It is cheap if they have not changed. */
  refresh(): void {
    const versions = this.#inputs.versions();
    const before = this.#own;
    if (versions === null || versions === before) return;
    this.#own = versions;
    if (versions.users !== before?.users || versions.scripts !== before.scripts) {
      const others = this.#others();
      this.#outdated = new Map(others.map((id) => [id, this.#peer(id).holdsUntilMs]));
      // A change waits for a quorum to apply it, so answer again without a new request.
      for (const id of others) this.#answer(id);
    }
    this.#update();
  }

  onMessage(from: number, message: AccessSync): void {
    const peer = this.#peer(from);
    const nowMs = this.#inputs.clock.monotonicMs();
    const { users, scripts } = message;
    if (message.isLoaded) peer.versions = { users, scripts };
    if (message.isReply) this.#onReply(peer, message, nowMs);
    else {
      peer.request = message.request;
      peer.holdsUntilMs = nowMs + limits.accessLeaseMs;
      this.#answer(from);
    }
    this.#update();
  }

  #onReply(peer: PeerAccess, reply: AccessSync, nowMs: number): void {
    const endMs = this.#grantEndsMs.get(reply.request);
    if (endMs === undefined || reply.request < peer.answered) return;
    peer.answered = reply.request;
    if (!reply.isLoaded) return;
    const sentMs = endMs - limits.accessLeaseMs * LEASE_FRACTION;
    peer.granted = peer.versions;
    peer.grantEndMs = endMs;
    peer.delegatedEndMs = Math.min(endMs, sentMs + reply.leaseMs * LEASE_FRACTION);
    peer.outdated = new Map(
      reply.holders.map((id, at) => [id, nowMs + (reply.holdersMs[at] ?? 0)]),
    );
  }

  #sendRequests(toAll: boolean): void {
    const nowMs = this.#inputs.clock.monotonicMs();
    this.#requestedMs = nowMs;
    for (const [request, endMs] of this.#grantEndsMs) {
      if (endMs < nowMs) this.#grantEndsMs.delete(request);
    }
    this.#grantEndsMs.set(++this.#request, nowMs + limits.accessLeaseMs * LEASE_FRACTION);
    const conf = this.#inputs.systemConf();
    for (const id of this.#others()) {
      if (toAll || isVoter(conf, id)) this.#inputs.send(id, this.#message(this.#request));
    }
  }

  #answer(to: number): void {
    const { request } = this.#peer(to);
    if (request === 0) return;
    const nowMs = this.#inputs.clock.monotonicMs();
    const outdated = [...this.#outdated].filter(([, endMs]) => endMs > nowMs);
    const leftMs = this.isCurrent(true) ? Math.max(0, this.#leftMs(this.#directEndMs)) : 0;
    this.#inputs.send(to, {
      ...this.#message(request),
      isReply: true,
      leaseMs: Math.floor(Math.min(leftMs, limits.accessLeaseMs)),
      holders: outdated.map(([id]) => id),
      holdersMs: outdated.map(([, endMs]) => Math.ceil(endMs - nowMs)),
    });
  }

  #message(request: number): AccessSync {
    const [versions, isLoaded] = [this.#own ?? NO_VERSIONS, this.#own !== null];
    const noGrant = { isReply: false, leaseMs: 0, holders: [], holdersMs: [] };
    return { kind: "accessSync", request, isLoaded, ...versions, ...noGrant };
  }

  /** Recomputes the lease, and finishes the announcements that are decided. */
  #update(): void {
    const inputs = this.#inputs;
    const peers = this.#others().map((id) => this.#peer(id));
    const newest = (kind: AccessKind): number =>
      Math.max(0, ...peers.map(({ versions }) => versions[kind]));
    this.#newest = { users: newest("users"), scripts: newest("scripts") };
    const confs = [inputs.systemConf(), ...inputs.ledConfs()];
    const endsMs = confs.map((conf) => this.#quorumValue(conf, ({ grantEndMs }) => grantEndMs));
    this.#directEndMs = Math.max(...endsMs);
    this.#endMs = Math.max(this.#directEndMs, ...peers.map((peer) => peer.delegatedEndMs));
    this.isPermanent = this.#endMs === Infinity && this.isCurrent(true);
    for (const announcement of this.#announcements) {
      const isKnown = this.#isKnownToHolders(announcement);
      const isComplete = isKnown && !this.#mayServeUninformed(announcement);
      if (!isComplete && !this.#hasWaitedEnough(announcement, isKnown)) continue;
      this.#announcements.delete(announcement);
      announcement.resolve(isComplete);
    }
    for (const listener of this.#listeners) listener();
  }

  #hasWaitedEnough({ untilMs }: Announcement, isKnown: boolean): boolean {
    return this.#inputs.clock.monotonicMs() >= untilMs - (isKnown ? limits.commitMsMax : 0);
  }

  /**
   * Whether a quorum of the system shard has applied the change, and every node that holds an
   * earlier grant from a node with the change knows of it. Unless all members know of it, these
   * holders must also have applied it, because only then do they list the leases they passed on.
   */
  #isKnownToHolders(announcement: Announcement): boolean {
    const has = (peer: PeerAccess): number => Number(hasApplied(peer, announcement));
    if (this.#quorumValue(this.#inputs.systemConf(), has) < 1) return false;
    if (announcement.scope === "known" && this.#isKnownToAll(announcement)) return true;
    const nowMs = this.#inputs.clock.monotonicMs();
    const grantors = [...this.#peers.values()].filter(has);
    const lists = [this.#outdated, ...grantors.map(({ outdated }) => outdated)];
    return this.#others().every(
      (id) =>
        hasApplied(this.#peer(id), announcement) ||
        lists.every((list) => (list.get(id) ?? -Infinity) <= nowMs),
    );
  }

  #isKnownToAll({ request }: Announcement): boolean {
    return this.#others().every((id) => this.#peer(id).answered >= request);
  }

  /** Whether a node that does not know of the change could get a lease from another shard. */
  #mayServeUninformed(announcement: Announcement): boolean {
    if (this.#isKnownToAll(announcement)) return false;
    const others = this.#others();
    const lagging = new Set(others.filter((id) => !hasApplied(this.#peer(id), announcement)));
    return this.#inputs
      .shardVoters()
      .some((voters) => 2 * voters.filter((id) => lagging.has(id)).length > voters.length);
  }

  /** Returns the highest value that a quorum has reached. This node has reached every value. */
  #quorumValue(conf: ConfState, valueOf: (peer: PeerAccess) => number): number {
    const ofMajority = (voters: readonly number[]): number =>
      voters
        .map((id) => (id === this.#inputs.nodeId ? Infinity : valueOf(this.#peer(id))))
        .sort((left, right) => right - left)[voters.length >> 1] ?? -Infinity;
    const { voters, votersOutgoing } = conf;
    const outgoing = votersOutgoing.length === 0 ? Infinity : ofMajority(votersOutgoing);
    return Math.min(ofMajority(voters), outgoing);
  }

  #others(): number[] {
    return [...membersOf(this.#inputs.systemConf())].filter((id) => id !== this.#inputs.nodeId);
  }

  #peer(id: number): PeerAccess {
    return this.#peers.getOrInsertComputed(id, () => ({
      versions: NO_VERSIONS,
      granted: NO_VERSIONS,
      answered: 0,
      grantEndMs: -Infinity,
      delegatedEndMs: -Infinity,
      request: 0,
      holdsUntilMs: this.#forgottenUntilMs,
      outdated: new Map(),
    }));
  }
}

function hasApplied(peer: PeerAccess, { kind, version, request }: Announcement): boolean {
  return peer.answered >= request && peer.granted[kind] >= version;
}
