// The services that scripts need from the server layer: permissions, Pub/Sub and the server log.
import type { ScriptCallObserver } from "../../commands/internal/script.ts";
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";

/** A message that a script publishes. */
export interface ScriptMessage {
  readonly isSharded: boolean;
  readonly channel: Uint8Array;
  readonly data: Uint8Array;
}

/** The permission that a user lacks: for the command itself, or for one of its keys or channels. */
export type MissingPermission = "command" | "key" | "channel";

/** A command that reports on the server, and that scripts may call. */
export interface ScriptServerCommand {
  readonly arity: number;
  run(args: Args, reply: ReplyWriter): void;
}

/** The result of `redis.acl_check_cmd`. */
export type CommandPermission = "allowed" | "denied" | "unknownCommand";

/** The interface that the node's server provides to scripts. */
export interface ScriptServices {
  /** How long a script may run, in milliseconds. */
  readonly limitMs: number;
  /** The size up to which this node builds a reply, also outside of scripts. */
  readonly replyBytesMax?: number;
  /** Returns the permission that a user lacks for a command that a script calls, or null. */
  missingPermission(user: string, args: Args): MissingPermission | null;
  /**
   * Returns null unless this node has yet to apply a change of users. A script that needs them then
   * runs after `arrival`, or fails with `end` if that is null.
   */
  awaitUsers(): { readonly end: string; readonly arrival: Promise<void> | null } | null;
  /** Checks whether a user may run a command, without running it. */
  mayRun(user: string, args: Args): CommandPermission;
  /**
   * Returns the error with which a write is currently rejected, or null.
   *
   * @param neededBytes Returns the memory that the write needs beyond its arguments.
   */
  writeRejection(growsMemory: boolean, neededBytes?: () => number): string | null;
  /**
   * Returns the error if a call uses a database that clients may not use now, or null.
   *
   * @param firstDatabase The database in which the script has started, or null outside of one.
   */
  rejectionOfCall(
    firstDatabase: number | null,
    database: number,
    name: string,
    isWrite: boolean,
    args: Args,
  ): string | null;
  /** Whether a script that has already written may continue with a write that is rejected. */
  mayExceedLimit(neededBytes: number): boolean;
  /** Returns the error if a message is too large to be published, or null. */
  messageRejection(message: ScriptMessage): string | null;
  /** Returns the number of subscribers that a message would reach. */
  countSubscribers(message: ScriptMessage): number;
  publish(message: ScriptMessage): void;
  /** Looks up a server command, which accesses no keys. Returns null if scripts cannot call it. */
  serverCommand(args: Args): ScriptServerCommand | null;
  /**
   * Runs `DEBUG` for a script if tests have enabled that. Otherwise writes nothing and returns
   * false.
   */
  debug(args: Args, reply: ReplyWriter): boolean;
  /** Returns an observer if this run is sampled. `script` has the arguments of `scriptCommand`. */
  observeScript(script: Args): ScriptCallObserver | null;
  /** Implements `redis.log`. The log level is 0 to 3. */
  log(logLevel: number, text: string): void;
}

/** The services of a node without a server. */
export const noServices: ScriptServices = {
  limitMs: 5_000,
  missingPermission: () => null,
  awaitUsers: () => null,
  mayRun: () => "allowed",
  writeRejection: () => null,
  rejectionOfCall: () => null,
  mayExceedLimit: () => true,
  messageRejection: () => null,
  countSubscribers: () => 0,
  publish() {},
  serverCommand: () => null,
  debug: () => false,
  observeScript: () => null,
  log() {},
};
