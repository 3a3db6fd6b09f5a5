// Finds the writes whose reply may be too long for their client. They need a dry run, because the
// elements that a write has removed would be lost with its reply.
import { limits } from "../../base/limits/limits.ts";
import type { DataCommand } from "../../commands/command.ts";
import { isSlotStep } from "../../commands/internal/proposal-checks.ts";
import { visitSteps } from "../../commands/internal/operation-keys.ts";
import { visitKeys } from "../../commands/table.ts";
import type { Args } from "../../resp/args.ts";
import type { ReplyRecipient } from "../../resp/reply-writer.ts";
import { REPLY_MARGIN_BYTES } from "../../resp/writer.ts";
import type { ShardKeyspace } from "../../storage/shard-keyspace.ts";
import { valueSizeOf } from "../../storage/value-size.ts";
import { REPLY_ELEMENT_BYTES } from "./memory-cost.ts";
import { hasTrait, returnedElementsOf } from "./memory-traits.ts";

/** A reply is assumed to be at most this many times as long as the data that it contains. */
const ENCODED_FACTOR = 4;

/** Returns the size of the longest reply that a client's output buffer takes. */
export function deliverableBytesOf({ replyBytesMax }: ReplyRecipient): number {
  return (replyBytesMax ?? limits.replyBytesMax) - REPLY_MARGIN_BYTES;
}

/** Whether a shard may have enough data for a reply that is too long. */
export function mayFillReply({ store }: ShardKeyspace, unappliedBytes: number): boolean {
  if (store.residency !== null) return true;
  const bytes = store.arena.segments.reservedBytes + unappliedBytes;
  return bytes * ENCODED_FACTOR > limits.defaultReplyBytesMax - REPLY_MARGIN_BYTES;
}

/** Estimates the replies of consecutive operations from the sizes of their keys. */
export class ReplyEstimate {
  readonly #keyspace: ShardKeyspace;
  /** The data that unapplied operations may add to any key. */
  #addedBytes: number;

  constructor(keyspace: ShardKeyspace, unappliedBytes: number) {
    this.#keyspace = keyspace;
    this.#addedBytes = unappliedBytes;
  }

  bytesOf(bytes: Uint8Array, view: DataView, at: number): number {
    let total = 0;
    visitSteps(bytes, view, at, (command, args, database) => {
      if (!isSlotStep(command.id)) total += this.#bytesOfCommand(command, args, database);
    });
    return total > 0 ? total + this.#addedBytes : 0;
  }

  #bytesOfCommand(command: DataCommand, args: Args, database: number): number {
    const [returned, stores] = [returnedElementsOf(command, args), hasTrait(command, "stores")];
    if (returned === 0 && !stores) return 0;
    // The elements that a write removes may be much larger than the average.
    const removes = command.flags.includes("write") && command.group !== "stream" && returned > 2;
    const { store } = this.#keyspace;
    let total = 0;
    visitKeys(command.keys, args, (index) => {
      const [at, length] = [args.offset(index), args.length(index)];
      const { bytes, count } = valueSizeOf(store, database, args.view, at, length, false);
      const whole = bytes + (count + 1) * 2 * REPLY_ELEMENT_BYTES;
      if (stores) this.#addedBytes += whole;
      const elements = removes ? count : Math.min(returned, count);
      if (returned > 0) total += (whole * elements) / count;
      return true;
    });
    return total;
  }
}
