// The operations and steps of a Raft log entry that the only replica of a shard leaves out, because
// they need corrupt data. See docs/internals/paged-collections.md.
import type { CommandContext, DataCommand, StepFilter } from "../../commands/command.ts";
import { applyObserved } from "../../commands/arguments.ts";
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { uncertainFailure } from "../outcome.ts";

/** The write is in the Raft log, so a replay or a restore applies it if the data is readable. */
export const SKIPPED_ERROR: string = uncertainFailure(
  "part of the key's value is corrupt on this node's disk",
).error;

export class SkippedWrites implements StepFilter {
  readonly offsets: ReadonlySet<number>;

  constructor(offsets: ReadonlySet<number>) {
    this.offsets = offsets;
  }

  run(
    command: DataCommand,
    context: CommandContext,
    args: Args,
    reply: ReplyWriter,
    at: number,
  ): void {
    if (this.offsets.has(at)) reply.error(SKIPPED_ERROR);
    else applyObserved(command, context, args, reply);
  }
}
