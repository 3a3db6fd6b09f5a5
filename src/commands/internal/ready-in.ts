// The internal read that returns when a blocked command becomes ready, by the shard clock. The
// client's node cannot calculate this, because clocks differ and it may have no replica of the
// keys.
import type { Args } from "../../resp/args.ts";
import { argsOf } from "../../resp/args-builder.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { integerArgument, NO_KEYS } from "../arguments.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { internalCommand } from "../define.ts";
import { dataCommands } from "../table.ts";

/**
 * The arguments are the number of keys, the keys, the ID of a blocking command, and that command's
 * arguments.
 */
export const readyInCommand: DataCommand = internalCommand("generic", {
  name: "kvorum.ready-in",
  since: "0.3.0",
  arity: -4,
  flags: ["readonly"],
  keys: { ...NO_KEYS, countAt: 1 },
  summary:
    "Internal: returns the time at which a blocked command becomes ready, and the current time.",
  reportsElapsedTime: true,
  apply: readyIn,
});

const BLOCKING_BY_ID = new Map(
  dataCommands.flatMap(({ id, waits }) => (waits ? [[id, waits]] : [])),
);

function readyIn(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const idAt = 2 + integerArgument(args, 1);
  const spec = BLOCKING_BY_ID.get(integerArgument(args, idAt));
  const own = argsOf(["", ...sliceArguments(args, idAt + 1, args.count)]);
  const atMs = spec?.readyAt?.(context, own) ?? Infinity;
  reply.simple(`${atMs} ${context.nowMs}`);
}

/** Encodes the arguments of {@link readyInCommand} for a blocking command. */
export function readyInArguments({ id, waits }: DataCommand, args: Args): Args {
  const { first, last } = waits!.keys(args);
  const keys = sliceArguments(args, first, last + 1);
  return argsOf(["", `${keys.length}`, ...keys, `${id}`, ...sliceArguments(args, 1, args.count)]);
}

/** Parses a reply that is not an error into shard times. `atMs` is `Infinity` for never. */
export function readReadyIn(reply: Uint8Array): { atMs: number; nowMs: number } {
  const [atMs = 0, nowMs = 0] = Buffer.from(reply.subarray(1)).toString().split(" ").map(Number);
  return { atMs, nowMs };
}

function sliceArguments(args: Args, from: number, end: number): Uint8Array[] {
  return Array.from({ length: end - from }, (_, position) => args.bytesAt(from + position));
}
