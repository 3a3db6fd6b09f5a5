// Fetches a base snapshot and its value log files from the node that holds them (keeps them for
// download). Data that another base snapshot already contains is reused. See
// docs/internals/backups.md.
import { crc32 } from "../base/checksum.ts";
import { DbError } from "../base/errors.ts";
import { limits } from "../base/limits/limits.ts";
import { bytesText } from "../base/sizes.ts";
import {
  type HeldFiles,
  type HeldValueFile,
  SNAPSHOT_FILE,
} from "../cluster/backup/backup-types.ts";
import type { Disk } from "../platform/disk.ts";
import { decodeMeta, Section, SectionParser } from "../replica/snapshots/snapshot-file.ts";
import type { BackupDirectory } from "./backup-directory.ts";
import {
  type BaseSnapshot,
  bytesOf,
  type StoredFile,
  type StoredValues,
} from "./recovery-point.ts";
import { transientError, type SourceNode } from "./source-nodes.ts";
import { StoredWriter } from "./stored-file.ts";

/** A value log file is identified by the checksum of this many bytes at its start and its end. */
const FINGERPRINT_BYTES = 1024;

/** A base snapshot without the time from which it can be restored, which depends on its entries. */
export type FetchedBase = Omit<BaseSnapshot, "fromMs">;

/** What to fetch, from which node, and for which recovery point. */
export interface BaseRequest {
  readonly directory: BackupDirectory;
  readonly number: number;
  readonly shard: number;
  readonly node: SourceNode;
  readonly held: HeldFiles;
  /** The shard's previous base snapshot in the backup, or null if it has none with files. */
  readonly before: BaseSnapshot | null;
  /** Other base snapshots in the backup. After a split, they may have the same value log files. */
  readonly others: readonly FetchedBase[];
  /** Reports increments: bytes that will be fetched, and bytes that have been fetched. */
  readonly onBytes: (expectedBytes: number, fetchedBytes: number) => void;
}

/** Fetches a base snapshot. @throws DbError `NO_ROOM` before it starts, or a node's error. */
export async function fetchBase(request: BaseRequest): Promise<FetchedBase> {
  const { node, held, before: previous, directory, onBytes } = request;
  const index = held.snapshot?.index ?? 0;
  const known = new Map<number, StoredValues>();
  for (const file of held.values ?? []) {
    const same = await reusableValues(request, file);
    if (same !== null) known.set(file.number, same);
  }
  // Snapshots that contain all values are equivalent at the same index, on any node.
  const isKnown = previous?.index === index && previous.values === null && held.values === null;
  const expectedBytes = (held.values ?? []).reduce(
    (sum, file) => sum + Math.max(0, neededOf(file) - bytesOf(known.get(file.number)?.parts ?? [])),
    isKnown ? 0 : (held.snapshot?.bytes ?? 0),
  );
  await directory.store.requireSpace(expectedBytes);
  onBytes(expectedBytes, 0);
  const { snapshot, orderMs } = isKnown ? previous : await fetchSnapshot(request);
  const values: StoredValues[] = [];
  for (const file of held.values ?? []) {
    values.push(await fetchValues(request, file, known.get(file.number) ?? null));
  }
  return { nodeId: node.id, index, orderMs, snapshot, values: held.values && values };
}

/** Checks the free disk space. @throws DbError `NO_ROOM` if it is less than `bytes`. */
export async function requireDiskSpace(
  { disk, directory }: { readonly disk: Disk; readonly directory: string },
  bytes: number,
): Promise<void> {
  const freeBytes = await disk.freeBytes(directory);
  if (bytes <= freeBytes) return;
  const text =
    `not enough disk space in ${directory}: ${bytesText(bytes)} required, ` +
    `${bytesText(freeBytes)} available`;
  throw new DbError("NO_ROOM", text, { directory, bytes, freeBytes });
}

/** Returns the error for a directory whose disk is full. */
export function diskFullError(directory: string): DbError {
  return new DbError("NO_ROOM", `no disk space is left in ${directory}`, { directory });
}

/** Verifies the checksums during the transfer, because the node may never have read the file. */
async function fetchSnapshot(
  request: BaseRequest,
): Promise<Pick<BaseSnapshot, "snapshot" | "orderMs">> {
  const { snapshot } = request.held;
  if (snapshot === null) return { snapshot, orderMs: 0 };
  let orderMs = 0;
  const parser = new SectionParser({
    onSection(kind, payload) {
      if (kind === Section.meta) orderMs = decodeMeta(payload).orderMs ?? 0;
    },
  });
  try {
    const range = { file: SNAPSHOT_FILE, from: 0, to: snapshot.bytes };
    const file = await fetch(request, `-${snapshot.index}.snap`, range, (piece) =>
      parser.add(piece),
    );
    parser.finish();
    return { snapshot: file, orderMs };
  } catch (error) {
    if (!(error instanceof DbError) || error.code !== "SNAPSHOT_CORRUPT") throw error;
    throw transientError(`node ${request.node.id} sent an invalid snapshot: ${error.message}`);
  }
}

/** Returns the length of the prefix of a value log file that a base snapshot must have. */
export function neededOf({ bytes, neededBytes = bytes }: HeldValueFile): number {
  return Math.min(bytes, neededBytes);
}

/** Returns the longest copy of a value log file in the backup, if it is still the same file. */
async function reusableValues(
  request: BaseRequest,
  file: HeldValueFile,
): Promise<StoredValues | null> {
  const { before: previous, others, node } = request;
  const copiesIn = (base: FetchedBase | null): StoredValues[] =>
    base?.nodeId === node.id ? (base.values ?? []).filter((it) => it.number === file.number) : [];
  const own = copiesIn(previous).filter(({ parts }) => bytesOf(parts) <= file.settledBytes);
  // Unrelated shards use the same numbers, so only the identity shows that a file is shared.
  const shared = others
    .flatMap(copiesIn)
    .filter(({ identity }) => identity !== undefined && identity === file.identity);
  const [known] = [...own, ...shared]
    .filter(({ parts }) => bytesOf(parts) <= file.bytes)
    .toSorted((left, right) => bytesOf(right.parts) - bytesOf(left.parts));
  if (known === undefined) return null;
  const probe = await fingerprintOf(request, file.number, bytesOf(known.parts));
  return probe === known.probe ? known : null;
}

async function fetchValues(
  request: BaseRequest,
  file: HeldValueFile,
  known: StoredValues | null,
): Promise<StoredValues> {
  const { number, settledBytes, identity } = file;
  const parts = [...(known?.parts ?? [])];
  const [knownBytes, bytes] = [bytesOf(parts), neededOf(file)];
  const settled = Math.max(knownBytes, Math.min(settledBytes, bytes));
  const part = (from: number, to: number): Promise<StoredFile> =>
    fetch(request, `-${number}-${from}.values`, { file: number, from, to });
  if (settled > knownBytes) parts.push(await part(knownBytes, settled));
  const tail = bytes > settled ? await part(settled, bytes) : null;
  const isSame = known !== null && settled === knownBytes;
  const probe = isSame ? known.probe : await fingerprintOf(request, number, settled);
  return { number, parts, probe, tail, identity };
}

async function fingerprintOf(request: BaseRequest, file: number, bytes: number): Promise<number> {
  const length = Math.min(FINGERPRINT_BYTES, bytes);
  let checksum = 0;
  for (const from of [0, bytes - length]) {
    for await (const piece of piecesOf(request, { file, from, to: from + length })) {
      checksum = crc32(piece, 0, piece.length, checksum);
    }
  }
  return checksum;
}

interface FileRange {
  readonly file: number;
  readonly from: number;
  readonly to: number;
}

async function fetch(
  request: BaseRequest,
  suffix: string,
  range: FileRange,
  onPiece: (piece: Uint8Array) => void = () => {},
): Promise<StoredFile> {
  const { directory, number, shard, onBytes } = request;
  const name = directory.newFileName(number, shard, suffix);
  const writer = await StoredWriter.create(directory.store, name, range.to - range.from);
  try {
    for await (const piece of piecesOf(request, range)) {
      onPiece(piece);
      await writer.write(piece);
      onBytes(0, piece.length);
    }
    return await writer.sync();
  } finally {
    await writer.close();
  }
}

/** Reads a range in pieces, and requests the next piece while the current one is stored. */
async function* piecesOf(
  { node, shard }: BaseRequest,
  { file, from, to }: FileRange,
): AsyncGenerator<Uint8Array> {
  const read = (at: number): Promise<Buffer> | null => {
    if (at >= to) return null;
    const reading = node.read(shard, file, at, Math.min(limits.backupChunkBytes, to - at));
    // Prevents an unhandled rejection if the read fails before it is awaited.
    void Promise.allSettled([reading]);
    return reading;
  };
  for (let at = from, nextRead = read(at); nextRead !== null;) {
    const piece = await nextRead;
    at += piece.length;
    nextRead = read(at);
    yield piece;
  }
}
