// Tracks what an import from a file or a replication stream has copied and what it has skipped.
import type { RetryContext } from "./context.ts";
import { countText, keysText } from "./import-progress.ts";
import { type ImportStatus, StatusLine } from "./status-line.ts";

type Counted = "copied" | "kept" | "expired" | "failed" | "libraries" | "commands";

const ZERO_COUNTS = { copied: 0, kept: 0, expired: 0, failed: 0, libraries: 0, commands: 0 };

/** Counts the results of an import, and prints its status and warnings. */
export class ImportReport implements RetryContext {
  readonly signal: AbortSignal;
  readonly line: StatusLine = new StatusLine(() => this.status());
  /** Supplies the contents of the status line. Each phase of the import replaces it. */
  status: () => ImportStatus = () => ({ details: [], fraction: null });
  readonly counts: Record<Counted, number> = { ...ZERO_COUNTS };
  /** False if any data was not copied. */
  isComplete = true;
  /** Whether {@link leftBehind} was called for the current copy. */
  hasLeftBehind = false;
  /** The names of the function libraries that Kvorum rejected. */
  readonly missingLibraries: Set<string> = new Set();
  readonly #printedKinds = new Set<string>();

  constructor(signal: AbortSignal) {
    this.signal = signal;
  }

  readonly onWait = (reason: string): void => this.line.wait(reason);

  [Symbol.dispose](): void {
    this.line.end();
  }

  /** Reports data that was not copied, which fails the import. See {@link printOnce} for `kind`. */
  notCopied(what: string, kind: string | null = null): void {
    this.isComplete = false;
    this.printOnce(`not copied: ${what}`, kind);
  }

  /** Reports auxiliary state that Kvorum does not store. This does not fail the import. */
  leftBehind(what: string, kind: string | null = null): void {
    this.hasLeftBehind = true;
    this.printOnce(`left behind: ${what}`, kind);
  }

  /** Resets the report, because a new full copy replaces the results of all earlier ones. */
  clear(): void {
    Object.assign(this.counts, ZERO_COUNTS);
    this.isComplete = true;
    this.hasLeftBehind = false;
    this.missingLibraries.clear();
    this.#printedKinds.clear();
  }

  /** The counts as text, such as `12 keys copied, 2 already expired`. */
  get summary(): string {
    const { copied, kept, expired, failed, libraries, commands } = this.counts;
    const parts: [number, string][] = [
      [kept, "kept (already in Kvorum)"],
      [expired, "already expired"],
      [failed, "not copied"],
      [libraries, `function ${libraries === 1 ? "library" : "libraries"}`],
      [commands, commands === 1 ? "command" : "commands"],
    ];
    const more = parts.flatMap(([count, text]) =>
      count > 0 ? [`${countText(count)} ${text}`] : [],
    );
    return [`${keysText(copied)} copied`, ...more].join(", ");
  }

  /** Prints a line, unless one of the same `kind` was printed. A null `kind` always prints. */
  printOnce(line: string, kind: string | null): void {
    if (kind !== null && this.#printedKinds.has(kind)) return;
    if (kind !== null) this.#printedKinds.add(kind);
    this.line.print(line);
  }
}
