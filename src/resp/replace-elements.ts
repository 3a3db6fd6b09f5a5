// Replaces elements of an encoded array reply, and leaves the bytes of the others unchanged.

const LINE_END = "\r\n";

/** @param replacements The encoded new elements, by index in ascending order. */
export function replaceElements(
  array: Buffer,
  replacements: ReadonlyMap<number, Uint8Array>,
): Buffer {
  const parts: Uint8Array[] = [];
  let at = array.indexOf(LINE_END) + LINE_END.length;
  let [copied, next] = [0, 0];
  for (const [index, element] of replacements) {
    at = skipReplies(array, at, index - next);
    parts.push(array.subarray(copied, at), element);
    copied = at = skipReplies(array, at, 1);
    next = index + 1;
  }
  return Buffer.concat([...parts, array.subarray(copied)]);
}

/** Returns the offset after `count` complete replies. */
function skipReplies(bytes: Buffer, from: number, count: number): number {
  let at = from;
  for (let left = count; left > 0; left--) {
    const type = String.fromCharCode(bytes[at]!);
    const end = bytes.indexOf(LINE_END, at);
    const size = Number(bytes.toString("latin1", at + 1, end));
    at = end + LINE_END.length;
    if (size < 0) continue;
    if ("$=".includes(type)) at += size + LINE_END.length;
    else if ("*~".includes(type)) left += size;
    else if (type === "%") left += 2 * size;
  }
  return at;
}
