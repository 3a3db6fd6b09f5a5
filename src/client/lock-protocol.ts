// Acquires, renews and releases a lock, with the lock commands (KV.LOCK) or, if a cluster lacks
// them, with WATCH. Both methods write the same keys in the same format, so their holders exclude
// each other.
import { DbError } from "../base/errors.ts";
import type { Command, DatabaseLink, LinkSession } from "./link.ts";
import { commit } from "./transactions/commit.ts";
import { valueOrThrow } from "../resp/values.ts";

/** A request for a lock. */
export interface LockRequest {
  readonly key: string;
  /**
   * A random ID. It lets a retry recognize a lock that was acquired although the reply was lost.
   */
  readonly owner: string;
  readonly ttlMs: number;
}

/** An acquired lock, with the commands that renew and release it. */
export interface LockGrant {
  readonly fence: number;
  /** The minimum remaining lease, counted from when the request was sent. */
  readonly leftMs: number;
  /** Replies with 0 or null if the lock is lost. */
  readonly renewal: Command;
  readonly release: Command;
}

/** The result of one attempt. `changed` means that a watched key changed; the lock may be free. */
export type LockAttemptResult = LockGrant | "held" | "changed";

/**
 * The codes with which KV.LOCK is rejected by a node of an older release, by a cluster during its
 * upgrade, and for a user who may use only WATCH. If such an error has another cause, the WATCH
 * fallback fails with it too.
 */
const MAY_LACK_COMMAND: ReadonlySet<string> = new Set(["ERR", "TRYAGAIN", "NOPERM"]);

/** The links whose cluster is known to have the lock commands. A cluster never loses them again. */
const linksWithLockCommands = new WeakSet<DatabaseLink>();

/** Whether the cluster is known to support the lock commands. */
export function hasLockCommands(link: DatabaseLink): boolean {
  return linksWithLockCommands.has(link);
}

/**
 * Builds KV.LOCK. It names the counter key, because the WATCH fallback and older releases take
 * their fencing tokens from it.
 */
export function lockCommand({ key, owner, ttlMs }: LockRequest): Command {
  return ["KV.LOCK", key, owner, ttlMs, "COUNTER", counterOf(key)];
}

/** Tries once to acquire a lock, without waiting. */
export async function tryAcquireLock(
  link: DatabaseLink,
  session: LinkSession,
  request: LockRequest,
): Promise<LockAttemptResult> {
  const { key, owner, ttlMs } = request;
  const [reply] = await session.callAll([lockCommand(request)], false);
  if (
    !linksWithLockCommands.has(link) &&
    reply instanceof DbError &&
    MAY_LACK_COMMAND.has(reply.code)
  ) {
    return tryAcquireByWatch(session, request);
  }
  const fence = valueOrThrow(reply!) as number | null;
  linksWithLockCommands.add(link);
  if (fence === null) return "held";
  const renewal = ["KV.RENEW", key, owner, ttlMs];
  return { fence, leftMs: ttlMs, renewal, release: ["KV.UNLOCK", key, owner] };
}

/**
 * Sets the lock and its counter in one transaction, so fencing tokens increase with each holder.
 */
async function tryAcquireByWatch(
  session: LinkSession,
  request: LockRequest,
): Promise<LockAttemptResult> {
  const { key, owner, ttlMs } = request;
  const counter = counterOf(key);
  const reads = [["WATCH", key, counter], ["GET", key], ["GET", counter], ["PTTL", key], ["TIME"]];
  const [, present, last, leftMs, time] = (await session.callAll(reads, false)).map(valueOrThrow);
  if (present !== null) {
    await session.callAll([["UNWATCH"]], false);
    const holder = String(present);
    return holder.endsWith(owner) ? watchedGrant(request, holder, Number(leftMs)) : "held";
  }
  // Use the server's time as a lower bound, because eviction or FLUSHALL may have deleted the
  // counter.
  const [seconds, usec] = time as readonly string[];
  const nowMs = Number(seconds) * 1000 + Math.floor(Number(usec) / 1000);
  const fence = Math.max(Number(last ?? 0) + 1, nowMs);
  const holder = `${fence} ${owner}`;
  const writes = [
    ["SET", counter, fence],
    ["SET", key, holder, "PX", ttlMs],
  ];
  return (await commit(session, writes)) === null
    ? "changed"
    : watchedGrant(request, holder, ttlMs);
}

function watchedGrant({ key, ttlMs }: LockRequest, holder: string, leftMs: number): LockGrant {
  return {
    fence: Number.parseInt(holder, 10),
    leftMs,
    renewal: ["SET", key, holder, "IFEQ", holder, "PX", ttlMs],
    release: ["DELEX", key, "IFEQ", holder],
  };
}

/** The key that stores the last fencing token of a lock. */
export function counterOf(key: string): string {
  return `${key}:fence`;
}
