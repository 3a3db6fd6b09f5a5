// Commits commands that depend on no reads. Each commit needs a dedicated connection, because it
// waits for the reply to MULTI before it sends the rest.
import { ConnectionLimit } from "../connection-limit.ts";
import type { Command, DatabaseLink } from "../link.ts";
import { type CommitMode, type CommitReplies, Committer } from "./commit.ts";

export class AtomicBatches {
  readonly #link: DatabaseLink;
  readonly #limit = new ConnectionLimit();

  constructor(link: DatabaseLink) {
    this.#link = link;
  }

  /**
   * Resolves with all replies. Without rollback, a failed command has its error as its reply.
   *
   * @param isWithdrawn If it returns true before an attempt, the result is null.
   */
  run(
    commands: readonly Command[],
    mode: CommitMode,
    isWithdrawn?: () => boolean,
  ): Promise<CommitReplies> {
    // The time for retries includes the wait for a connection.
    const committer = new Committer(this.#link, mode);
    return this.#limit.run(async () => {
      for (;;) {
        const session = await this.#link.session();
        if (isWithdrawn?.() === true) {
          session.release();
          return null;
        }
        let replies;
        try {
          replies = await committer.commit(session, commands);
        } catch (error) {
          session.destroy();
          await committer.afterError(error);
          continue;
        }
        session.release();
        if (replies !== null) return replies;
        await committer.afterConflict();
      }
    });
  }
}
