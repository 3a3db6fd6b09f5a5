// Streams all data of a restored backup as a Redis RDB file. Values are serialized as by DUMP.
import { viewOf } from "../../base/bytes.ts";
import { DbError } from "../../base/errors.ts";
import {
  type DumpTarget,
  isKvorumRdbType,
  RDB_VERSION_OF_STREAMS,
  RDB_VERSION_REDIS8,
  RDB_VERSION_VALKEY,
  RDB_VERSION_WRITTEN,
  RdbHashType,
} from "../../commands/rdb/rdb-format.ts";
import { runAllSteps } from "../../commands/rdb/payload-writer.ts";
import { RdbValueWriter, RdbWriter } from "../../commands/rdb/rdb-writer.ts";
import { release } from "../../base/release.ts";
import { DATABASE_COUNT, RecordType, type Ref } from "../../storage/keyspace.ts";
import type { ShardState } from "../../replica/apply/applier.ts";
import { itemsOf, textOf } from "../../resp/reply-reader.ts";
import { ExportFindings, type Findings } from "./export-findings.ts";
import type { KeySelector, TemporaryDatabase } from "./temporary-database.ts";

/** A summary of the written file. */
export interface ExportSummary {
  readonly version: number;
  readonly keys: number;
  readonly bytes: number;
  /** The number of hashes with field TTLs. For `redis7`, they are written without these TTLs. */
  readonly timedHashes: number;
  /**
   * The number of sets and sorted sets with member TTLs, which only Kvorum's own RDB types can
   * store.
   */
  readonly timedSets: number;
  /** The number of delayed stream entries. They are omitted, because Redis has no equivalent. */
  readonly delayedEntries: number;
  /** The names of the search indexes, which are omitted. */
  readonly indexes: readonly string[];
  /** Everything that the file omits or changes, or that the target server may reject. */
  readonly findings: Findings;
}

/** Receives the bytes of the file and progress updates. */
export interface ExportTarget {
  /** @param bytes Valid only during the call. */
  readonly write: (bytes: Uint8Array) => void;
  readonly onProgress: (keys: number, bytes: number) => void;
}

/** Only the memory engine keeps the records of a batch in place while its values are read. */
const EVERY_KEY: KeySelector<Ref | Buffer> = ({ keyspace }, ref) =>
  keyspace.disk === null ? ref : Buffer.from(keyspace.keyOf(ref));
/** Selects the keys that may require more than the oldest RDB version. */
const MAY_NEED_NEWER_FORMAT: typeof EVERY_KEY = (state, ref) =>
  state.keyspace.typeOf(ref) === RecordType.stream || state.keyspace.hasExpiringElements(ref)
    ? EVERY_KEY(state, ref)
    : null;

/** Writes the file in the lowest RDB version that can represent the data. */
export async function exportRdb(
  tempDb: TemporaryDatabase,
  dumpTarget: DumpTarget,
  target: ExportTarget,
): Promise<ExportSummary> {
  const surveyed = await survey(tempDb, dumpTarget);
  const file = new RdbWriter(dumpTarget, target.write);
  const { version } = surveyed;
  const found = new ExportFindings(dumpTarget);
  file.begin({ version, timeMs: tempDb.timeMs, release, libraries: await librariesOf(tempDb) });
  for (let database = 0; database < DATABASE_COUNT; database++) {
    await tempDb.walk(database, EVERY_KEY, ({ state, keys }) => {
      for (const key of keys) {
        const ref = refOf(state, database, key);
        file.add(state.reading, database, ref);
        found.inspect(state.reading, database, ref);
      }
      target.onProgress(file.keys, file.bytes);
    });
  }
  file.end();
  const { findings } = found;
  const delayedEntries = findings.delayedEntries?.count ?? 0;
  const indexes = await indexesOf(tempDb);
  return { ...surveyed, delayedEntries, indexes, keys: file.keys, bytes: file.bytes, findings };
}

/** Determines the RDB version in advance, because it is in the header and a pipe cannot seek. */
async function survey(
  tempDb: TemporaryDatabase,
  dumpTarget: DumpTarget,
): Promise<Pick<ExportSummary, "version" | "timedHashes" | "timedSets">> {
  const values = new RdbValueWriter("any");
  let [version, timedHashes, timedSets] = [RDB_VERSION_WRITTEN, 0, 0];
  for (let database = 0; database < DATABASE_COUNT; database++) {
    await tempDb.walk(database, MAY_NEED_NEWER_FORMAT, ({ state, keys }) => {
      for (const key of keys) {
        const ref = refOf(state, database, key);
        version = Math.max(version, runAllSteps(values.prepare(state.reading, ref)));
        if (values.type === RdbHashType.timed) timedHashes++;
        if (isKvorumRdbType(values.type)) timedSets++;
      }
    });
  }
  const counts = { timedHashes, timedSets };
  if (dumpTarget === "redis7") return { version: RDB_VERSION_WRITTEN, ...counts };
  if (dumpTarget !== "valkey9") {
    return { version: Math.max(version, timedHashes > 0 ? RDB_VERSION_REDIS8 : 0), ...counts };
  }
  const ofStreams = Math.min(version, RDB_VERSION_OF_STREAMS);
  return { version: timedHashes > 0 ? RDB_VERSION_VALKEY : ofStreams, ...counts };
}

async function librariesOf(tempDb: TemporaryDatabase): Promise<Uint8Array> {
  const reply = await tempDb.connect().call("FUNCTION", "DUMP");
  if (reply.kind === "bulk") return reply.bytes;
  throw new DbError("REFUSED", `cannot read the function libraries: ${textOf(reply)}`);
}

async function indexesOf(tempDb: TemporaryDatabase): Promise<string[]> {
  const reply = await tempDb.connect().call("FT._LIST");
  if (reply.kind !== "error") return itemsOf(reply).map(textOf);
  throw new DbError("REFUSED", `cannot list the search indexes: ${reply.text}`);
}

/** Begins a read and returns the record of a key, which must exist. */
function refOf({ keyspace, reading }: ShardState, database: number, key: Ref | Buffer): Ref {
  reading.beginRead(database, keyspace.nowMs, Infinity);
  return typeof key === "number" ? key : keyspace.peek(database, viewOf(key), 0, key.length);
}
