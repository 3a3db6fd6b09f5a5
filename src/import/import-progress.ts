// Shows the progress of a scan over all keys, with an estimate of the remaining time.
import { quoted } from "../terminal/reply-format.ts";
import { bytesText } from "../base/sizes.ts";
import type { ValuePage } from "./pages.ts";
import { StatusLine, type ImportStatus } from "./status-line.ts";

/** The fixed cost of a key, expressed in bytes, for the estimate of progress. */
const KEY_COST_BYTES = 4096;
/** A key is shown by name once more than this many of its bytes have been processed. */
const LARGE_KEY_BYTES_MIN = 16 * 1024 * 1024;

/** The estimated size of the data. */
export interface ImportSize {
  readonly keys: number;
  /** 0 if the size is unknown. */
  readonly bytes: number;
}

/** Counts the processed keys, and displays the progress until {@link end} is called. */
export class ImportProgress {
  readonly line: StatusLine = new StatusLine(() => this.#status());
  readonly #verb: string;
  readonly #total: ImportSize;
  #keys = 0;
  #bytes = 0;
  /** The bytes processed so far of each unfinished key, by key name. */
  readonly #partialBytes = new Map<string, number>();

  /** @param verb The action to show, such as `copied`. */
  constructor(verb: string, total: ImportSize) {
    this.#verb = verb;
    this.#total = total;
  }

  /** Records a finished key. */
  add(key: Buffer, bytes: number): void {
    this.#partialBytes.delete(key.toString("latin1"));
    this.#keys++;
    this.#bytes += bytes;
    this.line.clearWait();
  }

  /** Records a finished page of a value. */
  addPage(key: Buffer, { elements }: ValuePage): void {
    const name = key.toString("latin1");
    let bytes = this.#partialBytes.get(name) ?? 0;
    for (const element of elements) for (const word of element) bytes += word.length;
    this.#partialBytes.set(name, bytes);
    this.line.clearWait();
  }

  /** Ends the display. @returns The totals, such as `1,000 keys, 3.0 MiB, in 2 s`. */
  end(): string {
    return `${keysText(this.#keys)}${this.#sizeText()}, in ${this.line.end()}`;
  }

  /** From 0 to 1. Bytes count too, because a few large keys may take longer than all others. */
  get #fractionDone(): number {
    let parts = 0;
    for (const bytes of this.#partialBytes.values()) parts += bytes;
    const done = this.#keys * KEY_COST_BYTES + this.#bytes + parts;
    const keys = Math.max(this.#total.keys, this.#keys);
    const all = keys * KEY_COST_BYTES + Math.max(this.#total.bytes, this.#bytes + parts);
    return all === 0 ? 1 : done / all;
  }

  /** Describes the largest unfinished key, if it is large enough to take long. */
  get #largeKeyText(): string[] {
    let [longest, most] = ["", LARGE_KEY_BYTES_MIN];
    for (const [name, bytes] of this.#partialBytes)
      if (bytes > most) [longest, most] = [name, bytes];
    if (longest === "") return [];
    return [`${bytesText(most)} of ${quoted(Buffer.from(longest, "latin1"))}`];
  }

  #status(): ImportStatus {
    const fraction = this.#fractionDone;
    const { seconds } = this.line;
    const total = keysText(Math.max(this.#total.keys, this.#keys));
    const details = [`${this.#verb} ${countText(this.#keys)} of ${total}`];
    details.push(...this.line.timeLeft(fraction));
    details.push(...this.#largeKeyText, `${countText(Math.round(this.#keys / seconds))}/s`);
    if (this.#bytes > 0) details.push(bytesText(this.#bytes));
    return { details, fraction };
  }

  /** Empty if the server does not report the sizes of keys. */
  #sizeText(): string {
    return this.#bytes === 0 ? "" : `, ${bytesText(this.#bytes)}`;
  }
}

/** Formats a count: `1,234,567`. The first call of `toLocaleString` would take tens of ms. */
export function countText(count: number): string {
  return String(count).replaceAll(/\B(?=(\d{3})+$)/g, ",");
}

/** Formats a count with its noun: `1 shard` or `1,234 shards`. */
export function counted(count: number, one: string, many: string = `${one}s`): string {
  return `${countText(count)} ${count === 1 ? one : many}`;
}

/** Formats a number of keys: `1 key` or `1,234 keys`. */
export function keysText(count: number): string {
  return counted(count, "key");
}
