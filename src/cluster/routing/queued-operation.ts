// An operation in a session queue. What routing needs to know about it is computed once, when it
// enters the queue, because the queue routes its operations again each time that it tries to send.
import { NO_SLOT } from "../../base/slot.ts";
import type { DataCommand } from "../../commands/command.ts";
import { CommandId } from "../../commands/ids.ts";
import { operationCommandId, operationFlags } from "../../commands/internal/operation.ts";
import { readsAllKeys } from "../../commands/internal/operation-keys.ts";
import { unscripted } from "../../commands/internal/script.ts";
import { FIRST_STEP } from "../../commands/internal/steps.ts";
import { dataCommands } from "../../commands/table.ts";
import type { ReplyTarget } from "../../replica/reply-target.ts";
import type { Args } from "../../resp/args.ts";
import type { KeySlots } from "./slot-map.ts";

/** An encoded operation that waits to be sent. */
export interface QueuedOperation {
  readonly isWrite: boolean;
  readonly bytes: Uint8Array;
  readonly command: DataCommand;
  /** The slots of its keys. Unlike its route, they stay the same when slots migrate. */
  readonly slots: KeySlots;
  /** This is null if the operation cannot be part of a pipeline. */
  readonly pipelineKind: PipelineKind | null;
  readonly target: ReplyTarget;
  readonly sequence: number;
  readonly sinceMs: number;
  /**
   * True if it arrived while one local shard owned all slots. While that lasts, it needs no
   * routing.
   */
  readonly arrivedUnsharded: boolean;
  /**
   * True if shards have kept returning it as misrouted for too long, so that it must fail. See
   * `SessionQueue.recordReroute`.
   */
  readonly hasRerouteTimedOut: boolean;
  /**
   * Set once a script has been sent alone, or first in a pipeline. A shard may have stored a report
   * of its undeclared keys in that form, which every later attempt gets as its reply.
   */
  sentAs?: "script" | "pipeline";
}

/** Whether a pipeline has only reads, which need no locks, or runs as a transaction. */
export type PipelineKind = "reads" | "writes";

/** The commands that behave the same inside a transaction as outside. */
const pipelinedCommands: ReadonlySet<number> = new Set(
  dataCommands
    .filter(({ flags, id }) => !flags.includes("blocking") && !readsAllKeys(id))
    .map(({ id }) => id),
);

/** The steps of a transaction that can join a pipeline. */
const pipelinedSteps: ReadonlySet<number> = new Set([
  ...dataCommands.map(({ id }) => id),
  CommandId.script,
  CommandId.expect,
]);

/**
 * Returns the kind of pipeline that an operation can join. Returns null if its command is
 * unsuitable, or if it has been forwarded before and must stay recognizable as a duplicate.
 */
export function pipelineKindOf(
  command: DataCommand,
  isWrite: boolean,
  args: Args,
  bytes: Uint8Array,
  slots: KeySlots,
): PipelineKind | null {
  if (slots === "undeclared" || operationFlags(bytes, 0) !== 0) return null;
  if (isWrite && command.long !== undefined) return null;
  if (pipelinedCommands.has(command.id)) return isWrite ? "writes" : "reads";
  if (slots === NO_SLOT) return null;
  if (command.id === CommandId.script) return "writes";
  // Alone, a transaction that only reads needs no locks.
  if (unscripted(command.id) !== CommandId.exec || !isWrite) return null;
  for (let index = FIRST_STEP; index < args.count; index++)
    if (!pipelinedSteps.has(operationCommandId(args.view, args.offset(index)))) return null;
  return "writes";
}
