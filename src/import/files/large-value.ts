// Writes a large value from an RDB file to Kvorum in parts, with ordinary commands on a temporary
// key.
import { viewOf } from "../../base/bytes.ts";
import { DbError } from "../../base/errors.ts";
import { ElementReader } from "../../commands/rdb/element-reader.ts";
import { RdbStreamType } from "../../commands/rdb/rdb-format.ts";
import { StreamNodeReader } from "../../commands/rdb/stream-node-reader.ts";
import { StreamId } from "../../commands/streams/stream-id.ts";
import { NO_EXPIRY, RecordType } from "../../storage/keyspace.ts";
import { itemsOf, textOf } from "../../resp/reply-reader.ts";
import { fieldsOf, numberOf } from "../../client/replies.ts";
import { CommandBuffer } from "../command-buffer.ts";
import { type RetryContext, withRetries } from "../context.ts";
import { StagingKey } from "../staging-key.ts";
import { ELEMENT_EXPIRY_COMMANDS, type ElementExpiryCommands } from "../element-expiry-commands.ts";
import { bytesOf, type ServerLink, ServerRejection, type CommandArg } from "../server-link.ts";
import { Spool } from "../spool.ts";
import { BufferedInput } from "./buffered-input.ts";
import { payloadOf, withTypeByte } from "./payload.ts";
import type { RdbKey } from "./rdb-file.ts";
import { bytesIn, rangeOf, RdbInput } from "./rdb-input.ts";

/** Limits for one transaction, so that Kvorum does not stall. A single element may exceed them. */
const PAGE_ELEMENTS_MAX = 10_000;
const PAGE_BYTES = 2 * 1024 * 1024;
const ID_BYTES = 16;

/** By type, the commands that add and count elements. */
const COMMANDS: ReadonlyMap<number, readonly [add: string, count: string]> = new Map([
  [RecordType.list, ["RPUSH", "LLEN"]],
  [RecordType.set, ["SADD", "SCARD"]],
  [RecordType.zset, ["ZADD", "ZCARD"]],
  [RecordType.hash, ["HSET", "HLEN"]],
]);

const TIMES = new Map<number, ElementExpiryCommands>([
  [RecordType.set, ELEMENT_EXPIRY_COMMANDS.set],
  [RecordType.zset, ELEMENT_EXPIRY_COMMANDS.zset],
  [RecordType.hash, ELEMENT_EXPIRY_COMMANDS.hash],
]);

/** Assembles one value. Methods throw DbError `REFUSED` for a failure of only this value. */
export class LargeValue {
  readonly #link: ServerLink;
  readonly #retry: RetryContext;
  readonly #key: RdbKey;
  readonly #staging: StagingKey;
  readonly #timeOf: (timeMs: number) => number;
  /** The number of elements written, or of bytes for a string. */
  #count = 0;
  /** The command that verifies `#count`. Null if elements may expire during the import. */
  #countCommand: string | null = "STRLEN";
  /**
   * Buffers a stream's entries, because its groups must be created first. Only RESTORE can create
   * them completely, and it replaces the key.
   */
  #nodes: Spool | null = null;

  /** @param timeOf Maps an expiration time to the one that is stored, which may be deferred. */
  constructor(
    link: ServerLink,
    retry: RetryContext,
    key: RdbKey,
    timeOf: (timeMs: number) => number,
  ) {
    this.#link = link;
    this.#retry = retry;
    this.#key = key;
    this.#staging = new StagingKey(link, Buffer.from(bytesIn(key.name)));
    this.#timeOf = timeOf;
  }

  async addText(bytes: Uint8Array): Promise<void> {
    await this.#call("SETRANGE", this.#staging.name, String(this.#count), bytes);
    await withRetries(this.#retry, () => this.#staging.ensureTtl());
    this.#count += bytes.length;
  }

  async addElements(body: Buffer): Promise<void> {
    const value = withTypeByte(this.#key.type, body);
    const reader = new ElementReader();
    reader.open(value, viewOf(value), 0, value.length, this.#key.version);
    const [add, counter] = COMMANDS.get(reader.record)!;
    if (this.#countCommand !== null) this.#countCommand = counter;
    for (let hasMore = reader.next(); hasMore;) {
      const [args, expiries] = [new CommandBuffer(), new CommandBuffer()];
      let [count, argCount] = [0, 0];
      for (; hasMore && count < PAGE_ELEMENTS_MAX && args.byteCount < PAGE_BYTES; count++) {
        argCount += this.#addElement(reader, args, expiries);
        hasMore = reader.next();
      }
      const page = new CommandBuffer().add("MULTI");
      page.begin(2 + argCount, add, this.#staging.name).argsFrom(args);
      for (let at = 0; at < expiries.count; at++) page.addFrom(expiries, at);
      await this.#write(page, count);
    }
    if (reader.isCorrupt) throw corruptValue();
  }

  addNodes(bytes: Buffer): void {
    this.#nodes ??= new Spool();
    this.#nodes.push(Buffer.from(bytes));
  }

  /** Creates the stream with its groups, and then adds the buffered entries. */
  async addGroups(body: Buffer, setIdArgs: readonly string[]): Promise<void> {
    const { name } = this.#staging;
    const { type, version } = this.#key;
    this.#countCommand = "XLEN";
    await this.#call("RESTORE", name, "0", payloadOf(type, body, version), "REPLACE");
    await this.#addEntries(this.#nodes!);
    await this.#call("XSETID", name, ...setIdArgs);
    if (type !== RdbStreamType.redis5) return;
    // This format lacks the groups' read counters, and RESTORE estimated them without the entries.
    for (const group of itemsOf(await this.#call("XINFO", "GROUPS", name)).map(fieldsOf)) {
      const lastId = textOf(group.get("last-delivered-id"));
      await this.#call("XGROUP", "SETID", name, bytesOf(group.get("name")), lastId);
    }
  }

  /** Renames the value to its final key. @returns False if an existing key was kept. */
  async publish(keepsExisting: boolean): Promise<boolean> {
    if (this.#countCommand !== null && (await this.#length()) !== this.#count) {
      throw new DbError(
        "REFUSED",
        "its value has duplicate elements, or Kvorum evicted part of it",
      );
    }
    const expireAtMs = this.#timeOf(this.#key.expireAtMs);
    return withRetries(this.#retry, () => this.#staging.publish(expireAtMs, keepsExisting));
  }

  /** Deletes the temporary key. Must be called before the first part and after the last. */
  async discard(): Promise<void> {
    this.#nodes?.close();
    await withRetries(this.#retry, () => this.#staging.discard());
  }

  /** @returns The number of arguments that were added to `args`. */
  #addElement(reader: ElementReader, args: CommandBuffer, expiries: CommandBuffer): number {
    const { name, value, record, expireAt } = reader;
    if (record === RecordType.zset) args.arg(String(reader.score).replace("Infinity", "inf"));
    args.range(name);
    if (record === RecordType.list) return 1;
    if (record === RecordType.hash) args.range(value);
    this.#staging.recordFieldExpiry(expireAt === NO_EXPIRY ? 0 : this.#timeOf(expireAt));
    if (expireAt !== NO_EXPIRY) {
      this.#countCommand = null;
      const { write, keyword } = TIMES.get(record)!;
      const time = String(this.#timeOf(expireAt));
      expiries.begin(6, write, this.#staging.name, time, keyword, "1").range(name);
    }
    return record === RecordType.set ? 1 : 2;
  }

  async #addEntries(nodes: Spool): Promise<void> {
    nodes.end();
    const input = new BufferedInput("a stream", () => nodes.next());
    const rdb = new RdbInput(input);
    const node = new StreamNodeReader();
    const id = Buffer.alloc(ID_BYTES);
    const idView = viewOf(id);
    let page = new CommandBuffer().add("MULTI");
    while (await input.ensure(1)) {
      const [firstId, pack] = await input.parse(() => [rdb.string(), rdb.string()]);
      if (!openNode(node, firstId, pack)) throw corruptValue();
      while (node.next()) {
        const { fieldValues } = node;
        node.id.write(idView, 0);
        page.begin(3 + fieldValues.count, "XADD", this.#staging.name);
        page.arg(`${idView.getBigUint64(0)}-${idView.getBigUint64(8)}`);
        for (let at = 0; at < fieldValues.count; at++) page.argument(fieldValues, at);
        if (page.count <= PAGE_ELEMENTS_MAX && page.byteCount < PAGE_BYTES) continue;
        await this.#write(page, page.count - 1);
        page = new CommandBuffer().add("MULTI");
      }
      if (node.isCorrupt) throw corruptValue();
    }
    await this.#write(page, page.count - 1);
  }

  /**
   * Appends EXEC to a transaction that adds `count` elements, and runs it. A retry first checks by
   * the length whether it has run. If elements can expire, it just runs again, which is idempotent
   * for those types.
   */
  async #write(page: CommandBuffer, count: number): Promise<void> {
    page.add("EXEC");
    let isRepeated = false;
    await withRetries(this.#retry, async () => {
      const mayHaveRun = isRepeated && this.#countCommand !== null;
      isRepeated = true;
      if (mayHaveRun && (await this.#length()) === this.#count + count) return;
      const failure = itemsOf((await this.#link.sendAll(page)).at(-1)).find(
        ({ kind }) => kind === "error",
      );
      if (failure !== undefined) throw new ServerRejection(this.#link.name, textOf(failure));
    });
    await withRetries(this.#retry, () => this.#staging.ensureTtl());
    this.#count += count;
  }

  async #length(): Promise<number> {
    return numberOf(await this.#call(this.#countCommand!, this.#staging.name));
  }

  #call(...args: readonly CommandArg[]): ReturnType<ServerLink["call"]> {
    return withRetries(this.#retry, () => this.#link.send(args));
  }
}

/** Starts reading a stream node. Returns false if its first ID is invalid. */
export function openNode(node: StreamNodeReader, firstId: Buffer, pack: Buffer): boolean {
  if (firstId.length !== ID_BYTES) return false;
  const id = new StreamId();
  id.read(viewOf(firstId), 0);
  node.open(rangeOf(pack), id);
  return true;
}

function corruptValue(): DbError {
  return new DbError("REFUSED", "its value is corrupt");
}
