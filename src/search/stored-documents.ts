// Reads hashes and JSON documents from their records, for indexing and for replies.
import { Buffer } from "node:buffer";
import { viewOf } from "../base/bytes.ts";
import { InvariantError } from "../base/invariant.ts";
import { limits } from "../base/limits/limits.ts";
import { JsonBudget, JsonCommandError } from "../commands/json/budget.ts";
import { OpenDocument } from "../commands/json/document.ts";
import { parsePath } from "../commands/json/path.ts";
import { select } from "../commands/json/select.ts";
import type { Keyspace, Ref } from "../storage/keyspace.ts";
import type { HashValue } from "../storage/values.ts";
import type { IndexDefinition } from "./definition.ts";
import {
  type HashDocument,
  type JsonDocument,
  SearchError,
  type Steps,
  type StoredDocument,
} from "./documents.ts";

/** A step over the fields of a hash copies about this many bytes. */
const STEP_BYTES = 256 * 1024;
/** Copying a field takes as long as copying this many more bytes. */
const FIELD_BYTES = 256;

/** A key of database 0 with a document, at one instant. */
export interface DocumentRecord {
  readonly keyspace: Keyspace;
  readonly key: Uint8Array;
  /** Hash fields that expire by this time are hidden. */
  readonly nowMs: number;
  /** Returns the record, with its value. It is called for each access, because records move. */
  readonly find: () => Ref;
}

/**
 * Returns the document of a record, which must have the right type. Its methods must not run during
 * tentative writes, and can throw `VALUE_CORRUPT`. Steps that are abandoned need a `return`.
 */
export function storedDocument(on: IndexDefinition["on"], record: DocumentRecord): StoredDocument {
  return on === "HASH" ? new StoredHash(record) : new StoredJson(record);
}

class StoredHash implements HashDocument {
  readonly on = "HASH";
  readonly #record: DocumentRecord;

  constructor(record: DocumentRecord) {
    this.#record = record;
  }

  get(field: string): Uint8Array | null {
    const hash = this.#open(this.#record.keyspace.hashes.get(0), this.#record.find());
    const name = Buffer.from(field, "latin1");
    return hash.find(name, viewOf(name), 0, name.length) ? valueOf(hash) : null;
  }

  *entries(): Steps<(readonly [name: string, value: Uint8Array])[]> {
    const { keyspace, find } = this.#record;
    const ref = find();
    // A packed hash is small, and is copied in one step.
    const pinned = keyspace.isTree(ref) ? keyspace.hashes.pin() : null;
    try {
      const hash = this.#open(pinned?.value ?? keyspace.hashes.get(0), ref);
      const entries: (readonly [string, Uint8Array])[] = [];
      let bytes = 0;
      for (let more = hash.first(); more; more = hash.next()) {
        entries.push([Buffer.from(hash.name).toString("latin1"), valueOf(hash)]);
        bytes += FIELD_BYTES + hash.fieldLength + hash.valueLength;
        if (pinned === null || bytes < STEP_BYTES) continue;
        bytes = 0;
        yield hash.readAhead(1) ?? undefined;
      }
      return entries;
    } finally {
      pinned?.release();
    }
  }

  #open(hash: HashValue, ref: Ref): HashValue {
    const { keyspace, key, nowMs } = this.#record;
    hash.open(0, key, viewOf(key), 0, key.length, ref);
    if (!hash.isExpiryEnabled) return hash;
    const before = keyspace.nowMs;
    keyspace.nowMs = nowMs;
    try {
      hash.hideExpired();
    } finally {
      keyspace.nowMs = before;
    }
    return hash;
  }
}

function valueOf({ bytes, valueOffset, valueLength }: HashValue): Uint8Array {
  return Buffer.from(bytes.subarray(valueOffset, valueOffset + valueLength));
}

/** Limits the work for one JSONPath, which cannot run in steps. */
class PathBudget extends JsonBudget {
  #left = limits.searchPathWorkMax;

  override spend(elements: number): void {
    super.spend(elements);
    if ((this.#left -= elements) < 0)
      throw new SearchError("ERR a JSONPath needs too much work for this document");
  }
}

class StoredJson implements JsonDocument {
  readonly on = "JSON";
  readonly #record: DocumentRecord;

  constructor(record: DocumentRecord) {
    this.#record = record;
  }

  select(path: string): Uint8Array[] {
    const { keyspace, key, find } = this.#record;
    const ref = find();
    const [map, budget] = [keyspace.documents.get(0), new PathBudget(null)];
    map.open(0, key, viewOf(key), 0, key.length, ref);
    try {
      const { steps } = parsePath(path, budget);
      const { root, pieces } = new OpenDocument(map, budget);
      return select(root, steps).map((slot) => {
        const text = pieces.shortElementsOf(slot.content) ?? slot.text();
        budget.chargeOutput(text.length);
        return typeof text === "string" ? Buffer.from(text, "latin1") : text;
      });
    } catch (error) {
      throw error instanceof JsonCommandError ? new SearchError(error.message) : error;
    }
  }
}

/** Copies the fields that an index needs, so that indexing them does not touch the keyspace. */
export function indexedPartOf(
  document: StoredDocument,
  { fields }: IndexDefinition,
): StoredDocument {
  if (document.on === "HASH") {
    const values = new Map(fields.map(({ path }) => [path, document.get(path)]));
    return {
      on: "HASH",
      get: (field) => values.get(field) ?? null,
      entries() {
        throw new InvariantError("an index reads only its own fields");
      },
    };
  }
  try {
    const values = new Map(fields.map(({ path }) => [path, document.select(path)]));
    return { on: "JSON", select: (path) => values.get(path) ?? [] };
  } catch (error) {
    if (!(error instanceof SearchError)) throw error;
    const fail = (): never => {
      throw error;
    };
    return { on: "JSON", select: fail };
  }
}
