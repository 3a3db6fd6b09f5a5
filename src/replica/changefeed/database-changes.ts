// Flushes and swaps in cross-shard transactions. Every shard runs them, but only the commit records
// them, so they precede all other changes of their transaction in the feed.
import { integerArgument } from "../../commands/arguments.ts";
import type { DataCommand } from "../../commands/command.ts";
import { databaseError, hasValidFlushMode } from "../../commands/keys/databases.ts";
import type { Args } from "../../resp/args.ts";
import { DATABASE_COUNT } from "../../storage/keyspace.ts";
import type { DatabaseChange } from "../../storage/slots/txn-changes.ts";
import type { WriteChanges } from "./write-changes.ts";

const FLUSH_ALL: readonly DatabaseChange[] = Array.from({ length: DATABASE_COUNT }, (_, first) => ({
  first,
  second: null,
}));

/** Returns what a write does to whole databases. */
export function databaseChangesOf(
  { feed }: DataCommand,
  args: Args,
  database: number,
): readonly DatabaseChange[] {
  if (feed === "swaps") {
    const [first, second] = [integerArgument(args, 1), integerArgument(args, 2)];
    const isValid = (databaseError(first) ?? databaseError(second)) === undefined;
    return isValid && first !== second ? [{ first, second }] : [];
  }
  if ((feed !== "flushesAll" && feed !== "flushesDatabase") || !hasValidFlushMode(args)) return [];
  return feed === "flushesAll" ? FLUSH_ALL : [{ first: database, second: null }];
}

/** Returns where the keys of a database are after the changes, or null if they were flushed. */
export function databaseAfter(changes: readonly DatabaseChange[], database: number): number | null {
  let current: number | null = database;
  for (const { first, second } of changes) {
    if (current === first) current = second;
    else if (current === second) current = first;
    if (current === null) break;
  }
  return current;
}

/** Records the changes. A flush of each database in turn is recorded as one `FLUSHALL`. */
export function recordDatabases(changes: WriteChanges, all: readonly DatabaseChange[]): void {
  for (let at = 0; at < all.length;) {
    const run = all.slice(at, at + DATABASE_COUNT);
    const isAll =
      run.length === DATABASE_COUNT &&
      run.every(({ first, second }, place) => first === place && second === null);
    if (isAll) changes.recordFlushAll();
    else changes.recordDatabases(run[0]!.first, run[0]!.second);
    at += isAll ? DATABASE_COUNT : 1;
  }
}
