// Sends the commit indexes that the leaders of a node have withheld from their followers, if no
// further entry has carried them. See `raft/commit-notices.ts`.
import type { Scheduler, Timer } from "../platform/clock.ts";

/** A follower on whose state nothing waits learns of a commit after one to two intervals. */
const INTERVAL_MS = 2;

/** A leader that has withheld its commit index. */
export interface NoticeSource {
  /** Returns whether it must be called again. */
  advanceCommitNotices(): boolean;
}

/** One timer for all shards of a node. It runs only while a commit index is withheld. */
export class CommitNoticeTimer {
  readonly #scheduler: Scheduler;
  readonly #sources = new Set<NoticeSource>();
  #timer: Timer | null = null;

  constructor(scheduler: Scheduler) {
    this.#scheduler = scheduler;
  }

  add(source: NoticeSource): void {
    this.#sources.add(source);
    this.#timer ??= this.#scheduler.after(INTERVAL_MS, this.#advance);
  }

  stop(): void {
    this.#timer?.cancel();
  }

  readonly #advance = (): void => {
    for (const source of this.#sources)
      if (!source.advanceCommitNotices()) this.#sources.delete(source);
    this.#timer = this.#sources.size > 0 ? this.#scheduler.after(INTERVAL_MS, this.#advance) : null;
  };
}
