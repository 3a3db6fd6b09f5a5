// Limits the memory of large responses that clients have not read yet. Above one limit, a large
// read is rejected if its client already has an unread response. Above a higher limit, all large
// reads are rejected. Small responses are never rejected.
import type { FastifyRequest } from "fastify";
import { limits } from "../base/limits/limits.ts";
import { Problem } from "./problem.ts";
import type { HttpCall } from "./route.ts";

/** Smaller responses are not counted. */
const LARGE_BYTES_MIN = 64 * 1024;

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
