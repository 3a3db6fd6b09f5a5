// Runs atomic batches (MULTI/EXEC). Each needs a dedicated connection, because it waits for the
// reply to MULTI before it sends the rest. Applications may start thousands at once, so the number
// of connections is limited.
import { Fifo } from "../base/fifo.ts";
import type { Command, DatabaseLink } from "./link.ts";
import { type CommitMode, runWithReplies, type Transaction } from "./transaction.ts";
import type { ReplyOrError } from "../resp/values.ts";

const CONNECTIONS_MAX = 8;

export class AtomicBatches {
  readonly #link: DatabaseLink;
  readonly #pending = new Set<Promise<unknown>>();
  /** The batches that are waiting for a connection, in FIFO order. */
  readonly #waiting = new Fifo<() => void>();
  #running = 0;

  constructor(link: DatabaseLink) {
    this.#link = link;
  }

  /** Resolves with all replies. A command that failed has its error in place of a reply. */
  run(commands: readonly Command[], mode: CommitMode = {}): Promise<readonly ReplyOrError[]> {
    const work = this.#run(commands, mode);
    this.#pending.add(work);
    const end = (): void => void this.#pending.delete(work);
    work.then(end, end);
    return work;
  }

  /** Resolves when all submitted batches have finished. Returns null if there are none. */
  whenOver(): Promise<unknown> | null {
    return this.#pending.size === 0 ? null : Promise.allSettled(this.#pending);
  }

  async #run(commands: readonly Command[], mode: CommitMode): Promise<readonly ReplyOrError[]> {
    if (this.#running < CONNECTIONS_MAX) this.#running++;
    else await new Promise<void>((resolve) => this.#waiting.push(resolve));
    try {
      const write = async (tx: Transaction): Promise<void> => {
        for (const command of commands) tx.writes.push(command);
      };
      return (await runWithReplies(this.#link, this, write, {}, mode)).replies;
    } finally {
      // The next waiting batch takes over this batch's share of the connection limit.
      const next = this.#waiting.shift();
      if (next === undefined) this.#running--;
      else next();
    }
  }
}
