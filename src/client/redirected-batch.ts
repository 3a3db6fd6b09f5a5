// Collects the replies of a batch whose commands may be redirected with MOVED, and tracks the
// commands that must be sent again. A node redirects a batch only if it does not recognize the
// library, as when a user without `+client|setinfo` has renamed the connection.
import { DbError } from "../base/errors.ts";
import type { ReplyOrError } from "../resp/values.ts";
import { accessOf } from "./command-keys.ts";
import type { Command } from "./link.ts";
import { redirectionIn } from "./slot-router.ts";
import type { HostPort } from "./remote-connection.ts";

export class RedirectedBatch {
  readonly replies: ReplyOrError[] = [];
  /** The commands to send next. */
  pending: readonly Command[];
  /** The redirection target of the first pending command. Null if any node may be used. */
  address: HostPort | null = null;
  /** The positions of the pending commands in the batch. */
  #positions: readonly number[];
  readonly #size: number;

  constructor(commands: readonly Command[]) {
    this.pending = commands;
    this.#positions = commands.map((_, at) => at);
    this.#size = commands.length;
  }

  /** Whether some commands have their final reply. */
  get hasBegun(): boolean {
    return this.pending.length < this.#size;
  }

  /** Records the replies to the pending commands. */
  recordReplies(replies: readonly ReplyOrError[]): void {
    for (let at = 0; at < replies.length; at++) this.replies[this.#positions[at]!] = replies[at]!;
    this.address = redirectionIn(replies.find(isMoved))?.address ?? null;
    const again = this.address === null ? [] : toResend(this.pending, replies);
    this.pending = again.map((at) => this.pending[at]!);
    this.#positions = again.map((at) => this.#positions[at]!);
  }

  /** Records `error` as the reply of all pending commands. */
  fail(error: DbError): void {
    for (const position of this.#positions) this.replies[position] = error;
  }
}

/** Whether a reply redirects its command to another node. */
export function isMoved(reply: ReplyOrError): boolean {
  return redirectionIn(reply) !== null;
}

/**
 * Returns the positions of the commands to send again: the redirected ones, and later reads of
 * their keys, because a node may redirect a write and still serve the next read. The list is empty
 * if a later write to a key of these commands has already run, because the order can no longer be
 * restored. The redirected commands then keep their error, and have no effect.
 */
function toResend(commands: readonly Command[], replies: readonly ReplyOrError[]): number[] {
  if (commands[0]?.[0] === "MULTI") {
    return replies.at(-1) instanceof DbError ? commands.map((_, at) => at) : [];
  }
  const again: number[] = [];
  const keys = new Set<string>();
  let usesAllKeys = false;
  for (let at = replies.findIndex(isMoved); at < commands.length; at++) {
    const access = accessOf(commands[at]!);
    if (!isMoved(replies[at]!)) {
      if (access.isWrite && usesAllKeys) return [];
      if (access.keys !== "all" && !access.keys.some((key) => keys.has(key))) continue;
      if (access.isWrite) return [];
    }
    again.push(at);
    if (access.keys === "all") usesAllKeys = true;
    else for (const key of access.keys) keys.add(key);
  }
  return again;
}
