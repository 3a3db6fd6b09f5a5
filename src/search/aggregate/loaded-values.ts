// Turns the fields of a hit into the values that steps compute with. If the reply must show another
// text than that of the value, the row keeps this text in a second entry until the pipeline ends.
import { latin1 } from "../../base/bytes.ts";
import type { Field, IndexDefinition } from "../definition.ts";
import { elementsOf, jsonString, sortText } from "../index/field-values.ts";
import { type Row, type Scalar, toNumber } from "./values.ts";

/** It precedes the name of the second entry. It is no byte, so no property starts with it. */
export const SHOWN = "\u0100";

/** Sets a property, or its second entry, from the bytes that a shard has sent. */
export type Converter = (bytes: Uint8Array, set: (name: string, value: Scalar) => void) => void;

/** Converts a text. `isLoaded` means that `LOAD` asks for it, which keeps its case, as in Redis. */
export function textConverter(
  name: string,
  definition: IndexDefinition,
  field: Field,
  isLoaded: boolean,
): Converter {
  return (bytes, set) => {
    const text = isLoaded ? latin1(bytes) : sortText(definition, field, bytes);
    set(name, field.type === "NUMERIC" ? (toNumber(text) ?? text) : text);
  };
}

function firstOf(json: Uint8Array): Uint8Array | undefined {
  return elementsOf(json).next().value ?? undefined;
}

/** As in Redis, a Boolean is a number, and an array or object is its text. */
function scalarOf(json: Uint8Array, isNumeric: boolean): Scalar {
  const string = jsonString(json);
  const text = latin1(string ?? json);
  if (isNumeric) return text === "null" ? null : (toNumber(text) ?? text);
  if (string !== null) return text;
  if (text === "true" || text === "false") return Number(text === "true");
  if (text === "null") return null;
  // Rounding would make different IDs equal.
  const isRounded = /^-?\d{16,}$/.test(text) && !Number.isSafeInteger(Number(text));
  return isRounded ? text : (toNumber(text) ?? text);
}

/**
 * Converts the JSON array of a path's matches to the value of the first. If that is an array, its
 * first element counts in a numeric field, and with `showsArrays`, which is for dialects 3 and 4.
 */
export function jsonConverter(
  name: string,
  options: { isNumeric: boolean; showsArrays: boolean; isGrouped: boolean },
): Converter {
  const { isNumeric, showsArrays, isGrouped } = options;
  return (matches, set) => {
    const first = firstOf(matches)!;
    const json = isNumeric || showsArrays ? firstOf(first) : first;
    const value = json === undefined ? null : scalarOf(json, isNumeric);
    if (showsArrays && !isGrouped) set(SHOWN + name, latin1(matches));
    else if (showsArrays && value !== null) set(SHOWN + name, `[${latin1(json!)}]`);
    else if (json !== first && !isGrouped) set(SHOWN + name, latin1(first));
    else if (!isNumeric && typeof value === "number" && !Number.isSafeInteger(value)) {
      set(SHOWN + name, latin1(first));
    }
    if (value !== null) set(name, value);
  };
}

/** Returns a row as the reply shows it. A second entry precedes that of its value. */
export function shownRow(row: Row): Row {
  const shown: Row = new Map();
  for (const [name, value] of row) {
    if (name.startsWith(SHOWN)) shown.set(name.slice(1), value);
    else if (!shown.has(name)) shown.set(name, value);
  }
  return shown;
}
