// Reads piped commands as lines of bytes. Decoding them as text would change binary values.
import { DbError } from "../../base/errors.ts";

const LINE_FEED = 0x0a;
const UTF8_MARK = Buffer.from("\uFEFF");

/**
 * Yields the lines of the input, without the byte order mark that an editor may have added.
 *
 * @throws DbError `BAD_CONFIG` if the input is in UTF-16.
 */
export async function* inputLines(input: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  let pending: Buffer[] = [];
  for await (const chunk of input) {
    let from = 0;
    for (let end; (end = chunk.indexOf(LINE_FEED, from)) !== -1; from = end + 1) {
      yield withoutMark(Buffer.concat([...pending, chunk.subarray(from, end)]));
      pending = [];
    }
    if (from < chunk.length) pending.push(chunk.subarray(from));
  }
  if (pending.length > 0) yield withoutMark(Buffer.concat(pending));
}

/** Each line is checked, because files may have been concatenated. */
function withoutMark(line: Buffer): Buffer {
  const start = line.subarray(0, 2);
  if (start.includes(0) || ["fffe", "feff"].includes(start.toString("hex"))) {
    const advice = "convert it with iconv -f UTF-16 -t UTF-8";
    throw new DbError("BAD_CONFIG", `the input appears to be in UTF-16: ${advice}`);
  }
  return line.subarray(0, UTF8_MARK.length).equals(UTF8_MARK)
    ? line.subarray(UTF8_MARK.length)
    : line;
}
