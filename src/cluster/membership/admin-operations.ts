// Runs admin operations that need a leader: removing a node, transferring leadership and killing a
// script. Any node accepts them, and forwards them to the leader.
import { DbError } from "../../base/errors.ts";
import { RUNBOOK } from "../../base/runbook.ts";
import { AdminAction, AdminOutcome } from "../../transport/generated/messages.ts";
import type { AdminReply, AdminRequest } from "../../transport/peer-message.ts";
import type { PeerTransport } from "../../transport/peer-transport.ts";
import type { MembershipLeader } from "./membership-leader.ts";
import { memberOf } from "./member-list.ts";
import type { Replica } from "../../replica/replica.ts";
import type { CommandTxns } from "../transactions/command-txns.ts";
import type { LongScript } from "../../replica/scripts/long-script.ts";
import type { Identity } from "../data-dir/identity.ts";
import type { NodeEnvironment } from "../node-environment.ts";
import type { LocalShards } from "../local-shards.ts";
import type { RemoteShards } from "../routing/remote-shards.ts";
import type { MemberDirectory } from "./member-directory.ts";
import type { TickWaiters } from "./tick-waiters.ts";

/**
 * How long the leader waits for an operation to finish. A removal that takes longer is reported as
 * uncertain.
 */
const OPERATION_MS_MAX = 5_000;
/** The timeout for the leader's reply, which includes the time that the leader itself waits. */
const REPLY_MS_MAX = 7_000;
/**
 * How long a rejected removal is retried. Obstacles such as an election or a previous removal often
 * end within this time.
 */
const REMOVAL_RETRY_MS_MAX = 1_500;
/** How long to wait for a leader, because an election may be in progress. */
const LEADER_MS_MAX = 3_000;
/**
 * The delay before a retry. A newly elected leader serves only after it has applied its first
 * entry.
 */
const RETRY_DELAY_MS = 50;

const NOT_BUSY = "NOTBUSY No scripts in execution right now.";

interface AdminOperationsDeps {
  readonly environment: NodeEnvironment;
  readonly identity: Identity;
  readonly transport: PeerTransport;
  readonly shards: LocalShards;
  readonly members: MemberDirectory;
  readonly remoteShards: RemoteShards;
  readonly commandTxns: CommandTxns;
  readonly waiters: TickWaiters;
  readonly membershipLeader: MembershipLeader;
}

/**
 * Runs admin operations on the leader. Failures are thrown as a `DbError` whose message is the
 * error reply: `REFUSED` if nothing was done, or `UNCERTAIN` if the outcome is unknown.
 */
export class AdminOperations {
  readonly #deps: AdminOperationsDeps;

  constructor(deps: AdminOperationsDeps) {
    this.#deps = deps;
  }

  /** Removes a node from the cluster. If it is the leader, leadership is transferred first. */
  async remove(id: number): Promise<void> {
    if (this.#leader === id && this.#deps.shards.system.replica.conf.voters.length > 1) {
      await this.transferLeadership(0);
    }
    await this.#request(adminRequest(AdminAction.removeNode, id));
  }

  /** Throws the error with which {@link remove} would be rejected, without changing anything. */
  async checkRemoval(id: number): Promise<void> {
    await this.#request(adminRequest(AdminAction.removeNode, id, true));
  }

  /**
   * Transfers the leadership of the system shard, and waits until another node leads.
   *
   * @param to The ID of the target, or 0 for the most up-to-date voter.
   * @returns The ID of the leader afterward.
   */
  async transferLeadership(to: number): Promise<number> {
    const before = this.#leader;
    if (to !== 0 && to === before) return to;
    await this.#request(adminRequest(AdminAction.transferLeadership, to));
    const hasMoved = (): boolean => this.#leader !== 0 && this.#leader !== before;
    await this.#deps.waiters.waitUntil(hasMoved, LEADER_MS_MAX);
    return this.#leader;
  }

  /** Kills the long-running script or function, on the leaders of all shards. */
  async killScript(isFunction: boolean): Promise<void> {
    const request = adminRequest(isFunction ? AdminAction.killFunction : AdminAction.killScript, 0);
    const leaders = new Map(this.#leaders().map((leaderOf) => [leaderOf(), leaderOf]));
    const results = await Promise.allSettled(
      [...leaders.values()].map((leaderOf) => this.#request(request, leaderOf)),
    );
    if (results.some(({ status }) => status === "fulfilled")) return;
    const failures = results.flatMap((each) => (each.status === "rejected" ? [each.reason] : []));
    // NOTBUSY from one node is less informative than any other node's error.
    throw failures.find((error) => !isNotBusyError(error)) ?? failures[0];
  }

  /** Returns one function per shard, which returns the ID of that shard's current leader. */
  #leaders(): (() => number)[] {
    const { shards, remoteShards } = this.#deps;
    return [
      ...[...shards.values()].map(
        ({ replica }) =>
          () =>
            replica.leader,
      ),
      ...[...remoteShards.byId.values()].map((shard) => () => shard.leader),
    ];
  }

  /**
   * Runs an operation on this node if it leads the system shard, or any shard for killing a script.
   * Otherwise, replies that it must be sent elsewhere.
   */
  async handleRequest(request: AdminRequest): Promise<AdminReply> {
    const { action, nodeId, dryRun } = request;
    if (action === AdminAction.killScript || action === AdminAction.killFunction) {
      return this.#killHere(action === AdminAction.killFunction);
    }
    if (!this.#deps.shards.system.replica.serving) return reply(AdminOutcome.adminNotLeader);
    if (action === AdminAction.transferLeadership) return this.#transferFromHere(nodeId);
    if (action !== AdminAction.removeNode)
      return rejectedReply("ERR this node's release does not support that admin operation");
    return this.#removeHere(nodeId, dryRun);
  }

  async #removeHere(nodeId: number, dryRun: boolean): Promise<AdminReply> {
    const { members, waiters, membershipLeader, shards } = this.#deps;
    const { replica } = shards.system;
    const isDecided = (): boolean =>
      !replica.serving ||
      memberOf(members.appliedList, nodeId) === undefined ||
      membershipLeader.remove(nodeId, true) === null;
    await waiters.waitUntil(isDecided, REMOVAL_RETRY_MS_MAX);
    if (!replica.serving) return reply(AdminOutcome.adminNotLeader);
    const reason = membershipLeader.remove(nodeId, dryRun);
    if (reason !== null) return rejectedReply(`ERR ${reason}`);
    const isRemoved = (): boolean => memberOf(members.appliedList, nodeId) === undefined;
    if (dryRun || (await waiters.waitUntil(isRemoved, OPERATION_MS_MAX)))
      return reply(AdminOutcome.adminDone);
    return uncertain(
      `the removal of node ${nodeId} is not committed yet. It takes effect as soon as a quorum ` +
        "accepts it",
    );
  }

  async #killHere(isFunction: boolean): Promise<AdminReply> {
    const led = [...this.#deps.shards.values()].filter(({ replica }) => replica.serving);
    if (led.length === 0) return reply(AdminOutcome.adminNotLeader);
    const kills: Promise<AdminReply>[] = [];
    let rejection: string | null = null;
    for (const { replica } of led) {
      for (const txn of this.#deps.commandTxns.longScriptsOf(replica)) {
        const error = txn.scripts.kill(isFunction);
        if (error !== null) rejection ??= error;
        else
          kills.push(
            this.#awaitKill(
              () => txn.state === "committed",
              () => txn.state === "abandoned",
            ),
          );
      }
      const script = replica.longScript;
      if (script === null || script.hasFinished) continue;
      const error = script.kill(isFunction);
      if (error === null) kills.push(this.#confirmKill(replica, script));
      else rejection ??= error;
    }
    if (kills.length === 0) {
      return rejection === null
        ? reply(AdminOutcome.adminNotBusy, NOT_BUSY)
        : rejectedReply(rejection);
    }
    const replies = await Promise.all(kills);
    return replies.find(({ outcome }) => outcome !== AdminOutcome.adminDone) ?? replies[0]!;
  }

  /**
   * Waits until the entry with the error of a killed script is committed. If the leader changes
   * before that, the script runs again on the new leader, and must be killed there.
   */
  #confirmKill(replica: Replica, script: LongScript): Promise<AdminReply> {
    const { term } = replica;
    const isAbandoned = (): boolean =>
      replica.term !== term ||
      replica.leader !== replica.nodeId ||
      (script.entryIndex === 0 && replica.longScript !== script);
    const isCommitted = (): boolean =>
      script.entryIndex !== 0 && replica.commitIndex >= script.entryIndex;
    return this.#awaitKill(isCommitted, isAbandoned);
  }

  async #awaitKill(isCommitted: () => boolean, isAbandoned: () => boolean): Promise<AdminReply> {
    const isDecided = (): boolean => isAbandoned() || isCommitted();
    if (await this.#deps.waiters.waitUntil(isDecided, OPERATION_MS_MAX)) {
      return reply(isAbandoned() ? AdminOutcome.adminNotLeader : AdminOutcome.adminDone);
    }
    return uncertain(
      "the script was stopped, but a quorum has not confirmed this yet. If the leader changes, " +
        "the script runs again",
    );
  }

  async #transferFromHere(to: number): Promise<AdminReply> {
    const { replica } = this.#deps.shards.system;
    if (to === replica.nodeId) return reply(AdminOutcome.adminDone);
    if (to !== 0 && !replica.conf.voters.includes(to))
      return rejectedReply(`ERR node ${to} is not a voter, so it cannot become the leader`);
    if (await this.#deps.membershipLeader.transferLeadership(OPERATION_MS_MAX, to))
      return reply(AdminOutcome.adminDone);
    const who = to === 0 ? "no voter" : `node ${to}`;
    const does = to === 0 ? "can" : "cannot";
    return rejectedReply(
      `TRYAGAIN ${who} ${does} take over leadership now: check that the target is online and ` +
        "has caught up",
    );
  }

  get #leader(): number {
    return this.#deps.shards.system.replica.leader;
  }

  /**
   * Sends an operation to the leader, and retries if the leader changes.
   *
   * @param leaderOf Returns the ID of the node that must run the operation, or 0 if there is no
   *   leader.
   */
  async #request(request: AdminRequest, leaderOf = (): number => this.#leader): Promise<void> {
    const { clock } = this.#deps.environment;
    const isLed = (): boolean => leaderOf() !== 0;
    let endMs = Infinity;
    while (
      clock.monotonicMs() < endMs &&
      (await this.#deps.waiters.waitUntil(isLed, LEADER_MS_MAX))
    ) {
      const leader = leaderOf();
      const { outcome, detail } = await this.#sendTo(leader, request);
      if (outcome === AdminOutcome.adminDone) return;
      if (outcome !== AdminOutcome.adminNotLeader) {
        const code = outcome === AdminOutcome.adminUncertain ? "UNCERTAIN" : "REFUSED";
        throw new DbError(code, detail, { outcome });
      }
      endMs = Math.min(endMs, clock.monotonicMs() + LEADER_MS_MAX);
      await this.#deps.waiters.waitUntil(() => leaderOf() !== leader, RETRY_DELAY_MS);
    }
    const advice = `start the nodes that are down. If their data is lost, see ${RUNBOOK}`;
    throw new DbError("REFUSED", `CLUSTERDOWN no leader was found: ${advice}`);
  }

  async #sendTo(leader: number, request: AdminRequest): Promise<AdminReply> {
    if (leader === this.#deps.identity.nodeId) return this.handleRequest(request);
    const member = this.#deps.members.find(leader);
    if (member === undefined) return reply(AdminOutcome.adminNotLeader);
    try {
      const { host, peerPort } = member;
      const response = await this.#deps.transport.call(host, peerPort, request, REPLY_MS_MAX);
      if (response.kind === "adminReply") return response;
      return uncertain(`node ${leader} sent an unexpected reply`);
    } catch (error) {
      if (!(error instanceof DbError)) throw error;
      return uncertain(`the leader, node ${leader}, did not respond: ${error.message}`);
    }
  }
}

function adminRequest(
  action: AdminRequest["action"],
  nodeId: number,
  dryRun = false,
): AdminRequest {
  return { kind: "adminRequest", action, nodeId, dryRun };
}

function reply(outcome: AdminReply["outcome"], detail = ""): AdminReply {
  return { kind: "adminReply", outcome, detail };
}

/** Builds the reply to an admin operation that was rejected without any effect. */
export function rejectedReply(detail: string): AdminReply {
  return reply(AdminOutcome.adminRefused, detail);
}

function uncertain(why: string): AdminReply {
  return reply(AdminOutcome.adminUncertain, `UNCERTAIN ${why}`);
}

function isNotBusyError(error: unknown): boolean {
  return error instanceof DbError && error.facts["outcome"] === AdminOutcome.adminNotBusy;
}
