// Builds the batches of a full resync that lacks empty databases. The new snapshot is *spooled*:
// each batch is stored as a string, called a chunk, and the complete spool is then replayed. See
// docs/internals/standby-replication.md.
import { viewOf } from "../../../base/bytes.ts";
import { CommandId } from "../../../commands/ids.ts";
import { operationCommandId, operationDatabase } from "../../../commands/internal/operation.ts";
import { DATABASE_COUNT } from "../../../storage/keyspace.ts";
import { argumentsOf, BatchWriter, readBatch, type StoredChange } from "./batch.ts";
import { byteArgsOf } from "./primary-link.ts";
import { DATABASES_DESCENDING, discardingBatch } from "./resync.ts";
import type { Replay, Spool } from "./standby-state.ts";

export function emptySpool(database: number, prefix: string): Spool {
  const lanes = DATABASES_DESCENDING.map((each) => ({ database: each, firstChunk: 0 }));
  return { database, prefix, chunks: 0, lanes };
}

/**
 * Returns the batch that adds changes to a spool, and the spool after it. Flushes and swaps only
 * change the lanes, because their replay would delete or move the spool itself.
 */
export function spooledBatch(
  original: BatchWriter,
  before: Spool,
): { batch: BatchWriter; spool: Spool } {
  let batch = new BatchWriter();
  let { chunks } = before;
  const lanes = before.lanes.map((lane) => ({ ...lane }));
  const laneOf = (source: number): number => lanes.findIndex(({ database }) => database === source);
  let kept: { change: StoredChange; lane: number }[] = [];
  for (const change of readBatch(original.buffer.share(), 0)) {
    const id = operationCommandId(viewOf(change.operation), 0);
    const lane = laneOf(operationDatabase(change.operation, 0));
    if (id === CommandId.flushall) {
      [batch, chunks, kept] = [deletingBatch(before), 0, []];
      for (const each of lanes) each.firstChunk = 0;
    } else if (id === CommandId.flushdb) {
      kept = kept.filter((each) => each.lane !== lane);
      lanes[lane]!.firstChunk = chunks;
    } else if (id === CommandId.swapdb) {
      const args = argumentsOf(change);
      const [first, second] = [1, 2].map((at) => lanes[laneOf(Number(args.text(at)))]!);
      [first!.database, second!.database] = [second!.database, first!.database];
    } else kept.push({ change, lane });
  }
  if (kept.length > 0) {
    const chunk = new BatchWriter();
    // No client reads during a replay, so transactions need not be kept together.
    for (const { change, lane } of kept) chunk.copy({ ...change, more: false }, lane);
    const key = chunkKey(before, chunks++);
    batch.add(before.database, key, byteArgsOf("SET", key, chunk.buffer.share()), false);
  }
  return { batch, spool: { ...before, chunks, lanes } };
}

/** Returns the batch that deletes the chunks, but no other key of their database. */
export function deletingBatch(spool: Spool): BatchWriter {
  const batch = new BatchWriter();
  for (let number = 0; number < spool.chunks; number++) {
    const key = chunkKey(spool, number);
    batch.add(spool.database, key, byteArgsOf("DEL", key), false);
  }
  return batch;
}

/**
 * Returns the batch of a replay's next step, and the replay after it, or undefined at its end. The
 * steps flush the other databases, move each chunk to one of them, flush the spool's database, and
 * replace each chunk with its changes.
 */
export async function replayStep(
  { spool, step }: Replay,
  readChunk: (database: number, key: Uint8Array) => Promise<Uint8Array>,
): Promise<{ batch: BatchWriter; replay: Replay | undefined }> {
  const { database, chunks, lanes } = spool;
  const other = (database + 1) % DATABASE_COUNT;
  let batch = new BatchWriter();
  if (step === 0) batch = discardingBatch(DATABASES_DESCENDING.filter((each) => each !== database));
  else if (step <= chunks) {
    const key = chunkKey(spool, step - 1);
    batch.add(database, key, byteArgsOf("MOVE", key, `${other}`), false);
  } else if (step === chunks + 1) batch = discardingBatch([database]);
  else {
    const number = step - chunks - 2;
    const key = chunkKey(spool, number);
    batch.add(other, key, byteArgsOf("DEL", key), false);
    for (const change of readBatch(await readChunk(other, key), 0)) {
      const lane = lanes[operationDatabase(change.operation, 0)]!;
      if (number >= lane.firstChunk) batch.copy(change, lane.database);
    }
  }
  return { batch, replay: step > 2 * chunks ? undefined : { spool, step: step + 1 } };
}

function chunkKey({ prefix }: Spool, number: number): Uint8Array {
  return Buffer.from(`${prefix}${number}`);
}
