// The typed outcomes of an operation, and the timeouts of waiting operations. Code must branch on
// these values and never on error text, because a script can return any text. See
// docs/internals/outcomes.md.
import { DbError } from "../base/errors.ts";
import { type LimitName, limits } from "../base/limits/limits.ts";
import { injectedBugs } from "../base/injected-bugs.ts";
import { ageMs, type Clock } from "../platform/clock.ts";

/** The outcome of an operation that gets an error instead of a reply from its command. */
export interface Failure {
  /**
   * "notDone" means that the operation has not taken effect and never will. "unknown" means that it
   * may have taken effect, or still may.
   */
  readonly outcome: "notDone" | "unknown";
  /**
   * The operation did not run because no leader was available, so the next leader may accept it.
   */
  readonly lacksLeader: boolean;
  /**
   * Its keys are too large for a cross-shard transaction, so it may succeed with fewer keys. This
   * is set only on the client's node.
   */
  readonly isTooLarge?: true;
  /** The cluster did not serve the operation in time, through no fault of the client. */
  readonly isTimeout?: boolean;
  /** The operation needs a corrupt value. This is not sent to other nodes. */
  readonly isCorrupt?: boolean;
  /** The error for the client, starting with its code, such as `TRYAGAIN ...`. */
  readonly error: string;
}

/** The outcome of an operation that has run. Its reply can be an error. */
export interface DoneOutcome {
  readonly outcome: "done";
  readonly reply: Uint8Array;
  /** The run time in microseconds, if the operation ran on this node and was timed. */
  usec?: number | undefined;
  /** The encoded operation that took this time. In a pipeline, it is the slowest one. */
  timed?: Uint8Array | undefined;
}

/** The result of submitting an operation. */
export type Outcome = DoneOutcome | Failure;

interface WaitPolicy {
  /** The name of the limit that is the timeout. Null if only an event ends the wait. */
  readonly limit: LimitName | null;
  /** The error code to use if the operation has certainly not run. */
  readonly code: "CLUSTERDOWN" | "LOADING" | "TRYAGAIN";
  readonly why: string;
}

/** What an operation is waiting for. docs/internals/outcomes.md describes each reason. */
export type WaitReason =
  | "leader"
  | "alone"
  | "replay"
  | "majority"
  | "answer"
  | "turn"
  | "overload"
  | "shard"
  | "route"
  | "access"
  | "lock"
  | "client";

const NO_LEADER = "there is no leader: a quorum is unreachable, or an election is in progress";

const WAIT_POLICIES: Readonly<Record<WaitReason, WaitPolicy>> = {
  leader: { limit: "leaderlessMsMax", code: "CLUSTERDOWN", why: NO_LEADER },
  alone: { limit: "noQuorumMsMax", code: "CLUSTERDOWN", why: NO_LEADER },
  replay: { limit: "leaderlessMsMax", code: "LOADING", why: "the leader is replaying its log" },
  majority: {
    limit: "commitMsMax",
    code: "CLUSTERDOWN",
    why: "leadership was lost before a quorum confirmed the command",
  },
  answer: {
    limit: "forwardReplyMsMax",
    code: "CLUSTERDOWN",
    why: "the leader did not respond in time",
  },
  turn: {
    limit: "earlierCommandWaitMsMax",
    code: "CLUSTERDOWN",
    why: "the shards running earlier commands on this connection did not respond",
  },
  overload: {
    limit: "earlierCommandWaitMsMax",
    code: "TRYAGAIN",
    why: "the cluster is overloaded, and earlier commands on this connection have taken too long",
  },
  shard: {
    limit: "txnStepMsMax",
    code: "CLUSTERDOWN",
    why: "a shard that owns keys of this command did not respond",
  },
  route: {
    limit: "forwardReplyMsMax",
    code: "CLUSTERDOWN",
    why: "this node is lagging and does not know yet which shard owns the keys",
  },
  access: {
    limit: "leaderlessMsMax",
    code: "CLUSTERDOWN",
    why: "this node is lagging and may not have the current users and scripts",
  },
  lock: {
    limit: "lockedMsMax",
    code: "TRYAGAIN",
    why: "a cross-shard transaction or slot migration has locked these keys for too long",
  },
  client: {
    limit: null,
    code: "CLUSTERDOWN",
    why: "the client closed its side of the connection while the command was waiting",
  },
};

/** Returns how long an operation may wait for the given reason. */
export function waitTimeoutMs(wait: WaitReason): number {
  const { limit } = WAIT_POLICIES[wait];
  return limit === null ? Infinity : limits[limit];
}

/**
 * Whether a write that may have run is too old to resend. The shard may have discarded its stored
 * reply, so it could run twice.
 */
export function isTooOldToResend(sinceMs: number, clock: Clock): boolean {
  return ageMs(clock, sinceMs) > limits.resendMsMax && !injectedBugs.resentAfterReplyExpiry;
}

/**
 * Returns the failure of an operation that has stopped waiting.
 *
 * @param mayHaveRun It is a write, and at least one attempt was not reported as "not done".
 */
export function waitFailure(wait: WaitReason, mayHaveRun: boolean): Failure {
  const { code, why, limit } = WAIT_POLICIES[wait];
  const isTimeout = limit !== null;
  if (mayHaveRun) return { ...uncertainFailure(why), isTimeout };
  const error = `${code} ${why}; the command was not executed`;
  return { outcome: "notDone", lacksLeader: code !== "TRYAGAIN", isTimeout, error };
}

/** Returns the failure of an operation that is rejected before it runs, or of a failed read. */
export function notExecuted(error: string): Failure {
  return { outcome: "notDone", lacksLeader: false, error };
}

/** Returns the failure of a write that may or may not take effect. */
export function uncertainFailure(why: string): Failure {
  const error = `UNCERTAIN ${why}; the write may or may not take effect`;
  return { outcome: "unknown", lacksLeader: false, error };
}

/**
 * The failure of a request in a protocol of an older feature level, which a node of the previous
 * release can send while it replays the log. COMPAT(beside 0.6.0)
 */
export const OUTDATED_SENDER: Failure = notExecuted(
  "TRYAGAIN this node has not caught up with its cluster yet",
);

/** The failure of a write whose latest attempt was rejected, but an earlier one may have run. */
export const REJECTED_ON_RETRY: Failure = uncertainFailure(
  "the current leader rejected the write, but a previous leader may have executed it",
);

/** Encodes a failure as a RESP error reply. */
export function replyOf({ error }: Failure): Uint8Array {
  return Buffer.from(`-${error}\r\n`);
}

/** Converts a failure to an exception whose message is the error reply. */
export function errorOf({ outcome, error }: Failure): DbError {
  return new DbError(outcome === "unknown" ? "UNCERTAIN" : "REFUSED", error);
}
