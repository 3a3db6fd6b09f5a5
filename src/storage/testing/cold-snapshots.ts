// Saves and loads local snapshots of keyspaces with a value log, as a node does. For tests.
import { LeafImporter } from "../disk/leaf-importer.ts";
import { Buffer } from "node:buffer";
import { viewOf } from "../../base/bytes.ts";
import { SnapshotLoader } from "../snapshots/snapshot-loader.ts";
import { ColdKeyspace } from "./cold-keyspace.ts";

export const SEEDS = { seed0: 5, seed1: 9 };

/** Saves a local snapshot of the current state, and calls `afterChunk` after each chunk. */
export async function save(
  keyspace: ColdKeyspace,
  afterChunk: () => void = () => {},
): Promise<Buffer[]> {
  const stream = keyspace.pin(true, true);
  const chunks: Buffer[] = [];
  for (;;) {
    await stream.prepare();
    const buffer = Buffer.alloc(4096);
    const length = stream.next(buffer);
    if (length === 0) return chunks;
    chunks.push(buffer.subarray(0, length));
    afterChunk();
  }
}

/** Loads a local snapshot into a new keyspace that shares the value log of `keyspace`. */
export function load(keyspace: ColdKeyspace, chunks: readonly Buffer[]): ColdKeyspace {
  const loaded = new ColdKeyspace(SEEDS, keyspace.log);
  const loader = new SnapshotLoader(loaded);
  for (const chunk of chunks) loader.add(chunk);
  loader.finish();
  return loaded;
}

export const bytesOf = (chunks: readonly Buffer[]): number =>
  chunks.reduce((sum, { length }) => sum + length, 0);

/** Appends an element to a list, `times` times. */
export function push(
  keyspace: ColdKeyspace,
  database: number,
  key: string,
  element: Uint8Array,
  times = 1,
): void {
  const bytes = Buffer.from(key);
  const list = keyspace.lists.get(0);
  const ref = keyspace.find(database, viewOf(bytes), 0, bytes.length);
  list.open(database, bytes, viewOf(bytes), 0, bytes.length, ref);
  for (let time = 0; time < times; time++) {
    list.seekEnd();
    list.insert(element, viewOf(element), 0, element.length);
  }
}

interface TransferOptions {
  readonly target?: ColdKeyspace;
  readonly afterPiece?: () => void;
  readonly pieceBytes?: number;
}

/** Sends the current state. Returns the new keyspace, the stream of leaves, and the total size. */
export async function transfer(
  source: ColdKeyspace,
  { target = new ColdKeyspace(SEEDS), afterPiece, pieceBytes = 4096 }: TransferOptions = {},
): Promise<{ target: ColdKeyspace; leaves: Buffer; bytes: number }> {
  const stream = source.pin(false, true);
  const loader = new SnapshotLoader(target);
  const importer = new LeafImporter(target.store, loader);
  const [buffer, leaves] = [Buffer.alloc(pieceBytes), [] as Buffer[]];
  let bytes = 0;
  try {
    for (;;) {
      await stream.prepare();
      const leafBytes = stream.exporter!.take(buffer);
      const piece = buffer.subarray(0, leafBytes || stream.next(buffer));
      if (piece.length === 0) break;
      bytes += piece.length;
      if (leafBytes === 0) loader.add(piece);
      else {
        leaves.push(Buffer.from(piece));
        importer.add(piece);
      }
      await importer.flush();
      await loader.offloadPartial();
      afterPiece?.();
    }
    loader.finish();
  } finally {
    stream.release();
    importer.release();
  }
  return { target, leaves: Buffer.concat(leaves), bytes };
}
