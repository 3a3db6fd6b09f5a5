// Plain-text formatting for the command-line tools: aligned tables and wrapped lines.

/** A table column with its heading and alignment. The default alignment is left. */
export interface Column {
  readonly heading: string;
  readonly side?: "left" | "right";
}

/** Returns the lines of a table with a heading row. Each column is as wide as its longest cell. */
export function textTable(
  columns: readonly Column[],
  rows: readonly (readonly string[])[],
): string[] {
  const all = [columns.map(({ heading }) => heading), ...rows];
  const widths = columns.map((_, at) => Math.max(...all.map((row) => row[at]!.length)));
  return all.map((row) =>
    row
      .map((cell, at) =>
        columns[at]!.side === "right" ? cell.padStart(widths[at]!) : cell.padEnd(widths[at]!),
      )
      .join("  ")
      .trimEnd(),
  );
}

/** The width of the terminal, or `Infinity` if standard output is a file or a pipe. */
export function terminalColumns(): number {
  return (process.stdout.isTTY && process.stdout.columns) || Infinity;
}

/** Indents a sentence and wraps it between words. Continuation lines are indented further. */
export function wrapIndented(sentence: string, columns: number): string {
  const [first, ...words] = sentence.split(" ");
  const lines: string[] = [];
  let line = `  ${first}`;
  for (const word of words) {
    if (line.length + 1 + word.length <= columns) line += ` ${word}`;
    else {
      lines.push(line);
      line = `    ${word}`;
    }
  }
  return [...lines, line].join("\n");
}
