// Writes a Redis RDB file incrementally. The caller supplies the keys, and their values are encoded
// as for DUMP.
import { viewOf } from "../../base/bytes.ts";
import { NO_EXPIRY, RecordType, type Ref } from "../../storage/keyspace.ts";
import { argsOf } from "../../resp/args-builder.ts";
import type { CommandContext } from "../command.ts";
import { type Crc64, crc64 } from "./crc64.ts";
import { rdbValueSteps } from "./dump.ts";
import { type PayloadSink, PayloadWriter, runAllSteps, type WriteSteps } from "./payload-writer.ts";
import { RDB_CHECKSUM_BYTES, RDB_HEADER_BYTES, RdbMagic, RdbOpcode } from "./rdb-file-format.ts";
import { type DumpTarget, FOOTER_BYTES, RDB_VERSION_VALKEY, RdbType } from "./rdb-format.ts";

/** A placeholder for the key name, which an open value needs only if it is modified. */
const ANY_KEY = argsOf(["", ""]);

/** The contents of the start of an RDB file. */
export interface RdbHeader {
  readonly version: number;
  /** The time of the data, in Unix ms. */
  readonly timeMs: number;
  /** The version of Kvorum. */
  readonly release: string;
  /** The function libraries, as FUNCTION DUMP returns them. */
  readonly libraries: Uint8Array;
}

/** Serializes one value at a time. A large value takes two passes, and a small one only one. */
export class RdbValueWriter {
  /** The RDB type of the value that was last passed to `prepare`. */
  type = 0;
  readonly #target: DumpTarget;
  readonly #out = new PayloadWriter();
  #context: CommandContext | null = null;
  #ref = 0;
  readonly #discardingSink: PayloadSink = {
    lateCount: 0,
    write: (bytes) => this.#recordType(bytes),
  };

  constructor(target: DumpTarget) {
    this.#target = target;
  }

  /** Runs the first pass over a record's value. Returns the RDB version that DUMP would use. */
  *prepare(context: CommandContext, ref: Ref): WriteSteps<number> {
    this.#context = context;
    this.#ref = ref;
    const version = yield* this.#write(this.#discardingSink);
    this.#recordType(this.#out.bytes);
    return version;
  }

  /** Emits the value that was last passed to `prepare`, without its type byte. */
  *emit(write: (bytes: Uint8Array) => void): WriteSteps {
    const out = this.#out;
    let from = 1;
    const take = (bytes: Uint8Array): void => {
      write(bytes.subarray(from));
      from = 0;
    };
    if (out.hasFlushed)
      yield* this.#write({ lateCount: this.#discardingSink.lateCount, write: take });
    take(out.bytes.subarray(0, out.byteCount));
  }

  #write(outlet: PayloadSink): WriteSteps<number> {
    this.#out.begin(outlet);
    return rdbValueSteps(this.#context!, ANY_KEY, this.#ref, this.#out, this.#target);
  }

  #recordType(bytes: Uint8Array): void {
    if (!this.#out.hasFlushed) this.type = bytes[0]!;
  }
}

/** Writes the header, keys, opcodes and checksum of an RDB file around its values. */
export class RdbWriter {
  keys = 0;
  /** The number of bytes emitted so far. */
  bytes = 0;
  readonly #write: (bytes: Uint8Array) => void;
  readonly #values: RdbValueWriter;
  readonly #out = new PayloadWriter();
  #checksum: Crc64 = { high: 0, low: 0 };
  #database = -1;

  /** @param write Receives the output. The bytes are valid only during the call. */
  constructor(target: DumpTarget, write: (bytes: Uint8Array) => void) {
    this.#write = write;
    this.#values = new RdbValueWriter(target);
    this.#out.begin({ lateCount: 0, write: (bytes) => this.#emit(bytes) });
  }

  begin({ version, timeMs, release, libraries }: RdbHeader): void {
    const magic = version === RDB_VERSION_VALKEY ? RdbMagic.valkey : RdbMagic.redis;
    const digits = String(version).padStart(RDB_HEADER_BYTES - magic.length, "0");
    this.#out.raw(Buffer.from(magic + digits));
    const auxFields = { ctime: String(Math.floor(timeMs / 1000)), "kvorum-ver": release };
    for (const auxField of Object.entries(auxFields)) {
      this.#out.byte(RdbOpcode.aux);
      for (const text of auxField) this.#string(Buffer.from(text));
    }
    this.#out.raw(libraries.subarray(0, -FOOTER_BYTES));
  }

  /** Appends a key. Databases may occur in any order, and more than once. */
  add(context: CommandContext, database: number, ref: Ref): void {
    const { keyspace } = context;
    if (keyspace.typeOf(ref) !== RecordType.string)
      return runAllSteps(this.addInSteps(context, database, ref));
    // A string needs no first pass, and so no copy in between.
    this.#addKey(context, database, ref, RdbType.string);
    const [memory, view] = [keyspace.bytesOf(ref), keyspace.viewOf(ref)];
    this.#out.string(memory, view, keyspace.valueOffsetOf(ref), keyspace.valueLengthOf(ref));
  }

  /** Like {@link add}. Nothing else may use the keyspace or this writer between the steps. */
  *addInSteps(context: CommandContext, database: number, ref: Ref): WriteSteps {
    if (context.keyspace.typeOf(ref) === RecordType.string) return this.add(context, database, ref);
    yield* this.#values.prepare(context, ref);
    this.#addKey(context, database, ref, this.#values.type);
    yield* this.#values.emit((bytes) => this.#out.raw(bytes));
  }

  #addKey({ keyspace }: CommandContext, database: number, ref: Ref, type: number): void {
    const out = this.#out;
    if (database !== this.#database) {
      out.byte(RdbOpcode.database);
      out.count(database);
      this.#database = database;
    }
    const expireAtMs = keyspace.expireAtOf(ref);
    if (expireAtMs !== NO_EXPIRY) {
      out.byte(RdbOpcode.expiryMs);
      out.milliseconds(expireAtMs);
    }
    out.byte(type);
    const [memory, view] = [keyspace.bytesOf(ref), keyspace.viewOf(ref)];
    out.string(memory, view, keyspace.keyOffsetOf(ref), keyspace.keyLengthOf(ref));
    this.keys++;
  }

  end(): void {
    const out = this.#out;
    out.byte(RdbOpcode.end);
    this.#emit(out.bytes.subarray(0, out.byteCount));
    const sum = Buffer.alloc(RDB_CHECKSUM_BYTES);
    sum.writeInt32LE(this.#checksum.low);
    sum.writeInt32LE(this.#checksum.high, 4);
    this.#emit(sum);
  }

  #string(bytes: Uint8Array): void {
    this.#out.string(bytes, viewOf(bytes), 0, bytes.length);
  }

  #emit(bytes: Uint8Array): void {
    this.#checksum = crc64(bytes, 0, bytes.length, this.#checksum);
    this.bytes += bytes.length;
    this.#write(bytes);
  }
}
