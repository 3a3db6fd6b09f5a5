// Below feature level 14, the scripts of a cross-shard transaction run inside its commit, on copies
// of its keys in the scratch keyspace. The rest of that protocol is in
// `cluster/transactions/legacy`. COMPAT(beside 0.4.0)
import type { CommandContext } from "../../commands/command.ts";
import { CommandId } from "../../commands/ids.ts";
import { visitSlotsOfEncoded } from "../../commands/internal/operation-keys.ts";
import {
  commitRejectionOf,
  commitTxnCommand,
  readCommit,
  ScratchContext,
} from "../../commands/internal/txn-commit.ts";
import { addKey, TxnStatus } from "../../commands/internal/txn-format.ts";
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import type { ScratchKeyspace } from "../../storage/slots/scratch-keyspace.ts";
import type { UndeclaredKeys } from "../../storage/txn-key-names.ts";
import { EffectsRecorder } from "./effects-recorder.ts";
import { replyAbort } from "./script-calls.ts";

export class LegacyScratchRecorder extends EffectsRecorder {
  protected override dispatch(
    id: number,
    context: CommandContext,
    args: Args,
    reply: ReplyWriter,
  ): void {
    if (id === CommandId.commitTxn) this.#runCommit(context, args, reply);
    else if (id === CommandId.stampedOnce) super.dispatch(id, context, args, reply);
    else this.#recordInScratch(id, context, args, reply);
  }

  #runCommit(context: CommandContext, args: Args, reply: ReplyWriter): void {
    // Log the rejection, so that it stands even if migrating slots arrive before the entry is
    // applied.
    this.abortReason ??= commitRejectionOf(context, readCommit(args));
    const { length } = this.logged;
    commitTxnCommand.apply(context, args, reply);
    if (this.logged.length === length) {
      this.abortReason ??= TxnStatus.finished;
      replyAbort(this.reply, this.abortReason);
    }
    this.wrap(commitTxnCommand, 0, partsBeforeInner(args));
  }

  /**
   * Like {@link record}, for a cross-shard transaction. It runs in the scratch keyspace, which has
   * copies of the keys that the transaction fetched from its shards.
   */
  #recordInScratch(id: number, writing: CommandContext, args: Args, reply: ReplyWriter): void {
    const outer = this.contexts;
    const scratch = outer.writing.scratchKeyspace!;
    const reading = new ScratchContext(outer.reading, writing.keyspace, writing.nowMs);
    this.contexts = { writing, reading, scratch, meter: outer.meter };
    let isClean = false;
    try {
      this.record(id, args, reply);
      this.abortReason ??= this.#undeclaredOn(scratch);
      isClean = this.aborted === null && !this.hasUndoneWrites;
    } finally {
      this.contexts = outer;
      // An aborted, undone or unfinished script may have written keys that the transaction did not
      // fetch.
      if (!isClean) scratch.clear(true);
    }
  }

  /**
   * Returns the keys that scripts used but the transaction did not fetch. The scratch keyspace
   * detects only those that were read, so the logged writes are checked too.
   */
  #undeclaredOn(scratch: ScratchKeyspace): UndeclaredKeys | null {
    const { keys, wantsAll } = scratch.undeclared;
    const found = new Map<string, Uint8Array>();
    for (const key of keys) addKey(found, key);
    const { bytes, view } = this.logged;
    visitSlotsOfEncoded(bytes, view, this.from, (_slot, at, length) => {
      if (!scratch.has(view, at, length)) addKey(found, bytes.subarray(at, at + length));
      return true;
    });
    return wantsAll || found.size > 0 ? { keys: [...found.values()], wantsAll } : null;
  }
}

function partsBeforeInner(args: Args): Uint8Array[] {
  return Array.from({ length: args.count - 2 }, (_, place) => args.bytesAt(place + 1));
}
