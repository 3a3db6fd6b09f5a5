// The database that runs in the application's process. It adds synchronous reads, backups and a
// virtual clock to the common `Database` interface.
import { DbError } from "../base/errors.ts";
import { errorFrom } from "../resp/values.ts";
import type { Database } from "../client/database.ts";
import { LinkDatabase } from "../client/link-database.ts";
import { WRONG_TYPE } from "../commands/errors.ts";
import { RecordType } from "../storage/keyspace.ts";
import type { Keyspace } from "../storage/keyspace-interface.ts";
import type { NodeLink } from "./node-link.ts";
import { textIn } from "./value-reply.ts";
import { textOfWord } from "../client/command-keys.ts";
import { limitArguments } from "../client/input/argument-limits.ts";
import { aNonNegativeNumber, checked } from "../client/input/checks.ts";

/** A database that runs in this process. Create it with `open`. */
export interface EmbeddedDatabase extends Database {
  /**
   * Like `get`, but synchronous.
   *
   * @throws DbError `WRONGTYPE` if the value is not a string, or `NOT_LEADER` if other nodes have
   *   joined and this node cannot serve the read locally. Use `get` in that case. It throws
   *   `LOADING` while an unfinished import rejects reads.
   */
  getSync(key: string | Uint8Array): string | null;
  /** Like {@link getSync}, but returns the value as bytes. */
  getBytesSync(key: string | Uint8Array): Buffer | null;
  /** The port on which Redis clients can connect, or null without the `listen` option. */
  readonly port: number | null;
  /**
   * Advances the virtual clock by `ms` milliseconds. It first waits until all earlier calls have
   * completed or are blocked. When it resolves, the keys that have expired have been removed.
   *
   * @example
   * await db.set("code", "1234", { ttlMs: 60_000 });
   * await db.advance(60_000);
   * await db.get("code"); // null
   * @throws DbError `BAD_CALL` unless the database was opened with `clock: "virtual"`.
   */
  advance(ms: number): Promise<void>;
  /**
   * Writes an online backup into a new or empty directory. The backup contains every write that was
   * acknowledged before the call. It is a complete database, which `open` can open without a
   * restore.
   *
   * With a URL such as `s3://bucket/prefix`, it adds a recovery point to the backup in that bucket
   * instead, which `kvorum restore` turns into a directory. See docs/operations/backups-in-s3.md.
   *
   * @example
   * await db.backup("./copy-of-today");
   * await db.backup("s3://backups/app", { keyFile: "./backup.key" });
   * @throws DbError `NOT_EMPTY` if the directory is not empty, or `NO_ROOM` if there is not enough
   *   disk space. No partial backup is left behind.
   */
  backup(target: string, options?: BackupOptions): Promise<void>;
}

/** The options of a backup to a bucket. */
export interface BackupOptions {
  /** A file with the encryption key, as `kvorum backup --new-key` creates it. */
  readonly keyFile?: string;
  /** Deletes the recovery points that are not needed to restore the last `keepMs` milliseconds. */
  readonly keepMs?: number;
  /** The directory for temporary files. The default is the system's temporary directory. */
  readonly spool?: string;
}

/** @internal The package omits this declaration, which would import those of the whole server. */
export class NodeDatabase extends LinkDatabase implements EmbeddedDatabase {
  readonly port: number | null;
  readonly #backup: EmbeddedDatabase["backup"];
  readonly #node: NodeLink;
  readonly #advance: EmbeddedDatabase["advance"] | null;

  static {
    limitArguments(
      "db",
      this.prototype,
      { get: 1, advance: 1, backup: 2 },
      { getSync: 1, getBytesSync: 1 },
    );
  }

  constructor(
    node: NodeLink,
    port: number | null,
    advance: EmbeddedDatabase["advance"] | null,
    backup: EmbeddedDatabase["backup"],
  ) {
    super(node);
    this.#backup = backup;
    this.#node = node;
    this.port = port;
    this.#advance = advance;
  }

  getSync(key: string | Uint8Array): string | null {
    const keyspace = this.#keyspace(key);
    const ref = this.#find(keyspace, key);
    if (ref === 0) return null;
    const at = keyspace.valueOffsetOf(ref);
    return textIn(keyspace.bytesOf(ref), at, at + keyspace.valueLengthOf(ref));
  }

  getBytesSync(key: string | Uint8Array): Buffer | null {
    const keyspace = this.#keyspace(key);
    const ref = this.#find(keyspace, key);
    if (ref === 0) return null;
    const at = keyspace.valueOffsetOf(ref);
    return Buffer.from(keyspace.bytesOf(ref).subarray(at, at + keyspace.valueLengthOf(ref)));
  }

  override async get(key: string | Uint8Array): Promise<string | null> {
    const isFree = this.link.isFree(textOfWord(key));
    const canReadSync =
      isFree && this.#node.readContext(key) !== null && !this.#node.needsDiskRead(key);
    return canReadSync ? this.getSync(key) : super.get(key);
  }

  async advance(ms: number): Promise<void> {
    if (this.#advance === null) {
      throw new DbError(
        "BAD_CALL",
        'advance() requires a database that was opened with clock: "virtual"',
      );
    }
    await this.#advance(checked("ms", ms, aNonNegativeNumber));
  }

  backup(target: string, options?: BackupOptions): Promise<void> {
    return this.#backup(target, options);
  }

  #keyspace(key: string | Uint8Array): Keyspace {
    const context = this.#node.readContext(key);
    if (context !== null) return context.keyspace;
    const { readRejection } = this.#node;
    if (readRejection !== null) throw errorFrom(readRejection);
    throw new DbError(
      "NOT_LEADER",
      "this node cannot serve a synchronous read because it is not the leader. Use get(), " +
        "which forwards the read",
    );
  }

  #find(keyspace: Keyspace, key: string | Uint8Array): number {
    const { argumentBuffer } = this.#node;
    const length = argumentBuffer.put(key, 0);
    const ref = keyspace.find(0, argumentBuffer.view, 0, length);
    if (ref !== 0 && keyspace.typeOf(ref) !== RecordType.string) throw errorFrom(WRONG_TYPE);
    return ref;
  }
}
