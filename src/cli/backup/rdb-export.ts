// All data of a private copy as a file of Redis (RDB), piece by piece. Values are as DUMP has them.
import { viewOf } from "../../base/bytes.ts";
import { DbError } from "../../base/errors.ts";
import { textOf } from "../../client/resp-client.ts";
import { type Crc64, crc64 } from "../../commands/introspection/crc64.ts";
import { writeDumped } from "../../commands/introspection/dump.ts";
import { type Outlet, PayloadWriter } from "../../commands/introspection/payload-writer.ts";
import {
  RDB_CHECKSUM_BYTES,
  RDB_HEADER_BYTES,
  RdbMagic,
  RdbOpcode,
} from "../../commands/introspection/rdb-file-format.ts";
import {
  type DumpReader,
  FOOTER_BYTES,
  RDB_VERSION_REDIS8,
  RDB_VERSION_VALKEY,
  RDB_VERSION_WRITTEN,
  RdbHashType,
} from "../../commands/introspection/rdb-format.ts";
import { release } from "../../embedded/release.ts";
import { DATABASE_COUNT, NO_EXPIRY, RecordType } from "../../keyspace/keyspace.ts";
import type { Applier } from "../../replica/apply/applier.ts";
import { ArgumentWords } from "../../resp/argument-words.ts";
import type { KeyChoice, PrivateCopy } from "./private-copy.ts";

/** What has been written. */
export interface Exported {
  readonly version: number;
  readonly keys: number;
  readonly bytes: number;
  /** Hashes whose fields expire; for `redis7` they are written without that. */
  readonly timedHashes: number;
}

/** Where the file goes. */
export interface ExportTarget {
  /** @param bytes Good only during the call. */
  readonly write: (bytes: Uint8Array) => void;
  readonly onProgress: (keys: number, bytes: number) => void;
}

/** Keys that may need more than the oldest version. */
const IS_RECENT: KeyChoice = ({ keyspace }, ref) =>
  keyspace.typeOf(ref) === RecordType.stream || keyspace.store.arena.hasTimedFields(ref);

/** Writes the file in the lowest version that the data allow. */
export async function exportRdb(
  copy: PrivateCopy,
  reader: DumpReader,
  target: ExportTarget,
): Promise<Exported> {
  const { version, timedHashes } = await survey(copy, reader);
  const file = new RdbWriter(reader, target.write);
  file.begin(version, copy.timeMs, await librariesOf(copy));
  for (let database = 0; database < DATABASE_COUNT; database++) {
    await copy.walk(
      database,
      () => true,
      ({ applier, keys }) => {
        for (const key of keys) file.add(applier, database, key);
        target.onProgress(file.keys, file.bytes);
      },
    );
  }
  file.end();
  return { version, timedHashes, keys: file.keys, bytes: file.bytes };
}

/** The version stands in the first bytes, and a pipe has no way back. */
async function survey(
  copy: PrivateCopy,
  reader: DumpReader,
): Promise<Pick<Exported, "version" | "timedHashes">> {
  const values = new Values("any");
  let [version, timedHashes] = [RDB_VERSION_WRITTEN, 0];
  for (let database = 0; database < DATABASE_COUNT; database++) {
    await copy.walk(database, IS_RECENT, ({ applier, keys }) => {
      for (const key of keys) {
        version = Math.max(version, values.rehearse(applier, database, key));
        if (values.type === RdbHashType.timed) timedHashes++;
      }
    });
  }
  if (reader === "redis7") return { version: RDB_VERSION_WRITTEN, timedHashes };
  const ofTimes = reader === "valkey9" ? RDB_VERSION_VALKEY : RDB_VERSION_REDIS8;
  return { version: timedHashes > 0 ? ofTimes : version, timedHashes };
}

/** FUNCTION DUMP has them as a file does, but for its footer. */
async function librariesOf(copy: PrivateCopy): Promise<Uint8Array> {
  const reply = await copy.connect().call("FUNCTION", "DUMP");
  if (reply.kind === "bulk") return reply.bytes.subarray(0, -FOOTER_BYTES);
  throw new DbError("REFUSED", `the functions cannot be read: ${textOf(reply)}`);
}

/** Type and value of one key after the other. A small one is written once, a large one twice. */
class Values {
  /** Of the key that was rehearsed. */
  type = 0;
  expireAtMs: number = NO_EXPIRY;
  readonly #reader: DumpReader;
  readonly #out = new PayloadWriter();
  readonly #words = new ArgumentWords();
  #applier: Applier | null = null;
  #ref = 0;
  readonly #nowhere: Outlet = { lateCount: 0, take: (bytes) => this.#noteType(bytes) };

  constructor(reader: DumpReader) {
    this.#reader = reader;
  }

  /** Goes through the value of a key that is there. @returns The version that DUMP gives it. */
  rehearse(applier: Applier, database: number, key: Uint8Array): number {
    const { keyspace, reading } = applier;
    const words = this.#words;
    words.begin(key.length);
    words.addText("");
    words.addBytes(key);
    reading.beginRead(database, keyspace.nowMs, Infinity);
    this.#applier = applier;
    this.#ref = keyspace.peek(database, words.args.view, words.args.offset(1), key.length);
    this.expireAtMs = keyspace.expireAtOf(this.#ref);
    const version = this.#write(this.#nowhere);
    this.#noteType(this.#out.bytes);
    return version;
  }

  /** Hands over the value that was rehearsed, without its type. */
  perform(write: (bytes: Uint8Array) => void): void {
    const out = this.#out;
    let from = 1;
    const take = (bytes: Uint8Array): void => {
      write(bytes.subarray(from));
      from = 0;
    };
    if (out.hasDrained) this.#write({ lateCount: this.#nowhere.lateCount, take });
    take(out.bytes.subarray(0, out.byteCount));
  }

  #write(outlet: Outlet): number {
    this.#out.begin(outlet);
    const { reading } = this.#applier!;
    return writeDumped(reading, this.#words.args, this.#ref, this.#out, this.#reader);
  }

  #noteType(bytes: Uint8Array): void {
    if (!this.#out.hasDrained) this.type = bytes[0]!;
  }
}

/** What stands around the values, and the checksum of all. */
class RdbWriter {
  keys = 0;
  /** So far handed over. */
  bytes = 0;
  readonly #write: ExportTarget["write"];
  readonly #values: Values;
  readonly #out = new PayloadWriter();
  #checksum: Crc64 = { high: 0, low: 0 };
  #database = -1;

  constructor(reader: DumpReader, write: ExportTarget["write"]) {
    this.#write = write;
    this.#values = new Values(reader);
    this.#out.begin({ lateCount: 0, take: (bytes) => this.#hand(bytes) });
  }

  begin(version: number, timeMs: number, libraries: Uint8Array): void {
    const magic = version === RDB_VERSION_VALKEY ? RdbMagic.valkey : RdbMagic.redis;
    const digits = String(version).padStart(RDB_HEADER_BYTES - magic.length, "0");
    this.#out.raw(Buffer.from(magic + digits));
    const facts = { ctime: String(Math.floor(timeMs / 1000)), "kvorum-ver": release };
    for (const fact of Object.entries(facts)) {
      this.#out.byte(RdbOpcode.aux);
      for (const text of fact) this.#string(Buffer.from(text));
    }
    this.#out.raw(libraries);
  }

  add(applier: Applier, database: number, key: Uint8Array): void {
    const [out, values] = [this.#out, this.#values];
    if (database !== this.#database) {
      out.byte(RdbOpcode.database);
      out.count(database);
      this.#database = database;
    }
    values.rehearse(applier, database, key);
    if (values.expireAtMs !== NO_EXPIRY) {
      out.byte(RdbOpcode.expiryMs);
      out.milliseconds(values.expireAtMs);
    }
    out.byte(values.type);
    this.#string(key);
    values.perform((bytes) => out.raw(bytes));
    this.keys++;
  }

  end(): void {
    const out = this.#out;
    out.byte(RdbOpcode.end);
    this.#hand(out.bytes.subarray(0, out.byteCount));
    const sum = Buffer.alloc(RDB_CHECKSUM_BYTES);
    sum.writeInt32LE(this.#checksum.low);
    sum.writeInt32LE(this.#checksum.high, 4);
    this.#hand(sum);
  }

  #string(bytes: Uint8Array): void {
    this.#out.string(bytes, viewOf(bytes), 0, bytes.length);
  }

  #hand(bytes: Uint8Array): void {
    this.#checksum = crc64(bytes, 0, bytes.length, this.#checksum);
    this.bytes += bytes.length;
    this.#write(bytes);
  }
}
