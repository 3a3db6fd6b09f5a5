// Reads an object in ranges, and requests the next ones while the current one is used. A broken
// connection therefore repeats only one range.
import type { FileReader } from "../backup/backup-store.ts";
import { corruptFileError } from "../backup/stored-file.ts";
import { DbError } from "../base/errors.ts";
import type { Bucket } from "./bucket.ts";

/** The data in one download request. */
const S3_RANGE_BYTES = 4 * 1024 * 1024;
const RANGES_AHEAD = 2;

interface Range {
  readonly bytes: Buffer;
  /** The size of the whole object. */
  readonly size: number;
}

/**
 * Is meant for sequential reads. A continuous backup may replace the object between two ranges, but
 * only by a longer one that starts with the same bytes.
 */
export class ObjectReader implements FileReader {
  readonly path: string;
  readonly #bucket: Bucket;
  readonly #name: string;
  readonly #size: number;
  readonly #ranges = new Map<number, Promise<Range | null>>();

  private constructor(bucket: Bucket, name: string, first: Range) {
    this.path = `${bucket.address.location}/${name}`;
    this.#bucket = bucket;
    this.#name = name;
    this.#size = first.size;
    this.#ranges.set(0, Promise.resolve(first));
  }

  /** Returns null if the object does not exist. */
  static async open(bucket: Bucket, name: string): Promise<ObjectReader | null> {
    const first = await fetchRange(bucket, name, 0);
    return first && new ObjectReader(bucket, name, first);
  }

  size(): Promise<number> {
    return Promise.resolve(this.#size);
  }

  async read(
    target: Uint8Array,
    offset: number,
    length: number,
    position: number,
  ): Promise<number> {
    const end = Math.min(this.#size, position + length);
    let at = position;
    while (at < end) {
      const range = await this.#rangeAt(Math.floor(at / S3_RANGE_BYTES));
      if (range === null) throw corruptFileError(this.path, "is missing");
      const from = at % S3_RANGE_BYTES;
      const piece = range.bytes.subarray(from, from + end - at);
      if (piece.length === 0) break;
      target.set(piece, offset + at - position);
      at += piece.length;
    }
    return at - position;
  }

  async close(): Promise<void> {
    await Promise.allSettled(this.#ranges.values());
    this.#ranges.clear();
  }

  #rangeAt(index: number): Promise<Range | null> {
    for (const earlier of this.#ranges.keys()) if (earlier < index) this.#ranges.delete(earlier);
    const last = Math.min(index + RANGES_AHEAD, Math.ceil(this.#size / S3_RANGE_BYTES) - 1);
    for (let next = index; next <= last; next++) {
      if (this.#ranges.has(next)) continue;
      const range = fetchRange(this.#bucket, this.#name, next);
      // Prevents an unhandled rejection. A failure matters only if this range is read.
      void Promise.allSettled([range]);
      this.#ranges.set(next, range);
    }
    return this.#ranges.get(index)!;
  }
}

async function fetchRange(bucket: Bucket, name: string, index: number): Promise<Range | null> {
  const [from, to] = [index * S3_RANGE_BYTES, (index + 1) * S3_RANGE_BYTES];
  const { status, headers, body } = await bucket.requests.send({
    method: "GET",
    name,
    headers: { range: `bytes=${from}-${to - 1}` },
    accepted: [404, 416],
  });
  if (status === 404) return null;
  // The range starts after the end of the object, which may be empty.
  if (status === 416) return { bytes: Buffer.alloc(0), size: 0 };
  // Some servers send a range with status 200, so only this header shows that it is one.
  const range = headers["content-range"];
  if (range === undefined) return { bytes: body.subarray(from, to), size: body.length };
  const [, start, size] = /^bytes (\d+)-\d+\/(\d+)$/.exec(range) ?? [];
  if (Number(start) === from && body.length === Math.min(to, Number(size)) - from) {
    return { bytes: body, size: Number(size) };
  }
  const path = `${bucket.address.location}/${name}`;
  throw new DbError("S3_REFUSED", `the server sent another range of ${path} than was requested`);
}
