// The hash templates of an RDB file (Redis 8.10): lists of field names that many hashes share.
// Such hashes are converted to plain ones, so nodes never need the table of templates.
import { viewOf } from "../../base/bytes.ts";
import { limitText } from "../../base/limits/limit.ts";
import { limits } from "../../base/limits/limits.ts";
import { ByteRange } from "../../commands/rdb/byte-range.ts";
import { ListpackReader } from "../../commands/rdb/listpack-reader.ts";
import { RdbTemplateType, TemplateNameForm } from "../../commands/rdb/rdb-format.ts";
import { lengthBytes, rangeOf, type RdbInput } from "./rdb-input.ts";
import { PART_BYTES, type PartHandler, WHOLE_BYTES_MAX } from "./rdb-values.ts";

/** The memory that a name takes in addition to its bytes. */
const NAME_OVERHEAD_BYTES = 128;

/** The table of templates of one file. All methods throw DbError `BAD_FILE`. */
export class RdbTemplates {
  readonly #rdb: RdbInput;
  readonly #byId = new Map<number, readonly Buffer[]>();
  #bytes = 0;

  constructor(rdb: RdbInput) {
    this.#rdb = rdb;
  }

  /** Reads the definition of one template, which follows its opcode. */
  async readTemplate(): Promise<void> {
    const id = await this.#length();
    if (this.#byId.has(id))
      throw this.#rdb.input.corruptError(`hash template ${id} is defined twice`);
    this.#byId.set(id, await this.#readNames(TemplateNameForm.strings));
  }

  /** Reads a hash of a template type, and passes it on in the format of a plain hash. */
  async readHash(type: number, onPart: PartHandler): Promise<void> {
    const rdb = this.#rdb;
    const isById = type === RdbTemplateType.packedById || type === RdbTemplateType.stringsById;
    const isPacked = type === RdbTemplateType.packed || type === RdbTemplateType.packedById;
    const ownNames = isById ? null : await this.#readOwnNames();
    const packed = isPacked ? await this.#listpack() : null;
    const packedId = packed === null ? null : Number(String(this.#required(packed.next().value)));
    const names = ownNames ?? this.#namesOf(packedId ?? (await this.#length()));
    let pieces: Buffer[] = [];
    let [count, bytes] = [0, 0];
    for (const [index, name] of names.entries()) {
      const value =
        packed === null
          ? await rdb.input.parse(() => rdb.string())
          : this.#required(packed.next().value);
      pieces.push(lengthBytes(name.length), name, lengthBytes(value.length), value);
      count++;
      bytes += name.length + value.length;
      if (bytes < PART_BYTES && index + 1 < names.length) continue;
      const body = Buffer.concat([lengthBytes(count), ...pieces]);
      const isWhole = count === names.length && bytes <= WHOLE_BYTES_MAX;
      await onPart(isWhole ? { kind: "whole", body: rangeOf(body) } : { kind: "elements", body });
      [pieces, count, bytes] = [[], 0, 0];
    }
    if (packed?.next().done === false) throw this.#mismatch();
  }

  #namesOf(id: number): readonly Buffer[] {
    const names = this.#byId.get(id);
    if (names === undefined)
      throw this.#rdb.input.corruptError(`hash template ${id} is not defined`);
    return names;
  }

  /**
   * Reads field names that are stored in the hash itself. They are not kept, so they count against
   * the template memory limit only during this call.
   */
  async #readOwnNames(): Promise<Buffer[]> {
    const bytes = this.#bytes;
    const names = await this.#readNames(await this.#length());
    this.#bytes = bytes;
    return names;
  }

  async #readNames(form: number): Promise<Buffer[]> {
    const rdb = this.#rdb;
    const { input } = rdb;
    const names: Buffer[] = [];
    const add = (name: Buffer): void => {
      names.push(name);
      this.#bytes += name.length + NAME_OVERHEAD_BYTES;
      if (this.#bytes <= limits.importTemplateBytesMax) return;
      const advice = "load it into Redis, and import from that server without --follow";
      const limit = limitText(limits.importTemplateBytesMax);
      throw input.badFileError(`has more than ${limit} of hash templates: ${advice}`);
    };
    if (form === TemplateNameForm.listpack) for (const name of await this.#listpack()) add(name);
    else if (form === TemplateNameForm.strings) {
      const count = await this.#length();
      await input.repeat(
        () => names.length < count,
        () => add(rdb.string()),
      );
    }
    if (names.length === 0) throw input.corruptError("a hash template has no field names");
    return names;
  }

  async #listpack(): Promise<Generator<Buffer, undefined>> {
    const rdb = this.#rdb;
    return this.#elementsOf(await rdb.input.parse(() => rdb.string()));
  }

  *#elementsOf(listpack: Buffer): Generator<Buffer, undefined> {
    const [reader, element] = [new ListpackReader(), new ByteRange()];
    reader.open(listpack, viewOf(listpack), 0, listpack.length);
    while (reader.next(element)) {
      yield Buffer.from(element.bytes.subarray(element.offset, element.offset + element.length));
    }
    if (reader.isCorrupt) throw this.#rdb.input.corruptError("a template hash cannot be read");
  }

  #required(element: Buffer | undefined): Buffer {
    if (element === undefined) throw this.#mismatch();
    return element;
  }

  #mismatch(): Error {
    return this.#rdb.input.corruptError("the values of a hash do not match its template");
  }

  async #length(): Promise<number> {
    return this.#rdb.input.parse(() => this.#rdb.length());
  }
}
