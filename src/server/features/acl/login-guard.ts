// Slows down password guessing. Replies to wrong passwords are delayed exponentially, and each
// address may have only a few such replies pending. A correct password is otherwise answered
// without delay.
import { hash } from "node:crypto";
import { isIPv6 } from "node:net";
import { limits } from "../../../base/limits/limits.ts";

/** The delay after the first failure. It doubles with each further failure. */
const FIRST_DELAY_MS = 50;
/** The failures of an address or user are forgotten after this long without another one. */
const FAILURE_EXPIRY_MS = 60_000;
/** The maximum size of each map. The least recently used entry is dropped first. */
const TRACKED_MAX = 4096;

/** The failed attempts from an address, or for a user. */
interface Failures {
  /**
   * The digests of the distinct wrong passwords. Repeats do not count, because an application that
   * keeps sending an old password is not guessing.
   */
  readonly tried: Set<string>;
  lastMs: number;
  /** The number of guesses whose delay is still running. Disconnecting does not reduce it. */
  pending: number;
}

/** An authentication attempt whose password has been checked. */
export interface LoginAttempt {
  /** The client's address and port. */
  readonly remote: string;
  readonly user: string;
  readonly password: Uint8Array;
  readonly isCorrect: boolean;
}

/** The delay before the reply to a wrong password. Call `release` when the delay has elapsed. */
export interface DelayedReply {
  readonly delayMs: number;
  readonly release: () => void;
}

/**
 * Tracks failed authentication attempts by address and by user, in bounded memory.
 *
 * A delay alone would not help, because a missing quick reply reveals that the guess was wrong.
 * Attackers are slowed down by the limit on pending guesses. A user that has authenticated from an
 * address before has its own count there, so that other clients' guesses cannot lock it out. Times
 * are monotonic milliseconds.
 */
export class LoginGuard {
  readonly #addresses = new Map<string, Failures>();
  readonly #users = new Map<string, Failures>();
  /** The counts of the pairs of address and user that have authenticated successfully. */
  readonly #known = new Map<string, Failures>();

  /**
   * Records an attempt and decides how to reply to it.
   *
   * @returns Null to reply immediately, a delay for a wrong password, or `refuse` if too many
   *   guesses are pending. In the last case, reject the attempt even if the password is correct.
   */
  recordAttempt(
    { remote, user, password, isCorrect }: LoginAttempt,
    nowMs: number,
  ): DelayedReply | "refuse" | null {
    const source = sourceOf(remote);
    // The name is untrusted, so a long one is hashed. Neither form is a prefix of another name's.
    const name =
      user.length <= 40 ? `${user.length}:${user}` : digestOf(Buffer.from(user, "latin1"));
    const pair = `${source} ${name}`;
    const known = this.#known.get(pair);
    const counter = known ?? this.#addresses.get(source);
    const isFull = counter !== undefined && counter.pending >= limits.loginGuessesMax;
    const guess =
      isCorrect && !isFull ? "" : digestOf(Buffer.concat([Buffer.from(name), password]));
    const isRepeated = counter?.tried.has(guess) === true;
    if (isFull && !isRepeated) return "refuse";
    if (isCorrect) {
      remember(this.#known, pair, known ?? { tried: new Set(), lastMs: nowMs, pending: 0 });
      return null;
    }
    const from = recordFailure(this.#addresses, source, guess, nowMs);
    const of = recordFailure(this.#users, name, guess, nowMs);
    const own = known === undefined ? from : recordFailure(this.#known, pair, guess, nowMs);
    const count = Math.max(from.tried.size, of.tried.size);
    const delayMs = Math.min(FIRST_DELAY_MS * 2 ** (count - 1), limits.loginDelayMsMax);
    if (isRepeated) return { delayMs, release() {} };
    own.pending++;
    return { delayMs, release: () => void own.pending-- };
  }

  /** The number of tracked addresses, users and pairs. */
  get size(): number {
    return this.#addresses.size + this.#users.size + this.#known.size;
  }
}

function digestOf(bytes: Uint8Array): string {
  return hash("sha256", bytes, "base64");
}

/** Records a wrong password, after forgetting failures that have expired. */
function recordFailure(
  all: Map<string, Failures>,
  name: string,
  guess: string,
  nowMs: number,
): Failures {
  const failures = all.get(name) ?? { tried: new Set(), lastMs: nowMs, pending: 0 };
  if (nowMs - failures.lastMs >= FAILURE_EXPIRY_MS) failures.tried.clear();
  failures.lastMs = nowMs;
  // More guesses would not increase the delay.
  if (failures.tried.size < limits.loginGuessesMax) failures.tried.add(guess);
  remember(all, name, failures);
  return failures;
}

/** Reinserts an entry, so that the map is in least recently used order, and bounds its size. */
function remember(all: Map<string, Failures>, name: string, failures: Failures): void {
  all.delete(name);
  all.set(name, failures);
  if (all.size > TRACKED_MAX) all.delete(all.keys().next().value!);
}

/**
 * Returns the address without its port. For IPv6, returns the /64 network, because one host can
 * control all of it.
 */
function sourceOf(remote: string): string {
  const colon = remote.lastIndexOf(":");
  const address = colon < 0 ? remote : remote.slice(0, colon);
  if (!address.includes(":")) return address;
  if (address.includes(".") || !isIPv6(address)) return address.replace(/^::ffff:/i, "");
  const [start = "", end] = address.split("::");
  const groups = start.split(":").filter((group) => group !== "");
  const last = end === undefined ? [] : end.split(":").filter((group) => group !== "");
  while (groups.length + last.length < 8) groups.push("0");
  return [...groups, ...last].slice(0, 4).join(":");
}
