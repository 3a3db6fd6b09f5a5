// Decides when a leader tells its followers the commit index. A message for that alone would double
// the messages per entry, so a follower on whose state nothing waits learns it with a later entry.
import type { Progress } from "./progress.ts";
import type { Index } from "./types.ts";

/** The two thresholds of one leader. The shell advances them every few milliseconds. */
export class CommitNotices {
  /** Appends carry the commit index up to here, so followers apply entries in batches. */
  #offered: Index = 0;
  /** The commit index up to here is sent even if that needs an empty append. */
  #due: Index = 0;

  /** Makes all followers learn without delay when the entries up to `index` are committed. */
  hurry(index: Index): void {
    this.#offered = this.#due = index;
  }

  /** Returns the commit index for an append to a follower. */
  offeredTo(progress: Progress, commit: Index): Index {
    if (!progress.acceptsLateCommit) return commit;
    return Math.min(commit, Math.max(this.#offered, progress.commitSent));
  }

  /** Returns whether a follower needs an append for the commit index alone. */
  isDueFor({ acceptsLateCommit, commitSent }: Progress, commit: Index): boolean {
    return commitSent < commit && (!acceptsLateCommit || commitSent < this.#due);
  }

  /** Makes what was offered due, and offers the rest. Returns whether it must be called again. */
  advance(commit: Index): boolean {
    this.#due = this.#offered;
    this.#offered = Math.max(this.#offered, commit);
    return this.#due < commit;
  }
}
