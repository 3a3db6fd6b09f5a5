// How far a replica is behind: Redis is asked for its offset again and again, and the first answer
// that the replica has not reached tells since when.
import { DbError } from "../../../base/errors.ts";
import { Fifo } from "../../../base/fifo.ts";
import { bytesText } from "../../../base/sizes.ts";
import { infoFieldsOf } from "../../replies.ts";
import type { Link } from "../link.ts";

const ASK_MS = 100;

/** Where the stream of a Redis ends now. */
export async function offsetOf(link: Link): Promise<{ stream: string; offset: number }> {
  const fields = infoFieldsOf(await link.ask("INFO", "replication"));
  const offset = Number(fields.get("master_repl_offset") ?? NaN);
  if (Number.isNaN(offset)) throw new DbError("NO_STATUS", "INFO of Redis tells no offset");
  return { stream: fields.get("master_replid") ?? "", offset };
}

/** Asks from its making to {@link close}. */
export class LagMeter {
  readonly #offsetNow: () => Promise<number>;
  readonly #samples = new Fifo<{ readonly offset: number; readonly timeMs: number }>();
  readonly #timer = setInterval(() => void this.#ask(), ASK_MS);
  readonly #startedMs = performance.now();
  /** The first and the last offset that Redis has told. */
  #first = -1;
  #last = -1;
  #isAsking = false;
  #trouble: string | null = null;

  constructor(offsetNow: () => Promise<number>) {
    this.#offsetNow = offsetNow;
    void this.#ask();
  }

  /** `0.3 s behind (1.2 MiB)`, of a replica that is at an offset. */
  textAt(offset: number): string {
    const samples = this.#samples;
    while (samples.first !== undefined && samples.first.offset <= offset) samples.shift();
    if (this.#trouble !== null) return `not known how far behind: ${this.#trouble}`;
    if (samples.first === undefined) return "0.0 s behind";
    // What was there before the first question is of any age.
    const isOlder = offset < this.#first;
    const ms = performance.now() - (isOlder ? this.#startedMs : samples.first.timeMs);
    const time = `${isOlder ? "more than " : ""}${(ms / 1000).toFixed(1)} s`;
    return `${time} behind (${bytesText(this.#last - offset)})`;
  }

  close(): void {
    clearInterval(this.#timer);
  }

  async #ask(): Promise<void> {
    if (this.#isAsking) return;
    this.#isAsking = true;
    try {
      const offset = await this.#offsetNow();
      if (this.#first === -1) this.#first = offset;
      if (offset > this.#last) this.#samples.push({ offset, timeMs: performance.now() });
      this.#last = offset;
      this.#trouble = null;
    } catch (error) {
      if (!(error instanceof Error)) throw error;
      this.#trouble = error.message;
    }
    this.#isAsking = false;
  }
}
