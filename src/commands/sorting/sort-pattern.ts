// The BY and GET patterns of SORT. `weight_*` refers to a string key, `user_*->name` to a hash
// field, and `#` to the element itself.
import { copyBytes, viewOf } from "../../base/bytes.ts";
import { limits } from "../../base/limits/limits.ts";
import { RecordType, type Ref } from "../../storage/keyspace.ts";
import type { Args } from "../../resp/args.ts";
import { recordMiss } from "../arguments.ts";
import type { CommandContext, IsInMemory } from "../command.ts";
import { ByteRange } from "../rdb/byte-range.ts";
import type { RangeList } from "./range-list.ts";

const SHARP = 0x23;
const STAR = 0x2a;
const ARROW = Buffer.from("->");
const INITIAL_NAME_BYTES = 256;

/**
 * A parsed pattern. Its byte range is the last value found, which is valid until the keyspace
 * changes.
 */
export class SortPattern extends ByteRange {
  /** Whether the pattern contains `*`. Without one, no key is looked up. */
  readonly hasStar: boolean;
  readonly #context: CommandContext;
  readonly #args: Args;
  /** Offsets in the argument bytes that delimit the prefix, the suffix after `*`, and the field. */
  readonly #prefixAt: number;
  readonly #starAt: number;
  readonly #suffixEnd: number;
  readonly #fieldAt: number;
  readonly #fieldLength: number;
  readonly #isElement: boolean;
  readonly #isInMemory: IsInMemory | null;
  #name: Uint8Array = Buffer.allocUnsafe(INITIAL_NAME_BYTES);
  #nameView: DataView = viewOf(this.#name);

  /**
   * @param index The index of the pattern's argument. The arguments must not change during use.
   * @param isInMemory If given, only keys in memory are found, and lookups do not count as
   * accesses.
   */
  constructor(context: CommandContext, args: Args, index: number, isInMemory: IsInMemory | null) {
    super();
    this.#isInMemory = isInMemory;
    this.#context = context;
    this.#args = args;
    const pattern = args.bytesAt(index);
    // Redis scans a pattern only up to a NUL byte. Any bytes after it belong to the last part.
    const nul = pattern.indexOf(0);
    const text = nul === -1 ? pattern : pattern.subarray(0, nul);
    const star = text.indexOf(STAR);
    const arrow = text.includes(ARROW[0]!) ? Buffer.from(text).indexOf(ARROW, star + 1) : -1;
    const hasField = star !== -1 && arrow !== -1 && arrow + ARROW.length < text.length;
    const offset = args.offset(index);
    const end = offset + pattern.length;
    this.hasStar = star !== -1;
    this.#isElement = text.length === 1 && text[0] === SHARP;
    this.#prefixAt = offset;
    this.#starAt = offset + star;
    this.#suffixEnd = hasField ? offset + arrow : end;
    this.#fieldAt = hasField ? offset + arrow + ARROW.length : end;
    this.#fieldLength = end - this.#fieldAt;
  }

  /** Announces the next calls of {@link findFor}: for these indexes, or else for all in order. */
  prefetch?(elements: RangeList, indexes?: Uint32Array): void;

  /** Looks up the value for one element of `elements`. Returns false if there is no value. */
  findFor(elements: RangeList, index: number): boolean {
    return this.find(
      elements.bytesAt(index),
      elements.viewAt(index),
      elements.offsetAt(index),
      elements.lengthAt(index),
    );
  }

  /** Looks up the value for an element. Returns false if there is no value. */
  find(bytes: Uint8Array, view: DataView, offset: number, length: number): boolean {
    if (this.#isElement) {
      this.set(bytes, view, offset, length);
      return true;
    }
    if (!this.hasStar) return false;
    const nameLength = this.#substitute(bytes, view, offset, length);
    return this.lookUp(this.#name, this.#nameView, nameLength);
  }

  /** The hash field that the pattern names. It is empty if the pattern refers to strings. */
  protected get field(): Uint8Array {
    return this.#args.bytes.subarray(this.#fieldAt, this.#fieldAt + this.#fieldLength);
  }

  /** Finds the value for the key at the start of the given buffer. */
  protected lookUp(_name: Uint8Array, _view: DataView, nameLength: number): boolean {
    const ref = this.#recordOf(nameLength);
    if (ref === 0) return false;
    const { keyspace } = this.#context;
    const isFound =
      this.#fieldLength > 0 ? this.#findField(ref, nameLength) : this.#findString(ref);
    const size = keyspace.footprintOf(ref);
    const isPaged = keyspace.typeOf(ref) !== RecordType.string && size >= limits.pagedValueBytesMin;
    keyspace.reportCopy(isPaged ? limits.pageBytesMax + (isFound ? this.length : 0) : size, true);
    return isFound;
  }

  #recordOf(nameLength: number): Ref {
    const [context, name] = [this.#context, this.#nameView];
    const { keyspace, database } = context;
    if (this.#isInMemory !== null) {
      return this.#isInMemory(name, 0, nameLength)
        ? keyspace.peek(database, name, 0, nameLength)
        : 0;
    }
    const ref = keyspace.find(database, name, 0, nameLength);
    if (ref === 0) recordMiss(context, name, 0, nameLength);
    else context.hits++;
    return ref;
  }

  #findString(ref: Ref): boolean {
    const { keyspace } = this.#context;
    if (keyspace.typeOf(ref) !== RecordType.string) return false;
    this.set(
      keyspace.bytesOf(ref),
      keyspace.viewOf(ref),
      keyspace.valueOffsetOf(ref),
      keyspace.valueLengthOf(ref),
    );
    return true;
  }

  #findField(ref: Ref, nameLength: number): boolean {
    const { keyspace, database } = this.#context;
    if (keyspace.typeOf(ref) !== RecordType.hash) return false;
    const hash = keyspace.hashes.get(0);
    hash.open(database, this.#name, this.#nameView, 0, nameLength, ref);
    const { bytes, view } = this.#args;
    if (!hash.find(bytes, view, this.#fieldAt, this.#fieldLength)) return false;
    this.set(hash.bytes, hash.view, hash.valueOffset, hash.valueLength);
    return true;
  }

  /** Builds the key name by substituting an element for `*`, and returns the name's length. */
  #substitute(bytes: Uint8Array, view: DataView, offset: number, length: number): number {
    const args = this.#args;
    const prefixLength = this.#starAt - this.#prefixAt;
    const suffixLength = this.#suffixEnd - this.#starAt - 1;
    const nameLength = prefixLength + length + suffixLength;
    if (nameLength > this.#name.length) {
      this.#name = new Uint8Array(nameLength * 2);
      this.#nameView = viewOf(this.#name);
    }
    const name = this.#name;
    const nameView = this.#nameView;
    copyBytes(args.bytes, args.view, this.#prefixAt, name, nameView, 0, prefixLength);
    copyBytes(bytes, view, offset, name, nameView, prefixLength, length);
    const suffixAt = prefixLength + length;
    copyBytes(args.bytes, args.view, this.#starAt + 1, name, nameView, suffixAt, suffixLength);
    return nameLength;
  }
}
