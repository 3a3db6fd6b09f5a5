// Finds the steps of transactions and scripts that need corrupt data, so that a replay on the only
// replica of a shard can apply all others. See docs/internals/paged-collections.md.
import { viewOf } from "../../base/bytes.ts";
import type { DbError } from "../../base/errors.ts";
import { needsValues } from "../../commands/blind-writes.ts";
import type { CommandContext, DataCommand, StepFilter } from "../../commands/command.ts";
import { operationLength } from "../../commands/internal/operation.ts";
import { usesUndeclaredKeys } from "../../commands/internal/operation-keys.ts";
import { visitKeys } from "../../commands/table.ts";
import type { Entry } from "../../raft/types.ts";
import {
  emptyHeader,
  ENTRY_HEADER_BYTES,
  readEntryHeader,
} from "../../replica/apply/entry-header.ts";
import type { SpeculativeState } from "../../replica/scripts/speculative-state.ts";
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { isValueCorruption } from "../../storage/disk/value-log.ts";

export class CorruptSteps implements StepFilter {
  readonly offsets: Set<number>;
  readonly #speculative: SpeculativeState;
  /** The offset of the running operation, and the keys that it has loaded without their values. */
  #operationAt = 0;
  readonly #unreadable = new Map<string, DbError>();

  /** @param offsets The operations that are already known to need corrupt data. */
  constructor(speculative: SpeculativeState, offsets: Iterable<number>) {
    this.#speculative = speculative;
    this.offsets = new Set(offsets);
    speculative.context.stepFilter = this;
  }

  /** Repeats a dry run until it meets no more corruption, and returns the offsets to skip. */
  findIn({ data, index }: Entry): Set<number> {
    const [speculative, view, header] = [this.#speculative, viewOf(data), emptyHeader()];
    readEntryHeader(view, header);
    for (let known = -1; known < this.offsets.size;) {
      known = this.offsets.size;
      speculative.runAt(header, index, [], () => {
        let at = ENTRY_HEADER_BYTES;
        for (let left = header.operations; left > 0; left--, at += operationLength(view, at)) {
          this.#operationAt = at;
          this.#unreadable.clear();
          this.#attempt(at, () => speculative.run(data, view, at, speculative.discardedReply));
        }
      });
    }
    return this.offsets;
  }

  onUnreadable(key: Uint8Array, error: DbError): void {
    this.#unreadable.set(nameOf(key), error);
  }

  run(
    command: DataCommand,
    context: CommandContext,
    args: Args,
    reply: ReplyWriter,
    at: number,
  ): void {
    if (this.offsets.has(at)) return;
    // Such a step could read the placeholder of an unreadable value.
    if (this.#unreadable.size > 0 && usesUndeclaredKeys(command, args))
      this.offsets.add(this.#operationAt);
    const load = (index: number): true => {
      const error = this.#unreadable.get(nameOf(args.bytesAt(index)));
      if (error !== undefined) throw error;
      context.keyspace.peek(context.database, args.view, args.offset(index), args.length(index));
      return true;
    };
    this.#attempt(at, () => {
      if (needsValues(this.#speculative.applier.context, command, args))
        visitKeys(command.keys, args, load);
      command.apply(context, args, reply);
    });
  }

  #attempt(at: number, run: () => void): void {
    const { keyspace } = this.#speculative.applier;
    try {
      void keyspace.pages!.attempt({ waits: false, leavesMax: Infinity }, run);
    } catch (error) {
      if (!isValueCorruption(error)) throw error;
      this.offsets.add(at);
      // The write has stopped halfway. The others continue, so that few dry runs are needed.
      keyspace.rollback();
      keyspace.begin();
    }
  }
}

function nameOf(key: Uint8Array): string {
  return Buffer.from(key).toString("latin1");
}
