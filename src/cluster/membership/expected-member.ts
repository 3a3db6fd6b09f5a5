// Keeps a member that has lost its data from serving a second cluster at its old address. The other
// members poll that address, and the handshake proves that they have the cluster secret.
// See docs/internals/membership.md.
import { DbError } from "../../base/errors.ts";
import { injectedBugs } from "../../base/injected-bugs.ts";
import { sleep } from "../../platform/clock.ts";
import type { ReplicaSet } from "../../replica/replica-set.ts";
import type { PeerAddress } from "../../transport/dialer.ts";
import type { CallOrigin } from "../../transport/peer-handler.ts";
import type { StatusRequest } from "../../transport/peer-message.ts";
import type { Identity } from "../data-dir/identity.ts";
import { lockDirectory } from "../data-dir/lock-directory.ts";
import { readWholeFile, replaceFile } from "../data-dir/small-file.ts";
import type { LocalShards } from "../local-shards.ts";
import { clusterName } from "../names.ts";
import type { NodeEnvironment } from "../node-environment.ts";
import { countHosts } from "../rebalance/placement/failure-domains.ts";
import { DISCOVERY_MS } from "./discovery-times.ts";
import type { MemberDirectory } from "./member-directory.ts";
import { RESTORED_TOKEN } from "./member-list.ts";
import { OTHER_CLUSTER_FILE, REMOVED_DIRECTORY, writeRemovalMarker } from "./rejoin.ts";

const CHECK_EVERY_MS = 50;

/** A member of some cluster that has polled this node's address. */
interface Seeker extends CallOrigin {
  /** Where it listens. A node of release 0.6.0 does not tell. COMPAT(beside 0.6.0) */
  readonly address: StatusRequest["address"];
}

interface RunningNode {
  readonly identity: Identity;
  readonly shards: LocalShards;
  readonly replicas: ReplicaSet;
  readonly memberDirectory: MemberDirectory;
}

/** Tracks whether a cluster expects one of its members at this node's address. */
export class ExpectedMember {
  /** The member that polled most recently, or null if none has. */
  seeker: Seeker | null = null;
  readonly #environment: NodeEnvironment;
  readonly #directory: string;
  #waitMs: number;
  #listeningMs = 0;
  #isStopping = false;

  /**
   * @param waitMs How long after opening its peer port the node waits for a poll.
   * @returns Null if `waitMs` is absent, because the node cannot have peers.
   */
  static of(
    environment: NodeEnvironment,
    directory: string,
    waitMs: number | undefined,
  ): ExpectedMember | null {
    if (waitMs === undefined || injectedBugs.emptiedNodeCreatesCluster) return null;
    return new ExpectedMember(environment, directory, waitMs);
  }

  private constructor(environment: NodeEnvironment, directory: string, waitMs: number) {
    this.#environment = environment;
    this.#directory = directory;
    this.#waitMs = waitMs;
  }

  onListening(): void {
    this.#listeningMs = this.#environment.clock.monotonicMs();
  }

  /**
   * Called when a node that claims to be a member has tried to connect. That proves nothing, but if
   * it is true, a poll follows.
   */
  onDialed(): void {
    this.#waitMs = Math.max(this.#waitMs, DISCOVERY_MS);
  }

  onPoll(origin: CallOrigin, { address }: StatusRequest): void {
    this.seeker = { ...origin, address };
  }

  /** Resolves to the seeker as soon as there is one, or to null when the wait is over. */
  async wait(): Promise<Seeker | null> {
    const { clock, scheduler } = this.#environment;
    for (;;) {
      const leftMs = this.#listeningMs + this.#waitMs - clock.monotonicMs();
      if (this.seeker !== null || leftMs <= 0) return this.seeker;
      await sleep(scheduler, Math.min(CHECK_EVERY_MS, Math.ceil(leftMs)));
    }
  }

  /** Returns where to ask to join. A seeker that gave no address may have this node's port. */
  seeds(ownPort: number): PeerAddress[] {
    if (this.seeker === null) return [];
    const { address, remote } = this.seeker;
    if (address !== undefined) return [{ host: address.host, port: address.peerPort }];
    return [{ host: hostOf(remote), port: ownPort }];
  }

  /** Explains why a node that could otherwise create a cluster waits to join one. */
  get waitReason(): string {
    const { seeker } = this;
    const why = seeker === null ? "a cluster has expected a member here" : describe(seeker);
    return (
      `${why}. If this node does not join, restart it with --join and a member's address. To ` +
      "create a new cluster instead, stop the old one and use an empty data directory"
    );
  }

  /** Whether the directory's cluster was given up for another one, so that it must create none. */
  async hasYielded(): Promise<boolean> {
    const { disk } = this.#environment;
    if (!(await disk.list(this.#directory)).includes(REMOVED_DIRECTORY)) return false;
    const aside = await disk.list(`${this.#directory}/${REMOVED_DIRECTORY}`);
    return aside.includes(OTHER_CLUSTER_FILE);
  }

  /** Returns the error with which an earlier run stopped for another cluster, or null. */
  async earlierConflict(): Promise<DbError | null> {
    const [{ disk }, directory] = [this.#environment, this.#directory];
    const bytes = await readWholeFile(disk, directory, OTHER_CLUSTER_FILE).catch(
      async (error: unknown) => {
        // Locking explains why a directory cannot be used.
        await (await lockDirectory(disk, directory)).release();
        throw error;
      },
    );
    return bytes === null ? null : new DbError("OTHER_CLUSTER", Buffer.from(bytes).toString());
  }

  /**
   * Records that this node must no longer serve its cluster.
   *
   * @param isEmpty Whether it has no keys. Its files are then moved aside, and it joins the seeker.
   * @returns The error that explains this.
   */
  async record(seeker: Seeker, identity: Identity, isEmpty: boolean): Promise<DbError> {
    const [{ disk }, directory] = [this.#environment, this.#directory];
    const advice = isEmpty
      ? "It has no keys, so restart it to join that cluster"
      : `Its data is unchanged. To join that cluster, start the node with --join and an empty ` +
        `data directory, and save the keys that it lacks with kvorum export FILE --from ` +
        `${directory}. To keep this node's cluster instead, give it another address or cluster ` +
        `secret, or stop the other cluster, and delete ${directory}/${OTHER_CLUSTER_FILE}`;
    const own = clusterName(identity.clusterId);
    const text = `${describe(seeker)}, but this node has created cluster ${own}. ${advice}`;
    if (isEmpty) await writeRemovalMarker(disk, directory, identity);
    await replaceFile(disk, directory, OTHER_CLUSTER_FILE, Buffer.from(text));
    return new DbError("OTHER_CLUSTER", text);
  }

  /** Stops a running node, if a member of another cluster has polled it. */
  stop(node: RunningNode): void {
    if (this.seeker === null || this.#isStopping) return;
    this.#isStopping = true;
    const { replica } = node.shards.system;
    const isEmpty =
      node.memberDirectory.memberList.lastId <= 1 &&
      node.shards.size === 1 &&
      replica.serving &&
      replica.appliedIndex === replica.lastIndex &&
      replica.keyspace.stats().keys === 0;
    // Stop the replicas first, so that nothing more is acknowledged.
    node.replicas.stop();
    const { onFatal } = this.#environment;
    this.record(this.seeker, node.identity, isEmpty).then(onFatal, onFatal);
  }
}

/**
 * Whether a node's cluster may be an accident. A cluster that has several hosts or was restored is
 * what its operator intended, so the other cluster's member list must be out of date.
 */
export function mayBeAccidental({ memberDirectory }: RunningNode): boolean {
  const { memberList, failureDomainOf } = memberDirectory;
  const ids = [...memberDirectory.ids(), ...memberList.members.map(({ id }) => id)];
  return (
    countHosts([memberDirectory.self.id, ...ids], failureDomainOf) === 1 &&
    memberList.members.every(({ token }) => token !== RESTORED_TOKEN)
  );
}

function describe({ nodeId, clusterId, remote }: Seeker): string {
  const who = `node ${nodeId} of cluster ${clusterName(clusterId)} on ${hostOf(remote)}`;
  return `${who} expects a member at this node's address`;
}

function hostOf(remote: string): string {
  return remote.replace(/^\[?(.*?)\]?:\d+$/, "$1");
}
