// Reads the entries and the other state of a stream in pages, from Redis or Kvorum.
import { SEQUENCE_STEP } from "../commands/streams/delayed-entries.ts";
import { itemsOf, type ReplyValue, textOf } from "../resp/reply-reader.ts";
import { requireServerLevel } from "../base/old-server.ts";
import { fieldsOf, infoFieldsOf, numberOf } from "../client/replies.ts";
import { bytesOf, type ServerLink } from "./server-link.ts";
import type { ValueElement } from "./pages.ts";

/** The fields of an XINFO reply. */
export type XinfoFields = ReadonlyMap<string, ReplyValue>;

/** An entry that was delivered and not acknowledged. */
export interface PendingStreamEntry {
  readonly id: string;
  readonly consumer: Buffer;
  /** Negative if XNACK returned the entry to its group. */
  readonly idleMs: number;
  readonly deliveries: string;
}

/** An entry that XNACK returned to its group. */
export interface ReleasedStreamEntry {
  readonly id: string;
  /** The end of its retry delay in Unix ms, or 0 if it has none. */
  readonly untilMs: number;
  readonly deliveries: string;
}

/** The name (idempotency ID) under which a producer sent an entry with XADD IDMP. */
export interface ProducerName {
  readonly producer: Buffer;
  readonly name: Buffer;
  readonly id: string;
}

/** The number of pending entries or producer names in one page. */
const STATE_PAGE_SIZE = 1_000;
const ID_PART_BITS = 64n;

const queueSupport = new WeakMap<ServerLink, boolean>();

/** Whether the server is Kvorum, which lists delayed entries, retry delays and producer names. */
export async function hasQueues(link: ServerLink): Promise<boolean> {
  if (!queueSupport.has(link)) {
    const level = infoFieldsOf(await link.call("INFO", "kvorum")).get("level");
    if (level !== undefined) requireServerLevel(Number(level));
    queueSupport.set(link, level !== undefined);
  }
  return queueSupport.get(link)!;
}

/** The reply to XINFO STREAM. */
export async function streamInfoOf(link: ServerLink, key: Buffer): Promise<XinfoFields> {
  return fieldsOf(await link.call("XINFO", "STREAM", key));
}

/** The reply to XINFO GROUPS. */
export async function groupsOf(link: ServerLink, key: Buffer): Promise<XinfoFields[]> {
  return itemsOf(await link.call("XINFO", "GROUPS", key)).map(fieldsOf);
}

/** The number of delayed entries. */
export async function delayedCountOf(link: ServerLink, key: Buffer): Promise<number> {
  return (await hasQueues(link)) ? numberOf(await link.call("XDELAYED", key)) : 0;
}

/** The visible or delayed entries between two IDs, each as its ID, fields and values. */
export async function* entriesOf(
  link: ServerLink,
  command: "XRANGE" | "XDELAYED",
  key: Buffer,
  pageSize: number,
  [first, last]: readonly [first: string, last: string] = ["-", "+"],
): AsyncGenerator<ValueElement[], void> {
  for (let start: string | null = first; start !== null;) {
    const found = itemsOf(await link.call(command, key, start, last, "COUNT", String(pageSize)));
    const entries = found.map((entry) => {
      const [id, fields] = itemsOf(entry);
      return [bytesOf(id)].concat(itemsOf(fields).map(bytesOf));
    });
    if (entries.length > 0) yield entries;
    start = entries.length < pageSize ? null : idAfter(idOf(entries.at(-1)));
  }
}

/**
 * The entries that were delayed when the last ID of the stream was `lastId`, in ascending order.
 * The server may release them during the walk. Each range is therefore read twice, first with
 * XDELAYED and then with XRANGE, so that an entry cannot move from one to the other unseen.
 */
export async function* delayedAfter(
  link: ServerLink,
  key: Buffer,
  pageSize: number,
  lastId: string,
): AsyncGenerator<ValueElement[], void> {
  if (!(await hasQueues(link))) return;
  for (let start = idAfter(lastId); start !== null;) {
    const { value: delayed } = await entriesOf(link, "XDELAYED", key, pageSize, [
      start,
      "+",
    ]).next();
    const end: string = delayed?.length === pageSize ? idOf(delayed.at(-1)) : "+";
    let lastVisible = -1n;
    for await (const visible of entriesOf(link, "XRANGE", key, pageSize, [start, end])) {
      lastVisible = rankOf(idOf(visible.at(-1)));
      yield visible.filter((entry) => wasDelayed(idOf(entry)));
    }
    yield delayed?.filter((entry) => rankOf(idOf(entry)) > lastVisible) ?? [];
    start = end === "+" ? null : idAfter(end);
  }
}

function wasDelayed(id: string): boolean {
  const [, sequence] = partsOf(id);
  return sequence > 0n && sequence % BigInt(SEQUENCE_STEP) === 0n;
}

/** The pending entries of a group, by ID. */
export async function* pendingOf(
  link: ServerLink,
  key: Buffer,
  group: Buffer,
): AsyncGenerator<PendingStreamEntry[], void> {
  for (let start: string | null = "-"; start !== null;) {
    const reply = await link.call("XPENDING", key, group, start, "+", String(STATE_PAGE_SIZE));
    const page = itemsOf(reply).map((item): PendingStreamEntry => {
      const [id, consumer, idle, deliveries] = itemsOf(item);
      return {
        id: textOf(id),
        consumer: bytesOf(consumer),
        idleMs: numberOf(idle),
        deliveries: textOf(deliveries),
      };
    });
    if (page.length > 0) yield page;
    start = page.length < STATE_PAGE_SIZE ? null : idAfter(page.at(-1)!.id);
  }
}

/**
 * The entries that XNACK returned to a group, in the order of their next delivery.
 * {@link hasQueues} must be true.
 */
export async function* releasedOf(
  link: ServerLink,
  key: Buffer,
  group: Buffer,
): AsyncGenerator<ReleasedStreamEntry[], void> {
  for await (const rows of listingOf(link, ["XINFO", "STREAM", key, "RELEASED", group], 3)) {
    yield rows.map(([id, until, deliveries]) => ({
      id: textOf(id),
      untilMs: numberOf(until),
      deliveries: textOf(deliveries),
    }));
  }
}

/**
 * The names of each producer, in the order in which it sent them. {@link hasQueues} must be true.
 */
export async function* namesOf(
  link: ServerLink,
  key: Buffer,
): AsyncGenerator<ProducerName[], void> {
  for await (const rows of listingOf(link, ["XINFO", "STREAM", key, "PRODUCERS"], 0)) {
    yield rows.flatMap(([producer, names]) =>
      itemsOf(names)
        .map(itemsOf)
        .map(([name, id]) => ({
          producer: bytesOf(producer),
          name: bytesOf(name),
          id: textOf(id),
        })),
    );
  }
}

/** @param cursorAt The column of the last row from which the next page continues. */
async function* listingOf(
  link: ServerLink,
  command: readonly (string | Buffer)[],
  cursorAt: number,
): AsyncGenerator<(readonly ReplyValue[])[], void> {
  for (let cursor: Buffer[] = []; ;) {
    const rows = itemsOf(await link.call(...command, String(STATE_PAGE_SIZE), ...cursor)).map(
      itemsOf,
    );
    if (rows.length === 0) return;
    yield rows;
    cursor = [bytesOf(rows.at(-1)![cursorAt])];
  }
}

/** The ID of an entry from `entriesOf`. */
export function idOf(entry: ValueElement | undefined): string {
  return String(entry?.[0]);
}

/** The two numbers of an ID. */
export function partsOf(id: string): [ms: bigint, sequence: bigint] {
  const [ms, sequence] = id.split("-").map(BigInt);
  return [ms!, sequence!];
}

/** An ID as one number with the same order. */
export function rankOf(id: string): bigint {
  const [ms, sequence] = partsOf(id);
  return (ms << ID_PART_BITS) + sequence;
}

/** The next possible ID, or null after the greatest. Redis 6.0 has no exclusive ranges. */
function idAfter(id: string): string | null {
  const next = rankOf(id) + 1n;
  if (next >> (2n * ID_PART_BITS) > 0n) return null;
  return `${next >> ID_PART_BITS}-${BigInt.asUintN(Number(ID_PART_BITS), next)}`;
}
