// Limits the memory of large responses that clients have not read yet. Above one limit, a large
// read is rejected if its client already has an unread response. Above a higher limit, all large
// reads are rejected. Small responses are never rejected.
import type { FastifyRequest } from "fastify";
import { bufferPool } from "../base/buffer-pool.ts";
import { limits } from "../base/limits/limits.ts";
import { jsonFits, tooLongForJson } from "./json-values.ts";
import { Problem } from "./problem.ts";
import type { HttpCall } from "./route.ts";

/** Node.js sends a shorter text in one write with the headers. Longer ones are sent as buffers. */
export const TEXT_BYTES_MAX = 4096;
const JSON_TYPE = "application/json; charset=utf-8";
/** Smaller responses are not counted. */
const LARGE_BYTES_MIN = 64 * 1024;

/** Whether a request has written nothing. A GET request of the Upstash protocol can write. */
export function isRead({ request, format }: HttpCall): boolean {
  return (request.method === "GET" && format === null) || request.getDecorator("isRead");
}

/**
 * Counts the bytes of unsent large responses on one HTTP port, in total and per address and user.
 */
export class UnsentResponses {
  readonly #byReader = new Map<string, number>();
  #bytes = 0;

  /**
   * Marks a request as read-only although its method is not GET, so that `add` may reject its
   * response.
   */
  markReadOnly(request: FastifyRequest): void {
    request.setDecorator("isRead", true);
  }

  /**
   * Counts a response until it has been sent or its client has disconnected.
   *
   * @throws Problem `TRYAGAIN` if the response would exceed a limit.
   */
  add(call: HttpCall, bytes: number): void {
    if (bytes < LARGE_BYTES_MIN) return;
    const { request, reply, user } = call;
    const reader = `${request.socket.remoteAddress} ${user ?? ""}`;
    // Only reads are rejected, because a client must receive the result of a write.
    if (isRead(call)) this.#requireCapacity(reader, bytes);
    this.#count(reader, bytes);
    reply.raw.once("close", () => this.#count(reader, -bytes));
  }

  /**
   * Serializes a result. New memory would cost more than sending it.
   * @throws Problem if its strings would exceed `httpJsonBytesMax`.
   */
  serialize(call: HttpCall, result: unknown): string | Buffer {
    if (!jsonFits(result, limits.httpJsonBytesMax)) throw tooLongForJson(isRead(call));
    const text = JSON.stringify(result);
    call.reply.type(JSON_TYPE);
    if (text.length <= TEXT_BYTES_MAX) return text;
    const bytes = bufferPool.acquire(Buffer.byteLength(text));
    this.releaseWhenSent(call, bytes);
    return bytes.subarray(0, bytes.write(text));
  }

  /** Returns JSON text in the form that is fastest to send. */
  asJsonBody(call: HttpCall, bytes: Buffer): string | Buffer {
    call.reply.type(JSON_TYPE);
    return bytes.length <= TEXT_BYTES_MAX ? bytes.toString() : bytes;
  }

  /** Returns a buffer to the pool when the operating system has the whole response. */
  releaseWhenSent({ reply }: HttpCall, bytes: Buffer | undefined): void {
    if (bytes !== undefined) reply.raw.once("finish", () => bufferPool.release(bytes));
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
