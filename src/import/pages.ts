// The interface and helpers for reading, writing and comparing a value of any type one page at a
// time.
import { limits } from "../base/limits/limits.ts";
import { itemsOf, type ReplyValue, textOf } from "../resp/reply-reader.ts";
import type { StagingKey } from "./staging-key.ts";
import { bytesOf, type ServerLink, ServerRejection, type CommandArg } from "./server-link.ts";
import { numberOf } from "../client/replies.ts";

/** One element as its strings, such as a member and its score, or a field and its value. */
export type ValueElement = readonly Buffer[];

/** The elements of a value that one read returns. */
export interface ValuePage {
  /** The index of the first element, or a byte offset for strings. 0 for unordered types. */
  readonly start: number;
  /** The last index that was requested. A page with fewer elements is the last one. */
  readonly end: number;
  readonly elements: readonly ValueElement[];
}

/** The operations of an import on the values of one type. */
export interface ValueType {
  /** The command that returns the number of elements. */
  readonly countCommand: string;
  /** Whether pages are read by index, so that comparing the last page also compares the length. */
  readonly isIndexed: boolean;
  /** For elements that can expire, the index of the optional string with the time in Unix ms. */
  readonly expiryIndex?: number;
  /** @param pageSize The approximate number of elements per page, or of bytes for strings. */
  readonly pages: (
    link: ServerLink,
    key: Buffer,
    pageSize: number,
  ) => AsyncGenerator<ValuePage, void>;
  /** The number of elements that `countCommand` omits. */
  readonly hiddenCount?: (link: ServerLink, key: Buffer) => Promise<number>;
  /**
   * Writes the whole value to the temporary key.
   * @throws DbError `REFUSED` if Kvorum evicts or deletes a part that was already written.
   */
  readonly copy: (copy: PagedCopy) => Promise<void>;
  /** Whether the value has state that only DUMP can read from this server. */
  readonly hasUnlistedState?: (link: ServerLink, key: Buffer) => Promise<boolean>;
  /** Whether a key has the page's elements, at the same positions if the type is ordered. */
  readonly has: (link: ServerLink, key: Buffer, page: ValuePage) => Promise<boolean>;
  /** Compares what a value has in addition to its elements. */
  readonly compareRest?: (
    source: ServerLink,
    target: ServerLink,
    key: Buffer,
    pageSize: number,
  ) => Promise<RestComparison>;
}

/** A value that is being copied in pages. */
export interface PagedCopy {
  readonly source: ServerLink;
  readonly target: ServerLink;
  readonly key: Buffer;
  /** See {@link ValueType.pages}. */
  readonly pageSize: number;
  readonly staging: StagingKey;
  /** Must be called after each page is written. Reports progress and checks the temporary key. */
  readonly endPage: (elements: readonly ValueElement[]) => Promise<void>;
}

/** The result of {@link ValueType.compareRest}. */
export interface RestComparison {
  readonly difference: string | null;
  /** State that cannot be copied between these two servers. No element is lost with it. */
  readonly leftBehind: readonly string[];
}

/**
 * Returns null if the server does not have the command. Unlike `ServerLink.callIfAvailable`, it
 * throws if the user lacks the permission, because the state that the command reads may then exist.
 */
export async function callIfSupported(
  link: ServerLink,
  ...args: readonly CommandArg[]
): Promise<ReplyValue | null> {
  try {
    return await link.send(args);
  } catch (error) {
    if (error instanceof ServerRejection && error.lacksCommand && error.replyCode !== "NOPERM")
      return null;
    throw error;
  }
}

/** Large, because each write of a page copies the whole string. */
export const STRING_PAGE_BYTES: number = 16 * 1024 * 1024;
/** The approximate maximum size of the elements in one command. */
const COMMAND_BYTES = 4 * 1024 * 1024;

/**
 * Reads pages by index. @param read Returns the elements in an inclusive range, and their count.
 */
export async function* pagesByIndex(
  pageSize: number,
  read: (start: string, end: string) => Promise<{ elements: ValueElement[]; length: number }>,
): AsyncGenerator<ValuePage, void> {
  for (let start = 0; ; start += pageSize) {
    const end = start + pageSize - 1;
    const { elements, length } = await read(String(start), String(end));
    yield { start, end, elements };
    if (length < pageSize) return;
  }
}

/** Reads pages with SSCAN, HSCAN or ZSCAN, which may return an element twice. */
export async function* pagesByCursor(
  link: ServerLink,
  command: string,
  key: Buffer,
  pageSize: number,
): AsyncGenerator<ValuePage, void> {
  let cursor = "0";
  do {
    const reply = await link.call(command, key, cursor, "COUNT", String(pageSize));
    const [next, found] = itemsOf(reply);
    const args = itemsOf(found).map(bytesOf);
    const elements =
      command === "SSCAN"
        ? args.map((word) => [word])
        : args.flatMap((word, at) => (at % 2 === 0 ? [[word, args[at + 1]!]] : []));
    if (elements.length > 0) yield { start: 0, end: 0, elements };
    cursor = textOf(next);
  } while (cursor !== "0");
}

/**
 * Adds elements with a variadic command, split into commands of a few megabytes.
 *
 * @returns The sum of the replies.
 */
export async function addAll(
  link: ServerLink,
  command: string,
  key: Buffer,
  elements: readonly ValueElement[],
): Promise<number> {
  const argsMax = command === "RPUSH" ? Infinity : limits.valuePartArgumentsMax;
  let sum = 0;
  let args: CommandArg[] = [];
  let bytes = 0;
  for (const element of elements) {
    const length = element.reduce((total, word) => total + word.length, 0);
    if (args.length >= argsMax || (bytes > 0 && bytes + length > COMMAND_BYTES)) {
      sum += numberOf(await link.send([command, key, ...args]));
      args = [];
      bytes = 0;
    }
    args.push(...element);
    bytes += length + 1;
  }
  if (args.length > 0) sum += numberOf(await link.send([command, key, ...args]));
  return sum;
}

/** Whether a reply is an array of exactly these strings. */
export function isListOf(reply: ReplyValue, args: readonly Buffer[]): boolean {
  const items = itemsOf(reply);
  return (
    items.length === args.length &&
    items.every((item, at) => item.kind === "bulk" && item.bytes.equals(args[at]!))
  );
}
