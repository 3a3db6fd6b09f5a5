// Parses an RDB file from its header to its checksum, and passes its keys and function libraries to
// a sink.
import { EXPIRY_MS_MAX } from "../../commands/keys/expiry.ts";
import { ByteRange } from "../../commands/rdb/byte-range.ts";
import {
  RDB_CHECKSUM_BYTES,
  RDB_HEADER_BYTES,
  RdbMagic,
  RdbOpcode,
} from "../../commands/rdb/rdb-file-format.ts";
import {
  isTemplateType,
  RDB_VERSION_READ_MAX,
  RDB_VERSION_VALKEY,
  RdbHashType,
} from "../../commands/rdb/rdb-format.ts";
import type { BufferedInput } from "./buffered-input.ts";
import { bytesIn, rangeOf, RdbInput } from "./rdb-input.ts";
import { RdbTemplates } from "./rdb-templates.ts";
import {
  isTypeRead,
  skipModuleData,
  skipModuleValues,
  skipSmallValue,
  readValue,
  type PartHandler,
  type ValuePart,
} from "./rdb-values.ts";

/** The name and metadata that precede a value. They are valid until `endKey` has finished. */
export interface RdbKey {
  readonly database: number;
  readonly name: ByteRange;
  /** Unix ms, or 0 for no expiration. */
  readonly expireAtMs: number;
  readonly type: number;
  /** The RDB version of the file. */
  readonly version: number;
}

/** Receives the contents of a file, in order. */
export interface RdbSink {
  part(key: RdbKey, part: ValuePart): Promise<void> | void;
  /** Called after the last part of a value. */
  endKey(key: RdbKey): Promise<void> | void;
  library(code: Buffer): Promise<void> | void;
  /** Receives a cached script. Redis 4 to 6 save them for the `EVALSHA` commands that follow. */
  script?(code: Buffer): Promise<void> | void;
  /** Called for module data outside of keys, which is skipped. */
  moduleData(name: string): void;
}

const FIRST_VERSION_WITH_CHECKSUM = 5;
const FIRST_VERSION_WITH_KEY_META = 13;
const FILE_ADVICE =
  "load it into a server of that release, and import from there: kvorum import redis://HOST";
const SCRIPT_FIELD = "lua";
const META_CLASS_BYTES = 4;
const HEADER = new RegExp(`^(?:${RdbMagic.redis}(\\d{4})|${RdbMagic.valkey}(\\d{3}))$`);

/** Whether the input starts with the magic bytes of an RDB file. It consumes nothing. */
export async function isRdb(input: BufferedInput): Promise<boolean> {
  await input.ensure(RDB_HEADER_BYTES);
  const start = input.bytes.toString("latin1", input.at, Math.min(input.end, input.at + 6));
  return start.startsWith(RdbMagic.redis) || start === RdbMagic.valkey;
}

/** A streaming reader for one RDB file. Its methods throw DbError `BAD_FILE`. */
export class RdbFile {
  readonly version: number;
  /** The auxiliary fields at the start of the file, such as `redis-ver` and `ctime`. */
  readonly auxFields: Map<string, string> = new Map();
  readonly #rdb: RdbInput;
  readonly #templates: RdbTemplates;
  /** In a file without keys, the scripts directly follow the other auxiliary fields. */
  #firstScript: Buffer | null = null;
  /** The value of the last key, if it was read together with the name. Otherwise it is empty. */
  readonly #small = { kind: "whole", body: new ByteRange() } as const;
  #database = 0;
  #expireAtMs = 0;

  private constructor(input: BufferedInput, version: number) {
    this.#rdb = new RdbInput(input);
    this.#templates = new RdbTemplates(this.#rdb);
    this.version = version;
  }

  /** Reads up to the first key. @param advice What the user can do if the version is too new. */
  static async open(input: BufferedInput, advice: string = FILE_ADVICE): Promise<RdbFile> {
    input.startChecksum();
    const [, ofRedis, ofValkey] =
      HEADER.exec(await input.parse(() => input.text(RDB_HEADER_BYTES))) ?? [];
    const version = Number(ofRedis ?? ofValkey ?? 0);
    if (version === 0) throw input.corruptError("the header has no valid RDB version");
    if (ofRedis === undefined ? version !== RDB_VERSION_VALKEY : version > RDB_VERSION_READ_MAX) {
      const known =
        `Kvorum supports versions up to ${RDB_VERSION_READ_MAX}, and Valkey's version ` +
        RDB_VERSION_VALKEY;
      throw input.badFileError(
        `is from a newer release (RDB version ${version}; ${known}): ${advice}`,
      );
    }
    const file = new RdbFile(input, version);
    const rdb = file.#rdb;
    while ((await input.ensure(1)) && input.bytes[input.at] === RdbOpcode.aux) {
      input.consume(1);
      const [name, value] = await input.parse(() => [rdb.string(), rdb.string()]);
      if (name.toString() === SCRIPT_FIELD) {
        file.#firstScript = value;
        break;
      }
      if (value.length < 100) file.auxFields.set(name.toString(), value.toString());
    }
    return file;
  }

  /** The release that wrote the file, such as `Redis 7.2.4`. */
  get title(): string {
    const ofValkey = this.auxFields.get("valkey-ver");
    const release = (ofValkey ?? this.auxFields.get("redis-ver") ?? "").replaceAll(/[^\w.-]/g, "");
    return `${ofValkey === undefined ? "Redis" : "Valkey"} ${release}`.trim();
  }

  /** Whether the file is the base or preamble of an append-only file. */
  get isAofBase(): boolean {
    return this.auxFields.get("aof-base") === "1" || this.auxFields.get("aof-preamble") === "1";
  }

  /** Reads the rest of the file. @returns True if it had a checksum, which has been verified. */
  async read(sink: RdbSink): Promise<boolean> {
    const rdb = this.#rdb;
    const { input } = rdb;
    const step = (): RdbKey | number => this.#next();
    if (this.#firstScript !== null) await sink.script?.(this.#firstScript);
    for (;;) {
      const parsed = input.parse(step);
      const next = parsed instanceof Promise ? await parsed : parsed;
      if (typeof next !== "number") {
        this.#expireAtMs = 0;
        const isSmall = this.#small.body.length > 0;
        const adding = isSmall ? sink.part(next, this.#small) : undefined;
        if (adding !== undefined) await adding;
        const ending = sink.endKey(isSmall ? next : await this.#readValue(next, sink));
        if (ending !== undefined) await ending;
      } else if (next === RdbOpcode.end) return this.#readChecksum();
      else if (next === RdbOpcode.library)
        await sink.library(await input.parse(() => rdb.string()));
      else if (next === RdbOpcode.aux) await this.#readAuxField(sink);
      else if (next === RdbOpcode.moduleData) sink.moduleData(await skipModuleData(rdb));
      else if (next === RdbOpcode.keyMeta) await this.#skipKeyMeta(sink);
      else if (next === RdbOpcode.hashTemplate) await this.#templates.readTemplate();
    }
  }

  /**
   * @returns The key as it was passed to the sink. A hash that uses a template (shared field names)
   *   has the type of a plain hash there.
   */
  async #readValue(saved: RdbKey, sink: RdbSink): Promise<RdbKey> {
    const { type, version } = saved;
    const isTemplate = isTemplateType(type, version);
    const name = rangeOf(Buffer.from(bytesIn(saved.name)));
    const key = { ...saved, name, type: isTemplate ? RdbHashType.plain : type };
    const onPart: PartHandler = (part) => sink.part(key, part);
    await (isTemplate
      ? this.#templates.readHash(type, onPart)
      : readValue(this.#rdb, type, version, onPart));
    return key;
  }

  /** Reads a key or an opcode, and its value or operands if they are short. */
  #next(): RdbKey | number {
    const rdb = this.#rdb;
    const { input } = rdb;
    const { version } = this;
    const type = input.byte();
    switch (type) {
      case RdbOpcode.expiryMs:
        this.#expiresAt(Number(input.view.getBigInt64(input.consume(8), true)));
        return type;
      case RdbOpcode.expirySeconds:
        this.#expiresAt(1000 * input.view.getInt32(input.consume(4), true));
        return type;
      case RdbOpcode.database:
        this.#database = rdb.length();
        return type;
      case RdbOpcode.frequency:
        input.consume(1);
        return type;
      case RdbOpcode.idle:
      case RdbOpcode.sizes:
      case RdbOpcode.slotInfo:
        rdb.skipLengths(type === RdbOpcode.idle ? 1 : type === RdbOpcode.sizes ? 2 : 3);
        return type;
      case RdbOpcode.aux:
      case RdbOpcode.hashTemplate:
      case RdbOpcode.keyMeta:
      case RdbOpcode.library:
      case RdbOpcode.moduleData:
      case RdbOpcode.end:
        return type;
      default:
        if (!isTypeRead(type, version))
          throw input.corruptError(`value type ${type} is not supported by Kvorum`);
        const [name, from] = [rdb.range(), input.at];
        skipSmallValue(rdb, type, version);
        this.#small.body.set(input.bytes, input.view, from, input.at - from);
        return { database: this.#database, name, expireAtMs: this.#expireAtMs, type, version };
    }
  }

  async #readAuxField(sink: RdbSink): Promise<void> {
    const rdb = this.#rdb;
    const [name, value] = await rdb.input.parse(() => [rdb.string(), rdb.string()]);
    if (name.toString() === SCRIPT_FIELD) await sink.script?.(value);
  }

  #expiresAt(timeMs: number): void {
    this.#expireAtMs = Math.max(1, Math.min(EXPIRY_MS_MAX, timeMs));
  }

  async #skipKeyMeta(sink: RdbSink): Promise<void> {
    const rdb = this.#rdb;
    const { input } = rdb;
    if (this.version === RDB_VERSION_VALKEY) {
      const advice = "save it again after the migration has finished";
      throw input.badFileError(
        `was saved while hash slots were being migrated to its node: ${advice}`,
      );
    }
    if (this.version < FIRST_VERSION_WITH_KEY_META) throw input.corruptError("unknown opcode");
    for (let left = await input.parse(() => rdb.length()); left > 0; left--) {
      await input.parse(() => input.consume(META_CLASS_BYTES));
      await skipModuleValues(rdb);
    }
    sink.moduleData("key metadata");
  }

  async #readChecksum(): Promise<boolean> {
    const { input } = this.#rdb;
    const { high, low } = input.endChecksum();
    if (this.version < FIRST_VERSION_WITH_CHECKSUM) return false;
    const at = await input.parse(() => input.consume(RDB_CHECKSUM_BYTES));
    const [storedLow, storedHigh] = [
      input.view.getInt32(at, true),
      input.view.getInt32(at + 4, true),
    ];
    if (storedLow === 0 && storedHigh === 0) return false;
    if (storedLow !== low || storedHigh !== high)
      throw input.badFileError("is corrupt: its checksum does not match");
    return true;
  }
}
