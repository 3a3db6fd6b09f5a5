// Records the effects of the last XADD or XTRIM that cannot be derived from the stream afterward.
// The change feed reads this right after the command. No command reads it.
import type { IdempotentId } from "./producers.ts";
import { IdList, StreamId } from "./stream-id.ts";

interface LastWrite {
  /** The idempotent ID of an XADD, if any. It may point into the memory of the arguments. */
  idempotentId: IdempotentId | null;
  /**
   * True if XADD added nothing, because it repeated an idempotent ID or a delayed entry that had
   * already become visible.
   */
  isRepeated: boolean;
  /** The ID of the entry if XADD delayed it, or else 0-0. */
  readonly delayedId: StreamId;
  /**
   * The entries that a trim with ACKED deleted after it had kept an earlier one. Set only while the
   * change feed records changes.
   */
  readonly gaps: IdList;
}

export const lastWrite: LastWrite = {
  idempotentId: null,
  isRepeated: false,
  delayedId: new StreamId(),
  gaps: new IdList(),
};
