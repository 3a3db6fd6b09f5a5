// Limits the memory of large responses that clients have not read yet. Above one limit, a large
// read is rejected if its client already has an unread response. Above a higher limit, all large
// reads are rejected. Small responses are never rejected.
import { isUtf8 } from "node:buffer";
import type { FastifyRequest } from "fastify";
import { limits } from "../base/limits/limits.ts";
import { Problem } from "./problem.ts";
import type { HttpCall } from "./route.ts";
import { limitText } from "../base/limits/limit.ts";

/** Smaller responses are not counted. */
const LARGE_BYTES_MIN = 64 * 1024;
/** The size of a control character in JSON, such as `\u0000`. */
const ESCAPE_BYTES = 6;

/**
 * Counts the bytes of unsent large responses on one HTTP port, in total and per address and user.
 */
export class UnsentResponses {
  readonly #byReader = new Map<string, number>();
  readonly #reads = new WeakSet<FastifyRequest>();
  #bytes = 0;

  /**
   * Marks a request as read-only although its method is not GET, so that `add` may reject its
   * response.
   */
  markReadOnly(request: FastifyRequest): void {
    this.#reads.add(request);
  }

  /**
   * Counts a response until it has been sent or its client has disconnected.
   *
   * @param isRead Whether the method of the request implies that it has written nothing.
   * @throws Problem `TRYAGAIN` if the response would exceed a limit.
   */
  add(
    { request, reply, user }: HttpCall,
    bytes: number,
    isRead: boolean = request.method === "GET",
  ): void {
    if (bytes < LARGE_BYTES_MIN) return;
    const reader = `${request.socket.remoteAddress} ${user ?? ""}`;
    // Only reads are rejected, because a client must receive the result of a write.
    if (isRead || this.#reads.has(request)) this.#requireCapacity(reader, bytes);
    this.#count(reader, bytes);
    reply.raw.once("close", () => this.#count(reader, -bytes));
  }

  /**
   * Checks a result before it is converted to JSON, which can be six times as large.
   *
   * @param isRead See {@link add}.
   * @throws Problem if its strings would exceed `httpJsonBytesMax`.
   */
  checkJson(
    { request }: HttpCall,
    result: unknown,
    isRead: boolean = request.method === "GET",
  ): void {
    const bytesMax = limits.httpJsonBytesMax;
    if (sumOfStrings(result, ({ length }) => length) * ESCAPE_BYTES <= bytesMax) return;
    if (sumOfStrings(result, jsonBytesOf) <= bytesMax) return;
    const why = `its response is longer than ${limitText(bytesMax)} as JSON. Request less data`;
    if (isRead || this.#reads.has(request))
      throw new Problem("TOO_LARGE", `the read was rejected, because ${why}`);
    throw new Problem("UNCERTAIN", `the request has run, but ${why}`);
  }

  #requireCapacity(reader: string, bytes: number): void {
    const all = this.#bytes + bytes;
    if (all > limits.httpUnsentBytesMax && this.#byReader.has(reader)) {
      throw new Problem(
        "TRYAGAIN",
        "too much response data is unread. Read your pending large responses, then retry",
      );
    }
    if (all > limits.httpUnsentHardBytesMax) {
      throw new Problem(
        "TRYAGAIN",
        "large responses are temporarily rejected because other clients have not read " +
          "theirs. Retry later, or request less data",
      );
    }
  }

  #count(reader: string, bytes: number): void {
    this.#bytes += bytes;
    const readerBytes = (this.#byReader.get(reader) ?? 0) + bytes;
    if (readerBytes === 0) this.#byReader.delete(reader);
    else this.#byReader.set(reader, readerBytes);
  }
}

function sumOfStrings(value: unknown, sizeOf: (text: string | Buffer) => number): number {
  if (typeof value === "string" || Buffer.isBuffer(value)) return sizeOf(value);
  if (typeof value !== "object" || value === null) return 0;
  let sum = 0;
  if (Array.isArray(value)) for (const item of value) sum += sumOfStrings(item, sizeOf);
  else
    for (const [name, item] of Object.entries(value))
      sum += sizeOf(name) + sumOfStrings(item, sizeOf);
  return sum;
}

/** Estimates the size in JSON. Bytes that are not valid UTF-8 are encoded as base64. */
function jsonBytesOf(text: string | Buffer): number {
  const isString = typeof text === "string";
  if (!isString && !isUtf8(text)) return (text.length * 4) / 3;
  let bytes = Buffer.byteLength(text);
  for (let at = 0; at < text.length && bytes <= limits.httpJsonBytesMax; at++) {
    const code = isString ? text.charCodeAt(at) : text[at]!;
    if (code < 0x20) bytes += code === 0x0a || code === 0x09 ? 1 : ESCAPE_BYTES - 1;
  }
  return bytes;
}
