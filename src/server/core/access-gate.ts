// Delays commands while this node's copy of the users or scripts may be out of date, and announces
// changes to them. See docs/internals/access-leases.md.
import { DbError } from "../../base/errors.ts";
import { failpoints } from "../../base/failpoints.ts";
import { injectedBugs } from "../../base/injected-bugs.ts";
import { strict } from "../../base/invariant.ts";
import { limits } from "../../base/limits/limits.ts";
import {
  type AccessKind,
  type AnnouncementScope,
  versionNameOf,
} from "../../cluster/access-lease.ts";
import type { Scheduler, Timer } from "../../platform/clock.ts";
import { waitFailure, type WaitReason, waitTimeoutMs } from "../../replica/outcome.ts";
import type { Args } from "../../resp/args.ts";
import { argsFrom } from "../../resp/args-builder.ts";
import { type CommandEntry, ONCE_ARGUMENTS } from "./command-entry.ts";
import type { SystemData } from "./system-data.ts";
import type { GatedNode, RespServerOptions } from "./server-options.ts";
import { callsFunction } from "./transaction-state.ts";
import type { WaitingSession } from "./input-holds.ts";
import type { SessionState } from "./session-state.ts";
import type { UserDirectory } from "./users.ts";
import type { Evidence } from "../report/health/evidence.ts";

/** Waits are counted in steps, so that a stall of this node does not use them up. */
const STEP_MS = 100;
/** The scripting commands that use no stored script or function. */
const UNSTORED: ReadonlySet<string> = new Set(["eval", "eval_ro", "script|kill", "function|kill"]);
/** Health checks never wait. */
const PROBES: ReadonlySet<string> = new Set(["ping", "info"]);
/** The commands that change users or scripts, but have no `write` flag. */
const CHANGES: ReadonlySet<string> = new Set([
  "acl|setuser",
  "acl|deluser",
  "script|load",
  "script|flush",
]);
/** The commands that reveal keys, values or code, other than data and Pub/Sub commands. */
const DATA_SOURCES: ReadonlySet<string> = new Set([
  ...["kv.changes", "kv.record", "kv.follow|part", "monitor", "psync", "sync", "client|tracking"],
  ...["slowlog|get", "hotkeys|get", "cluster|getkeysinslot", "kv.shard|prefixes"],
  ...["pubsub|channels", "pubsub|shardchannels", "function|dump", "function|list", "script|show"],
]);
const UNCONFIRMED =
  "UNCERTAIN the change is stored, but some nodes did not confirm it, and may not enforce it " +
  "until they reconnect. See kvorum status";

interface GatedServer {
  readonly scheduler: Scheduler;
  readonly systemData: SystemData;
  readonly removalError: string | null;
  readonly sessions: ReadonlyMap<number, WaitingSession>;
  readonly users: UserDirectory;
  readonly replies: { resumeSoon(session: WaitingSession): void; scheduleFlush(): void };
  readonly cron: { readonly evidence: Evidence };
  findCommand(args: Args): CommandEntry | undefined;
  readonly options: Pick<RespServerOptions, "accessGraceMs">;
}

interface HeldCommand {
  readonly usesScripts: boolean;
  /** Whether the command needs a quorum anyway. Otherwise, it runs when its short wait ends. */
  readonly needsQuorum: boolean;
  waitedMs: number;
}

export class AccessGate {
  /** Whether the commands of the current input batch must pass {@link check}. */
  isClosed = false;
  readonly #server: GatedServer;
  readonly #held = new Map<WaitingSession, HeldCommand>();
  readonly #logins: (() => void)[] = [];
  readonly #node: GatedNode;
  #timer: Timer | null = null;
  /** How long commands have waited since this node was last current. */
  #closedMs = 0;
  /** Why this node cannot confirm its users, or null if it can, and how long that has lasted. */
  #doubt: string | null = null;
  #doubtMs = 0;

  constructor(server: GatedServer, node: GatedNode) {
    this.#server = server;
    this.#node = node;
    node.accessLease.use(() => this.#release());
  }

  /** Called at the start of each input batch. */
  startBatch(session: WaitingSession): void {
    const lease = this.#node.accessLease;
    strict.invariant?.(!lease.isPermanent || lease.isCurrent(true), "a permanent lease is current");
    const isOutdated = !lease.isPermanent && this.#isOutdated(true);
    this.isClosed = isOutdated || session.holds.accessError !== null;
  }

  /** Returns true if the command may proceed, false if it has to wait, or an error. */
  check(session: WaitingSession, entry: CommandEntry, args: Args): boolean | string {
    const { holds, state } = session;
    const inner = entry.isOnce ? this.#server.findCommand(argsFrom(args, ONCE_ARGUMENTS)) : entry;
    const usesScripts = needsScripts(state, inner);
    if (!usesScripts && state.user === this.#server.users.owner) return true;
    const needsQuorum =
      needsQuorumFor(session, entry) || (exposesData(session, entry) && this.#doubts(session));
    if (needsQuorum && holds.accessError !== null) return holds.accessError;
    if (!this.#isOutdated(usesScripts) || PROBES.has(entry.name)) return true;
    if (!needsQuorum && this.#hasGivenUp) return true;
    failpoints.reached?.("access.blocked");
    this.#held.set(session, { usesScripts, needsQuorum, waitedMs: 0 });
    holds.awaitsAccess = true;
    holds.pause(true);
    this.#startWaiting();
    return false;
  }

  /** Whether this node knows of a change of users that it has not applied. */
  get lacksUserChange(): boolean {
    return this.#node.accessLease.isBehind(false) && this.#isOutdated(false);
  }

  /** Whether the lease and the grace period after it have ended. */
  get #hasLapsed(): boolean {
    const { accessGraceMs } = this.#server.options;
    return this.#isOutdated(false) && this.#node.accessLease.expiredMs >= accessGraceMs;
  }

  /** Whether a session may have lost its permissions without this node having applied that. */
  #doubts({ state }: WaitingSession): boolean {
    if (state.user === this.#server.users.owner) return false;
    // A node that has heard of a change can also receive the data that was written after it.
    return this.lacksUserChange || (this.#hasLapsed && isRevocable(state, this.#server.users));
  }

  /** Closes the doubtful connections that receive data without requesting it. */
  #closeReceivers(): void {
    for (const session of [...this.#server.sessions.values()]) {
      // An observer belongs to client-side caching, whose invalidations name keys.
      const { receivesPushes, observer } = session.state;
      if ((receivesPushes || observer !== null) && this.#doubts(session)) session.destroy();
    }
  }

  /** For credentials that no session checks. Returns null if they can be checked immediately. */
  whenUsersRefreshed(): Promise<void> | null {
    if (!this.#isOutdated(false) || this.#hasGivenUp) return null;
    this.#startWaiting();
    return new Promise((resolve) => {
      this.#logins.push(resolve);
    });
  }

  /**
   * Whether commands that need no quorum have waited long enough. A node that knows of a change is
   * about to apply it, unless it is cut off, so they wait longer there.
   */
  get #hasGivenUp(): boolean {
    const isBehind = this.#node.accessLease.isBehind(true);
    return this.#closedMs >= (isBehind ? limits.leaderlessMsMax : limits.accessRefreshMsMax);
  }

  #isOutdated(withScripts: boolean): boolean {
    if (this.#node.accessLease.isCurrent(withScripts)) return false;
    // Until the users are loaded, the access control restricts commands instead.
    return this.#server.systemData.isLoaded && this.#server.removalError === null;
  }

  #startWaiting(): void {
    if (this.#timer !== null) return;
    const { scheduler } = this.#server;
    this.#timer = scheduler.after(STEP_MS, () => this.#step());
    scheduler.soon(() => this.#node.accessLease.renew());
  }

  /**
   * Call this after a change of the system data has been applied locally. Resolves when the change
   * holds on every node that can serve.
   *
   * @throws DbError `UNCERTAIN` if that cannot be established.
   */
  async announce(kind: AccessKind): Promise<void> {
    if (!(await this.tryAnnounce(kind))) throw new DbError("UNCERTAIN", UNCONFIRMED);
  }

  /** Like {@link announce}, but resolves with whether it has succeeded. */
  async tryAnnounce(kind: AccessKind, scope: AnnouncementScope = "known"): Promise<boolean> {
    const { systemData } = this.#server;
    const node = this.#node;
    if (node.system.replica.isAlone) return true;
    if (injectedBugs.scriptChangeNotAnnounced && kind === "scripts") return true;
    const name = versionNameOf(kind);
    const version = systemData.get(name);
    try {
      // If the comparison fails, another increment has followed the change, which serves as well.
      await systemData.compareAndSet(name, version, `${Number(version) + 1}`);
    } catch (error) {
      if (!(error instanceof DbError)) throw error;
      return false;
    }
    return node.accessLease.announce(kind, scope);
  }

  #step(): void {
    let isPeerBusy = false;
    this.#node.heartbeats.forEachBusy(() => (isPeerBusy = true));
    if (this.#held.size + this.#logins.length > 0 || this.lacksUserChange)
      this.#closedMs += STEP_MS;
    // A peer that has announced long work grants the lease when it has finished.
    for (const held of this.#held.values()) held.waitedMs += isPeerBusy ? 0 : STEP_MS;
    if (this.#countsDoubt && !isPeerBusy) {
      this.#doubtMs += STEP_MS;
      if (this.#doubtMs >= limits.leaderlessMsMax) this.#closeReceivers();
    }
    this.#release();
    this.#timer = null;
    if (this.#held.size + this.#logins.length > 0 || this.#countsDoubt) this.#startWaiting();
  }

  /** Whether this node cannot confirm its users, and has not yet closed connections for that. */
  get #countsDoubt(): boolean {
    return (this.lacksUserChange || this.#hasLapsed) && this.#doubtMs < limits.leaderlessMsMax;
  }

  /** Resumes the sessions whose commands can run or have waited long enough. */
  #release(): void {
    const { system } = this.#node;
    if (!this.#isOutdated(true)) this.#closedMs = 0;
    const version = this.#server.systemData.get(versionNameOf("users"));
    const lapse = this.#hasLapsed ? "no lease" : null;
    // A node that keeps applying changes is making progress.
    const doubt = this.lacksUserChange ? `behind at ${version}` : lapse;
    if (doubt !== this.#doubt) this.#doubtMs = 0;
    this.#doubt = doubt;
    if (this.#countsDoubt) this.#startWaiting();
    if (!this.#isOutdated(false) || this.#hasGivenUp) {
      for (const resolve of this.#logins.splice(0)) resolve();
    }
    const reason: WaitReason = system.replica.waitReason ?? "access";
    for (const [session, { usesScripts, needsQuorum, waitedMs }] of this.#held) {
      const isOpen = !this.#isOutdated(usesScripts) || session.closed;
      if (!needsQuorum) {
        if (!isOpen && !this.#hasGivenUp) continue;
      } else if (session.isAbandoned(0, waitedMs) && waitedMs > STEP_MS)
        this.#fail(session, "client");
      else if (!isOpen) {
        if (waitedMs < waitTimeoutMs(reason) || session.awaitsOutcome()) continue;
        this.#fail(session, reason);
      }
      this.#held.delete(session);
      session.holds.awaitsAccess = false;
      this.#server.replies.resumeSoon(session);
      this.#server.replies.scheduleFlush();
    }
  }

  #fail(session: WaitingSession, reason: WaitReason): void {
    const failure = waitFailure(reason, false);
    this.#server.cron.evidence.onFailure(failure);
    session.holds.accessError = failure.error;
  }
}

/** The definitions of search indexes, which a flush drops, share the version of the scripts. */
function needsScripts({ transaction }: SessionState, entry: CommandEntry | undefined): boolean {
  if (entry === undefined) return false;
  const { description, name, isFlush } = entry;
  if (name === "exec" || name === "kv.preview")
    return transaction?.entries.some((each) => each.isFlush || callsFunction(each)) === true;
  const { group } = description;
  return isFlush || group === "search" || (group === "scripting" && !UNSTORED.has(name));
}

function needsQuorumFor({ state }: WaitingSession, entry: CommandEntry): boolean {
  if (entry.isScript || entry.isOnce || entry.name === "watch") return true;
  const { transaction } = state;
  const isStale = state.readConsistency.consistency === "stale";
  if (entry.name === "exec") return transaction !== null && (transaction.writes || !isStale);
  // The permissions for queued commands are checked again at EXEC.
  if (transaction !== null) return false;
  if (entry.description.group === "search") return true;
  return entry.isWrite || (entry.data !== null && !isStale) || CHANGES.has(entry.name);
}

/** Whether a command that needs no quorum can return data, or exchange messages. */
function exposesData({ state }: WaitingSession, entry: CommandEntry): boolean {
  if (state.transaction !== null) return entry.name === "exec" || entry.name === "kv.preview";
  return entry.data !== null || entry.channels !== null || isDataSource(entry);
}

/** See {@link DATA_SOURCES}. */
export function isDataSource({ name }: CommandEntry): boolean {
  return DATA_SOURCES.has(name) || name.startsWith("kv.backup|");
}

/** Whether a session owes its access to a credential, which another node may have revoked. */
export function isRevocable(state: SessionState, users: UserDirectory): boolean {
  if (!state.authenticated || state.user === users.owner) return false;
  return !users.isOpen || state.user.name !== users.defaultUser.name;
}
