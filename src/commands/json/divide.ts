// Divides the compact text of a long array or object into pieces, in one scan. The IDs and the work
// are those that result from opening each long container and flushing its children.
import { limits } from "../../base/limits/limits.ts";
import { tooLarge } from "./budget.ts";
import type { OpenDocument } from "./document.ts";
import { contentOf, packInteger } from "./pieces.ts";
import { Char, endOfString, isVector } from "./text.ts";

/** Returns the content to store for a long value, and queues the pieces of its descendants. */
export function divide(document: OpenDocument, text: string): string {
  const { budget, pieces } = document;
  if (text[0] !== "[" && text[0] !== "{") return text;
  const containers = longContainersIn(text);
  const contentAt = (start: number, end: number): string => {
    const starts = end - start > limits.jsonPieceBytesMax ? containers.get(start) : undefined;
    const source = text.slice(start, end);
    if (starts === undefined || (!budget.dividesVectors && isVector(source))) return source;
    const [isArray, size] = [text.charCodeAt(start) === Char.openArray, starts.length - 1];
    budget.spend(2);
    budget.scan(end - start);
    const values = isArray ? starts : starts.slice(0, -1).map((at) => endOfString(text, at) + 1);
    for (let at = 0; at < Math.min(size, limits.jsonPiecesMax); at++) {
      budget.spend(2);
      if (!isArray) budget.chargeHash(values[at]! - starts[at]! - 3);
    }
    if (size > limits.jsonPiecesMax) throw tooLarge();
    budget.spend(1 + (size >>> 2) + (isArray ? size >>> 1 : 0));
    const id = document.nextId();
    const prefix = packInteger(id);
    for (let at = 0; at < size; at++) {
      const content = contentAt(values[at]!, starts[at + 1]! - 1);
      const place = packInteger(at);
      if (isArray) pieces.change(prefix + place, content);
      else pieces.change(prefix + text.slice(starts[at]! + 1, values[at]! - 2), place + content);
    }
    return contentOf({ isArray, id, size, edge: isArray ? 0 : size });
  };
  return contentAt(0, text.length);
}

/** Maps the offset of each long container to the offsets of its children and of its end. */
function longContainersIn(text: string): Map<number, number[]> {
  const containers = new Map<number, number[]>();
  // The children so far of all open containers, and the index of each container's first child.
  const [starts, firsts] = [[] as number[], [] as number[]];
  const bytesMax = limits.jsonPieceBytesMax;
  for (let at = 0, count = 0; at < text.length;) {
    const code = text.charCodeAt(at++);
    if (code === Char.quote) at = endOfString(text, at - 1);
    else if (code === Char.comma) starts[count++] = at;
    else if (code === Char.openArray || code === Char.openObject) {
      firsts.push(count);
      starts[count++] = at;
    } else if (code === Char.closeArray || code === Char.closeObject) {
      const first = firsts.pop()!;
      const start = starts[first]! - 1;
      starts[count] = at;
      if (at - start > bytesMax) containers.set(start, starts.slice(first, count + 1));
      count = first;
    }
  }
  return containers;
}
