// The leader's queue of responses for one forwarding node. Short responses are sent first and in
// order. Long replies are sent in parts, in round-robin order.
import { limits } from "../../base/limits/limits.ts";
import type { ForwardResponse } from "./leader-transport.ts";

/** Sends responses to the nodes that have forwarded operations. */
export interface ResponseTransport {
  /** Sends a response. Returns false if there is no connection or no buffer space. */
  respond(to: number, request: number, response: ForwardResponse): boolean;
  /** Sends a keepalive for sessions whose operations are still in progress here. */
  sendKeepalive(to: number, sessions: readonly number[]): void;
}

/** A reply as one or more chunks, in the form in which it was produced. */
export type ReplyChunks = readonly Uint8Array[];

/** Returns the total size of a reply in bytes. */
export function lengthOf(chunks: ReplyChunks): number {
  return chunks.reduce((sum, { length }) => sum + length, 0);
}

/** A reply that is sent in parts. */
class LongResponse {
  readonly request: number;
  readonly chunks: ReplyChunks;
  readonly length: number;
  /**
   * The position of the next part: its offset in the reply, its chunk, and its offset in that
   * chunk.
   */
  #at = 0;
  #chunk = 0;
  #atInChunk = 0;

  constructor(request: number, chunks: ReplyChunks) {
    this.request = request;
    this.chunks = chunks;
    this.length = lengthOf(chunks);
  }

  get isSent(): boolean {
    return this.#at === this.length;
  }

  sendNext(send: (response: ForwardResponse) => boolean): boolean {
    const from = this.#atInChunk;
    const data = this.chunks[this.#chunk]!.subarray(from, from + limits.replyChunkBytes);
    if (!send({ kind: "part", at: this.#at, length: this.length, data })) return false;
    this.#at += data.length;
    this.#atInChunk += data.length;
    if (this.#atInChunk === this.chunks[this.#chunk]!.length) {
      this.#chunk++;
      this.#atInChunk = 0;
    }
    return true;
  }

  /** Restarts the reply, because the parts that were sent have been lost. */
  restart(): void {
    this.#at = 0;
    this.#chunk = 0;
    this.#atInChunk = 0;
  }
}

export class ResponseQueue {
  disconnectedTicks = 0;
  readonly #to: number;
  readonly #nodes: ResponseTransport;
  readonly #short: { readonly request: number; readonly response: ForwardResponse }[] = [];
  #shortBytes = 0;
  /** The reply whose part is sent next comes first. */
  readonly #long: LongResponse[] = [];

  constructor(to: number, nodes: ResponseTransport) {
    this.#to = to;
    this.#nodes = nodes;
  }

  get isEmpty(): boolean {
    return this.#short.length + this.#long.length === 0;
  }

  /** The total size of the replies. */
  get bytes(): number {
    return this.#long.reduce((sum, { length }) => sum + length, this.#shortBytes);
  }

  add(request: number, response: ForwardResponse): void {
    if (this.#short.length === 0 && this.#nodes.respond(this.#to, request, response)) return;
    const kept = response.kind === "done" && { ...response, reply: Buffer.from(response.reply) };
    this.#short.push({ request, response: kept || response });
    if (kept) this.#shortBytes += kept.reply.length;
  }

  addLong(request: number, chunks: ReplyChunks): void {
    const filled = chunks.filter(({ length }) => length > 0);
    this.#long.push(new LongResponse(request, filled));
    this.send();
  }

  /** Sends as much as the connection has buffer space for. */
  send(): void {
    let sent = 0;
    while (sent < this.#short.length) {
      const { request, response } = this.#short[sent]!;
      if (!this.#nodes.respond(this.#to, request, response)) break;
      if (response.kind === "done") this.#shortBytes -= response.reply.length;
      sent++;
    }
    this.#short.splice(0, sent);
    while (this.#short.length === 0 && this.#long.length > 0) {
      const next = this.#long[0]!;
      const { request } = next;
      if (!next.sendNext((response) => this.#nodes.respond(this.#to, request, response))) return;
      this.#long.shift();
      if (!next.isSent) this.#long.push(next);
    }
  }

  /**
   * Restarts a long reply after its request was resent. Returns false if no such reply is queued.
   */
  sendAgain(request: number): boolean {
    const response = this.#long.find((each) => each.request === request);
    response?.restart();
    return response !== undefined;
  }

  /** Drops a long reply whose request was canceled. */
  drop(request: number): void {
    const place = this.#long.findIndex((each) => each.request === request);
    if (place >= 0) this.#long.splice(place, 1);
  }
}
