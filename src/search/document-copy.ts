// Copies the fields that an index needs, so that indexing them does not touch the keyspace.
import { Buffer } from "node:buffer";
import { viewOf } from "../base/bytes.ts";
import { InvariantError } from "../base/invariant.ts";
import { limits } from "../base/limits/limits.ts";
import { JsonBudget, JsonCommandError } from "../commands/json/budget.ts";
import { type JsonSlot, OpenDocument } from "../commands/json/document.ts";
import { parsePath, type PathStep } from "../commands/json/path.ts";
import { branchOf } from "../commands/json/pieces.ts";
import { selectInSteps, type SlotVisitor } from "../commands/json/select.ts";
import type { Field, IndexDefinition } from "./definition.ts";
import { SearchError, type Steps, type StoredDocument } from "./documents.ts";
import { tooLarge, VALUE_BYTES } from "./index/field-values.ts";
import { type DocumentRecord, PathBudget, StoredHash, textOf } from "./stored-documents.ts";
import { copyRange } from "./text-bytes.ts";
import { NUMBER_BYTES_MAX } from "./vectors/vector-values.ts";

/** A step does about this much work, as `JsonBudget` counts it, or copies this many bytes. */
const STEP_WORK = 1_000;
const STEP_BYTES = 256 * 1024;
/** The work that a path may do even if earlier ones have used up the document's budget. */
const PATH_WORK_MIN = 1_000;
/** No field can index an object, so its members are not read. */
const ANY_OBJECT = Buffer.from("{}");

/** The values of most documents fit into a buffer of this size, which is used again. */
const BUFFER_BYTES = 32 * 1024;

let spareBuffer: ArrayBuffer | null = null;
const parsedPaths = new WeakMap<Field, readonly PathStep[]>();

/** A copy in progress. Between its steps, the record may move, but its value must not change. */
export class DocumentCopy {
  readonly definition: IndexDefinition;
  #record!: DocumentRecord;
  readonly #steps: Steps<StoredDocument>;
  #buffer: ArrayBuffer | null = null;
  #usedBytes = 0;

  constructor(definition: IndexDefinition) {
    this.definition = definition;
    this.#steps = definition.on === "HASH" ? this.#copyHash() : this.#copyJson();
  }

  /** Returns the copy once it is complete. It cannot continue after an exception. */
  step(record: DocumentRecord): StoredDocument | undefined {
    const { keyspace, key, keyView, find } = (this.#record = record);
    if (this.definition.on === "JSON")
      keyspace.documents.get(0).open(0, key, keyView ?? viewOf(key), 0, key.length, find());
    const { done, value } = this.#steps.next();
    return done === true ? value : undefined;
  }

  /** Lets another copy use the memory of this one, whose values are then invalid. */
  release(): void {
    spareBuffer = this.#buffer ?? spareBuffer;
    this.#buffer = null;
  }

  /** Returns memory that is aligned for any number. */
  #allocate(length: number): Uint8Array {
    const start = this.#usedBytes;
    if (start + length > BUFFER_BYTES) return Buffer.allocUnsafe(length);
    if (this.#buffer === null) {
      this.#buffer = spareBuffer ?? new ArrayBuffer(BUFFER_BYTES);
      spareBuffer = null;
    }
    this.#usedBytes += (length + 7) & ~7;
    return new Uint8Array(this.#buffer, start, length);
  }

  *#copyHash(): Steps<StoredDocument> {
    const { fields } = this.definition;
    const values = new Map<string, Uint8Array>();
    let hash = new StoredHash(this.#record);
    for (let at = 0; at < fields.length; at++) {
      const field = fields[at]!;
      const found = hash.find(field.path);
      if (found === null) continue;
      const { bytes, valueOffset, valueLength } = found;
      const value = this.#allocate(Math.min(valueLength, bytesMaxOf(field) + 1));
      copyRange(bytes, valueOffset, value, 0, value.length);
      values.set(field.path, value);
      if (value.length <= STEP_BYTES / 16) continue;
      yield;
      hash = new StoredHash(this.#record);
    }
    return { on: "HASH", get: (field) => values.get(field) ?? null, entries: noEntries };
  }

  /** The paths share one view of the document, so each part of it is parsed once. */
  *#copyJson(): Steps<StoredDocument> {
    const budget = new PathBudget(null);
    const { root } = new OpenDocument(this.#record.keyspace.documents.get(0), budget);
    const values = new Map<string, Uint8Array[] | SearchError>();
    const texts = new SelectedTexts(budget, (length) => this.#allocate(length));
    for (const field of this.definition.fields) {
      const left = Math.max(PATH_WORK_MIN, 2 * limits.searchPathWorkMax - budget.total);
      budget.max = budget.total + Math.min(left, limits.searchPathWorkMax);
      values.set(field.path, texts.start(bytesMaxOf(field)));
      try {
        yield* selectInSteps(root, stepsOf(field), texts);
      } catch (error) {
        if (!(error instanceof SearchError || error instanceof JsonCommandError)) throw error;
        values.set(field.path, new SearchError(error.message));
      }
      if (texts.isDue()) yield;
    }
    const select = (path: string): Uint8Array[] => {
      const found = values.get(path) ?? [];
      if (found instanceof SearchError) throw found;
      return found;
    };
    return { on: "JSON", select };
  }
}

/** Collects the values of one path after another. */
class SelectedTexts implements SlotVisitor {
  readonly #budget: PathBudget;
  readonly #allocate: (length: number) => Uint8Array;
  #texts: Uint8Array[] = [];
  #bytesLeft = 0;
  #dueAt = STEP_WORK;

  constructor(budget: PathBudget, allocate: (length: number) => Uint8Array) {
    this.#allocate = allocate;
    this.#budget = budget;
  }

  start(bytesMax: number): Uint8Array[] {
    this.#bytesLeft = bytesMax;
    return (this.#texts = []);
  }

  visit(slot: JsonSlot): void {
    const isObject = slot.type === "object";
    const elements = isObject ? 0 : (branchOf(slot.content)?.size ?? 0);
    if (elements * VALUE_BYTES > this.#bytesLeft) throw new SearchError(tooLarge());
    const text = isObject ? ANY_OBJECT : textOf(slot, this.#bytesLeft + 1, this.#allocate);
    if ((this.#bytesLeft -= text.length) < 0) throw new SearchError(tooLarge());
    this.#dueAt -= (text.length * STEP_WORK) / STEP_BYTES;
    this.#texts.push(text);
  }

  isDue(): boolean {
    if (this.#budget.total < this.#dueAt) return false;
    this.#dueAt = this.#budget.total + STEP_WORK;
    return true;
  }
}

function noEntries(): never {
  throw new InvariantError("an index reads only its own fields");
}

/** Longer values cannot be indexed. */
function bytesMaxOf({ type }: Field): number {
  if (type !== "VECTOR") return limits.searchDocumentBytesMax;
  return limits.searchVectorNumbersMax * NUMBER_BYTES_MAX;
}

function stepsOf(field: Field): readonly PathStep[] {
  let steps = parsedPaths.get(field);
  if (steps === undefined)
    parsedPaths.set(field, (steps = parsePath(field.path, new JsonBudget(null)).steps));
  return steps;
}
