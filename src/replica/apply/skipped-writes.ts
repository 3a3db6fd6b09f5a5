// The operations of a new Raft log entry that the only replica of a shard leaves out, because they
// need corrupt data. See docs/internals/paged-collections.md.
import type { CommandContext, DataCommand, StepFilter } from "../../commands/command.ts";
import { applyObserved } from "../../commands/arguments.ts";
import { CommandId } from "../../commands/ids.ts";
import { visitSteps } from "../../commands/internal/operation-keys.ts";
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { CORRUPT_VALUE_ERROR } from "../../storage/disk/value-log.ts";
import { uncertainFailure } from "../outcome.ts";

/** The write is in the Raft log, so a replay or a restore applies it if the data is readable. */
export const SKIPPED_ERROR: string = uncertainFailure(
  "part of the key's value is corrupt on this node's disk",
).error;

export class SkippedWrites implements StepFilter {
  readonly #offsets: ReadonlySet<number>;

  constructor(offsets: ReadonlySet<number>) {
    this.#offsets = offsets;
  }

  isSkipped(at: number): boolean {
    return this.#offsets.has(at);
  }

  runOperation(
    command: DataCommand,
    context: CommandContext,
    args: Args,
    reply: ReplyWriter,
    at: number,
  ): void {
    if (this.isSkipped(at)) reply.error(corruptionErrorOf(args.bytes, args.view, at));
    else applyObserved(command, context, args, reply);
  }

  run(command: DataCommand, context: CommandContext, args: Args, reply: ReplyWriter): void {
    applyObserved(command, context, args, reply);
  }
}

/** Returns the error of a skipped operation. Only the outcome of a write is uncertain. */
function corruptionErrorOf(data: Uint8Array, view: DataView, at: number): string {
  const areReads: boolean[] = [];
  visitSteps(data, view, at, ({ id, flags }) => {
    if (id !== CommandId.exec) areReads.push(flags.includes("readonly"));
  });
  return areReads.length > 0 && areReads.every(Boolean) ? CORRUPT_VALUE_ERROR : SKIPPED_ERROR;
}
