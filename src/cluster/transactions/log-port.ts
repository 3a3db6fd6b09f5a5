// How transactions over shards reach the logs of the shards: whoever puts a node together gives it.
import type { DataCommand } from "../../commands/command.ts";
import { type Failure, gaveUp, type Outcome } from "../../replica/outcome.ts";
import type { Args } from "../../resp/args.ts";

/** The logs of all shards. */
export interface LogPort {
  /**
   * Runs an operation in the log of a shard, wherever its leader is, and a read at the leader. It
   * waits before the log while a slot of its keys is locked, and is repeated while leaders change.
   *
   * @param args Stay as they are until then.
   * @returns Replies are RESP2. {@link GONE}: there is no such shard any more.
   */
  run(shard: number, command: DataCommand, args: Args, database?: number): Promise<Outcome>;
  /**
   * The reply of a read, which may be an error; null when slots have left the shard meanwhile. It
   * ends when its client has gone.
   */
  read(
    shard: number,
    command: DataCommand,
    args: Args,
    database: number,
    isGone?: () => boolean,
  ): Promise<Uint8Array | null>;
}

/** Of an operation for a shard that has left the cluster. */
export const GONE: Failure = gaveUp("shard", false);

const MINUS = 0x2d;
const DOLLAR = 0x24;
const COLON = 0x3a;
const LF = 0x0a;

/** The bytes of a bulk string; null when the reply is nil, or something else. */
export function bulkOf(reply: Uint8Array): Uint8Array | null {
  if (reply[0] !== DOLLAR || reply[1] === MINUS) return null;
  const from = reply.indexOf(LF) + 1;
  return reply.subarray(from, reply.length - 2);
}

/** The bytes with which a step has replied; null: it has not. */
export function bytesOf(answer: Outcome): Uint8Array | null {
  return answer.outcome === "done" ? bulkOf(answer.reply) : null;
}

/** The number with which a step has replied; null: it has not. */
export function numberOf(answer: Outcome): number | null {
  if (answer.outcome !== "done" || answer.reply[0] !== COLON) return null;
  return Number(Buffer.from(answer.reply.subarray(1)).toString("latin1"));
}

/** Whether a reply is of the type of errors. */
export function isError(reply: Uint8Array): boolean {
  return reply[0] === MINUS;
}
