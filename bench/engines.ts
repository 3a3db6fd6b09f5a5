// Compares the disk engine with the memory engine, raw file reads, lmdb and Kvrocks, and prints the
// table for docs/reference/benchmarks.md. Run `npm run build && npx tsx bench/engines.ts [--small]
// [--rows cached,reads]`.
import { collectionRow, countElections } from "./engines/collections.ts";
import { measureCached } from "./engines/cached.ts";
import { measureCold } from "./engines/cold.ts";
import { compareWithKvrocks } from "./engines/kvrocks.ts";
import { measureReads } from "./engines/reads.ts";
import { measureRestart } from "./engines/restart.ts";
import type { EnginesRow } from "./engines/context.ts";
import { readEnginesOptions, sizesHelp } from "./engines/options.ts";
import { measureSpace } from "./engines/space.ts";
import { measureStall } from "./engines/stall.ts";
import { type ResultLine, markdownTable } from "./engines/table.ts";
import { describeEnvironment } from "./environment.ts";
import { Children } from "./servers/children.ts";
import { kvorumVersion } from "./servers/kvorum.ts";

const rows: Readonly<Record<string, EnginesRow>> = {
  cached: measureCached,
  reads: measureReads,
  restart: measureRestart,
  stall: measureStall,
  space: measureSpace,
  cold: measureCold,
  kvrocks: compareWithKvrocks,
  list: collectionRow("list"),
  stream: collectionRow("stream"),
  hash: collectionRow("hash"),
  set: collectionRow("set"),
  zset: collectionRow("zset"),
  elections: countElections,
};

const helpText = `Usage: npx tsx bench/engines.ts [options]

  --rows NAMES       rows to measure, with commas between: ${Object.keys(rows).join(", ")}
  --small            small sizes: to see whether all works, not for figures
  --dir FOLDER       where to put data: must be on a disk
${sizesHelp()}`;

const { rows: asked, directory, isHelp, sizes } = readEnginesOptions(process.argv.slice(2));
const unknown = asked.find((name) => !Object.hasOwn(rows, name));
if (unknown !== undefined) {
  throw new RangeError(`--rows: ${unknown} is not one of ${Object.keys(rows).join(", ")}`);
}
if (isHelp) process.stdout.write(helpText);
else await measure(asked.length > 0 ? asked : Object.keys(rows));

async function measure(names: readonly string[]): Promise<void> {
  const lines: ResultLine[] = [];
  let facts: ReadonlyMap<string, string> = new Map();
  for (const name of names) {
    const startedAt = performance.now();
    // Each row gets its own directory, so that its data is deleted before the next row starts.
    const children = new Children(directory);
    try {
      facts = describeEnvironment(
        children.directory,
        new Map([["kvorum", kvorumVersion()]]),
        sizes,
      );
      const measured = await rows[name]!({ children, sizes });
      process.stderr.write(markdownTable(measured));
      lines.push(...measured);
    } catch (error) {
      // Continue, so that the results of the other rows are still printed.
      process.exitCode = 1;
      process.stderr.write(`${name}: ${String(error)}\n`);
    } finally {
      await children.close();
    }
    const seconds = (performance.now() - startedAt) / 1000;
    process.stderr.write(`${name} took ${seconds.toFixed(0)} s\n`);
  }
  const run = [...facts].map(([name, value]) => `${name} ${value}`).join("; ");
  const method = "Medians; keys drawn evenly, clients on the same machine.";
  process.stdout.write(`${markdownTable(lines)}\n${method} Measured on: ${run}.\n`);
}
