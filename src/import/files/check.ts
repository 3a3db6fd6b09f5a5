// Validates RDB and append-only files and counts their contents, before an import changes anything.
import { viewOf } from "../../base/bytes.ts";
import { ElementReader } from "../../commands/rdb/element-reader.ts";
import { RDB_END_MARK_BYTES } from "../../commands/rdb/rdb-file-format.ts";
import { isRdbStream, RdbForeignType } from "../../commands/rdb/rdb-format.ts";
import { RdbReader } from "../../commands/rdb/rdb-reader.ts";
import { StreamNodeReader } from "../../commands/rdb/stream-node-reader.ts";
import { StreamReader } from "../../commands/rdb/stream-reader.ts";
import { isDatabaseSelected, keyText, type TargetPlan } from "../context.ts";
import { CommandReader } from "../replay/command-reader.ts";
import { BufferedInput } from "./buffered-input.ts";
import { openNode } from "./large-value.ts";
import { withTypeByte } from "./payload.ts";
import { isRdb, RdbFile, type RdbKey } from "./rdb-file.ts";
import { bytesIn, RdbInput } from "./rdb-input.ts";
import type { ValuePart } from "./rdb-values.ts";

/** What the files contain. Keys count only in the selected databases, and commands in all. */
export interface FileCounts {
  keys: number;
  libraries: number;
  commands: number;
}

/** The magic bytes of files that are often mistaken for Redis files, each with advice. */
const OTHER_FILES: readonly (readonly [start: string, advice: string])[] = [
  ["\x1f\x8b", "is compressed with gzip: run gunzip -c FILE | kvorum import -"],
  ["\x28\xb5\x2f\xfd", "is compressed with zstd: run zstd -dc FILE | kvorum import -"],
  ["KV", "is a Kvorum file, not a Redis file: see docs/operations/backup-and-restore.md"],
];

/**
 * Detects the format of a file, and reads its RDB header if it has one.
 *
 * @param isFirst Whether this is the first or only file. Later files contain only commands.
 * @returns Null if the file has no RDB data.
 */
export async function openStart(input: BufferedInput, isFirst: boolean): Promise<RdbFile | null> {
  if (!isFirst) return null;
  if (await isRdb(input)) return RdbFile.open(input);
  const start = input.bytes.toString("latin1", input.at, Math.min(input.end, 8));
  if (/^(\*\d|#TS|\*?$)/.test(start)) return null;
  const advice = OTHER_FILES.find(([other]) => start.startsWith(other))?.[1];
  throw input.badFileError(advice ?? "is neither an RDB file nor a Redis append-only file");
}

/** Checks that nothing follows the checksum of an RDB file that is not an AOF base. */
export async function requireEnd(input: BufferedInput): Promise<void> {
  if (!(await input.ensure(1))) return;
  // `redis-cli --rdb -` includes the server's end-of-file marker in its output.
  const isLonger = await input.ensure(RDB_END_MARK_BYTES + 1);
  const rest = input.bytes.toString("latin1", input.at, isLonger ? input.at : input.end);
  if (rest.length !== RDB_END_MARK_BYTES || !/^[\da-f]+$/.test(rest)) {
    throw input.corruptError("there is unexpected data after the end of the RDB data");
  }
  input.at = input.end;
}

/**
 * Validates one file, and adds its counts to `counts`.
 *
 * @param open Opens the file at its start.
 * @throws DbError `BAD_FILE`.
 */
export async function checkFile(
  open: () => BufferedInput,
  isFirst: boolean,
  plan: TargetPlan,
  counts: FileCounts,
): Promise<void> {
  const input = open();
  const file = await openStart(input, isFirst);
  if (file !== null) {
    const hasChecksum = await file.read({
      part: () => plan.signal.throwIfAborted(),
      endKey: ({ database }) => void (counts.keys += isDatabaseSelected(plan, database) ? 1 : 0),
      library: () => void counts.libraries++,
      moduleData: () => {},
    });
    if (!hasChecksum) await checkValues(open(), plan.signal);
    if (!file.isAofBase) return requireEnd(input);
  }
  const reader = new CommandReader(input);
  do {
    plan.signal.throwIfAborted();
    while (reader.next()) counts.commands++;
  } while (await reader.waitForMore());
}

/** Decodes all values, which is the only way to detect corruption in a file without a checksum. */
async function checkValues(input: BufferedInput, signal: AbortSignal): Promise<void> {
  const file = await RdbFile.open(input);
  const elements = new ElementReader();
  await file.read({
    async part(key, part) {
      signal.throwIfAborted();
      if (await isValidPart(key, part, elements)) return;
      const name = keyText(key.database, bytesIn(key.name));
      throw input.corruptError(`the value of ${name} cannot be read`);
    },
    endKey: () => {},
    library: () => {},
    moduleData: () => {},
  });
}

async function isValidPart(
  { type, version }: RdbKey,
  part: ValuePart,
  elements: ElementReader,
): Promise<boolean> {
  if (part.kind === "nodes") return areNodesValid(part.bytes);
  if (part.kind === "corrupt") return false;
  // A JSON document was already decoded when it was read.
  if (!("body" in part) || type === RdbForeignType.module2) return true;
  const body = part.kind === "whole" ? bytesIn(part.body) : part.body;
  if (isRdbStream(type, version)) {
    const reader = new RdbReader();
    reader.open(body, viewOf(body), 0, body.length);
    return new StreamReader(reader, type, null).read();
  }
  const value = withTypeByte(type, body);
  elements.open(value, viewOf(value), 0, value.length, version);
  while (elements.next());
  return !elements.isCorrupt;
}

async function areNodesValid(bytes: Buffer): Promise<boolean> {
  const chunks = [bytes];
  const input = new BufferedInput("a stream", async () => chunks.pop() ?? null);
  const rdb = new RdbInput(input);
  const node = new StreamNodeReader();
  while (await input.ensure(1)) {
    if (!openNode(node, rdb.string(), rdb.string())) return false;
    while (node.next());
    if (node.isCorrupt) return false;
  }
  return true;
}
