// Reads the fields that a query returns from a document.
import { Buffer } from "node:buffer";
import type { JsonDocument, Steps, StoredDocument } from "../documents.ts";
import { jsonString } from "../index/field-values.ts";
import type { Meter } from "../index/stepwise.ts";
import type { Hit, ShardQuery } from "../query.ts";

/** Returns the names and values. A field that the document lacks is left out. */
export function* loadFields(
  { loadsAll, load, loadsArrays }: ShardQuery,
  document: StoredDocument,
  meter: Meter,
): Steps<Hit["fields"]> {
  const isHash = document.on === "HASH";
  const fields: Hit["fields"][number][] = [];
  const names = new Set<string>();
  if (loadsAll && isHash) {
    const paths = new Map(
      load.map(({ name, path, hidesStored }) => [name, hidesStored ? path : name]),
    );
    for (const entry of yield* document.entries()) {
      const [name, value] = entry;
      if (paths.get(name) === name) names.add(name);
      if ((paths.get(name) ?? name) === name) fields.push(entry);
      if (meter.spend(20 + (value.length >> 4))) yield;
    }
  }
  const wanted: typeof load = loadsAll && !isHash ? [{ path: "$", name: "$" }, ...load] : load;
  for (const { path, name, isArray = false } of wanted) {
    if (names.has(name)) continue;
    const value = isHash
      ? document.get(path)
      : yield* jsonValue(document, path, loadsArrays || isArray);
    if (value !== null) {
      names.add(name);
      fields.push([name, value]);
    }
    if (meter.spend(100 + ((value?.length ?? 0) >> (isHash ? 4 : 0)))) yield;
  }
  return fields;
}

function* jsonValue(
  document: JsonDocument,
  path: string,
  isArray: boolean,
): Steps<Uint8Array | null> {
  const values = document.selectInSteps
    ? yield* document.selectInSteps(path)
    : document.select(path);
  const [first] = values;
  if (first === undefined) return null;
  if (isArray) {
    const text = Buffer.alloc(
      values.reduce((sum, { length }) => sum + length + 1, 1),
      ",",
    );
    for (let next = 0, at = 1; next < values.length; at += values[next++]!.length + 1) {
      text.set(values[next]!, at);
      if (next % 4096 === 4095) yield;
    }
    return text.fill("[", 0, 1).fill("]", text.length - 1);
  }
  if (path === "$") return first;
  // Redis returns a string without its quotes, and a Boolean as a number.
  const letter = String.fromCharCode(first[0]!);
  if (letter === "t" || letter === "f") return Buffer.from(letter === "t" ? "1" : "0");
  return letter === "n" ? null : (jsonString(first) ?? first);
}
