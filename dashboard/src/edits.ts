// Turns what was typed into an editor into edits that leave the rest of the key unchanged.
import type { Bytes } from "./api.ts";
import { isSame, toDisplayText } from "./bytes.ts";
import { expiryRead } from "./element-expiry.ts";
import type { KeyType, Row } from "./key-types.ts";
import { changed, type Edit } from "./update-key.ts";

/** Longer values are shown truncated and cannot be edited. */
export const EDITED_MAX = 256 * 1024;

/** Returns why a string or document with this text cannot be edited, or null if it can. */
export function readOnlyReason(text: string): string | null {
  if (text.length <= EDITED_MAX) return null;
  return "This value is too long to edit, and only its beginning is shown. Download it to see all.";
}

/** Replaces a string or a JSON document that is still `before`, and keeps the key's TTL. */
export function valueEdit(key: Bytes, type: string, before: Bytes, after: Bytes): Edit {
  const isString = type === "string";
  return {
    reads: [[isString ? "GET" : "JSON.GET", key]],
    writes: ([current]) => {
      if (!isSame(current as Bytes, before)) throw changed("this value");
      return [isString ? ["SET", key, after, "KEEPTTL"] : ["JSON.SET", key, "$", after]];
    },
  };
}

/** Replaces an element that is still as in `row`, and keeps its TTL. */
export function elementEdit(key: Bytes, type: KeyType, row: Row, cells: readonly Bytes[]): Edit {
  const { expiry } = type;
  const name = expiry === null ? row.id : cells[expiry.nameColumn]!;
  const expiryReads = expiry === null ? [] : [expiryRead(key, expiry, "PEXPIRETIME", [row.id])];
  const isRenamed = !isSame(name, row.id);
  return {
    reads: [type.read(key, row.id), ...expiryReads, ...(isRenamed ? [type.read(key, name)] : [])],
    writes: ([current, expiries = [-1], other]) => {
      requireUnchanged(type, row, current);
      if (isRenamed) requireNew(name, other);
      const [expiresAtMs] = expiries as [number | string];
      return type.edit!(key, expiresAtMs === -1 ? row : { ...row, expiresAtMs }, cells);
    },
  };
}

/** Adds an element, unless its name is taken. */
export function elementAddition(key: Bytes, type: KeyType, cells: readonly Bytes[]): Edit {
  const names = type.expiry === null ? [] : [cells[type.expiry.nameColumn]!];
  return {
    reads: names.map((name) => type.read(key, name)),
    writes: ([current]) => {
      for (const name of names) requireNew(name, current);
      return type.add(key, cells);
    },
  };
}

/** Removes an element that is still as in `row`. */
export function elementRemoval(key: Bytes, type: KeyType, row: Row): Edit {
  return {
    reads: [type.read(key, row.id)],
    writes: ([current]) => {
      requireUnchanged(type, row, current);
      return type.remove(key, row);
    },
  };
}

/** Sets the TTL of a key whose `PEXPIRETIME` is still `before`. Null removes the TTL. */
export function expiryEdit(key: Bytes, before: unknown, ms: number | null): Edit {
  return {
    reads: [["PEXPIRETIME", key]],
    writes: ([current]) => {
      if (current !== before) throw changed("the expiration");
      return [ms === null ? ["PERSIST", key] : ["PEXPIRE", key, ms]];
    },
  };
}

/** Whether the reply of {@link KeyType.read} says that there is no such element. */
function isMissing(reply: unknown): boolean {
  return reply === null || (Array.isArray(reply) && (reply.length === 0 || reply[0] === 0));
}

function requireUnchanged({ valueColumn }: KeyType, { cells }: Row, reply: unknown): void {
  if (isMissing(reply)) {
    throw new Error("Nothing was changed because this element has expired or was removed.");
  }
  if (valueColumn !== null && !isSame(reply as Bytes, cells[valueColumn]!)) {
    throw changed("this element");
  }
}

/** Throws if the name is taken, because the write would overwrite that element's value or TTL. */
function requireNew(name: Row["id"], reply: unknown): void {
  if (isMissing(reply)) return;
  throw new Error(`Nothing was saved because "${toDisplayText(name)}" already exists in this key.`);
}
