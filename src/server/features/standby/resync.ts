// Builds the batches of a full resync. The new snapshot is staged in databases that the standby's
// data leaves empty, and one batch then swaps them in. See docs/internals/standby-replication.md.
import { viewOf } from "../../../base/bytes.ts";
import { CommandId } from "../../../commands/ids.ts";
import { operationCommandId, operationDatabase } from "../../../commands/internal/operation.ts";
import { DATABASE_COUNT } from "../../../storage/keyspace.ts";
import { argumentsOf, BatchWriter, readBatch } from "./batch.ts";
import { byteArgsOf } from "./primary-link.ts";

/** All database numbers, in the order in which they are tried for staging. */
export const DATABASES_DESCENDING: readonly number[] = Array.from(
  { length: DATABASE_COUNT },
  (_, at) => DATABASE_COUNT - 1 - at,
);

/** Where the databases of the primary are staged. */
export interface Staging {
  /** Returns the database that stages one of the primary's, and assigns one if there is none. */
  databaseFor(source: number): Promise<number>;
  hidden(): readonly number[];
}

/**
 * Redirects the changes of a batch to the staging databases.
 *
 * @returns The new batch, and whether it leaves these databases empty.
 */
export async function stagedBatch(
  original: BatchWriter,
  staging: Staging,
): Promise<{ batch: BatchWriter; isEmptied: boolean }> {
  const batch = new BatchWriter();
  const assigned: number[] = [];
  let isEmptied = false;
  for (const change of readBatch(original.buffer.share(), 0)) {
    const id = operationCommandId(viewOf(change.operation), 0);
    isEmptied = id === CommandId.flushall;
    if (isEmptied) addFlushes(batch, staging.hidden());
    else if (id === CommandId.swapdb) {
      const args = argumentsOf(change);
      const first = await staging.databaseFor(Number(args.text(1)));
      addSwap(batch, first, await staging.databaseFor(Number(args.text(2))));
    } else {
      const source = operationDatabase(change.operation, 0);
      batch.copy(change, (assigned[source] ??= await staging.databaseFor(source)));
    }
  }
  return { batch, isEmptied };
}

/** Returns the batch that deletes the staged keys. */
export function discardingBatch(hidden: readonly number[]): BatchWriter {
  return addFlushes(new BatchWriter(), hidden);
}

/** Returns the batch that deletes the earlier data, and moves `hidden[n]` to `sources[n]`. */
export function switchingBatch(hidden: readonly number[], sources: readonly number[]): BatchWriter {
  const places = hidden.slice(0, sources.length);
  const batch = discardingBatch(DATABASES_DESCENDING.filter((each) => !places.includes(each)));
  for (const [at, source] of sources.entries()) {
    const [from, displaced] = [places[at]!, places.indexOf(source, at)];
    if (from !== source) addSwap(batch, from, source);
    if (displaced !== -1) places[displaced] = from;
  }
  return batch;
}

function addFlushes(batch: BatchWriter, databases: readonly number[]): BatchWriter {
  for (const database of databases) batch.add(database, null, byteArgsOf("FLUSHDB"), false);
  return batch;
}

function addSwap(batch: BatchWriter, first: number, second: number): void {
  batch.add(0, null, byteArgsOf("SWAPDB", `${first}`, `${second}`), false);
}
