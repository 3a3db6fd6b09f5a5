// A progress line for long-running commands. It is redrawn in place on a terminal, and not shown
// otherwise.
const BAR_CELLS = 24;

/** One line of progress on standard error. */
export class ProgressLine {
  readonly #isShown = process.stderr.isTTY;

  /** Redraws the line. @param done A fraction from 0 to 1, or null if the progress is unknown. */
  show(text: string, done: number | null): void {
    if (!this.#isShown) return;
    process.stderr.write(`\r\x1b[K${done === null ? "" : `${bar(done)} `}${text}`);
  }

  /** Clears the line for subsequent output. */
  end(): void {
    if (this.#isShown) process.stderr.write("\r\x1b[K");
  }

  [Symbol.dispose](): void {
    this.end();
  }
}

/** Renders a bar such as `████████░░░░ 66%`. */
function bar(done: number): string {
  const part = Math.min(1, Math.max(0, done));
  const full = Math.round(part * BAR_CELLS);
  const percent = String(Math.floor(part * 100)).padStart(3);
  return `${"█".repeat(full)}${"░".repeat(BAR_CELLS - full)} ${percent}%`;
}
