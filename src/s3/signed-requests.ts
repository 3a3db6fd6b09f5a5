// Signs requests to one bucket, retries them with exponential backoff and jitter, and turns the
// server's errors into `DbError` codes.
import { createHash } from "node:crypto";
import { setTimeout as pause } from "node:timers/promises";
import { AwsV4Signer } from "aws4fetch";
import { DbError } from "../base/errors.ts";
import { limits } from "../base/limits/limits.ts";
import { type BucketAddress, requestUrlOf } from "./address.ts";
import type { CredentialSource } from "./credentials.ts";
import {
  asUnavailable,
  exchange,
  type HttpReply,
  serviceErrorOf,
  unavailableError,
} from "./http-exchange.ts";
import { textOf } from "./xml.ts";

/** A request that is safe to repeat. */
export interface S3Request {
  readonly method: "GET" | "HEAD" | "PUT" | "POST" | "DELETE";
  /** The object's name below the prefix, or null for the bucket. */
  readonly name: string | null;
  readonly query?: Readonly<Record<string, string>>;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: Uint8Array;
  /** An element of every successful reply. S3 can report an error after it has sent status 200. */
  readonly element?: string;
  /** The error statuses that the caller handles. */
  readonly accepted?: readonly number[];
  /** Runs before each attempt, and prevents it by throwing. */
  readonly guard?: WriteGuard | undefined;
  /** Called before the request is sent again. The failed attempt may have taken effect. */
  readonly onRetry?: () => void;
}

/** Resolves if this process may still change the bucket. */
export type WriteGuard = () => Promise<void>;

const PAUSE_MS_FIRST = 50;
const PAUSE_MS_MAX = 5_000;
const EXPIRED_CODES: ReadonlySet<string> = new Set(["ExpiredToken", "TokenRefreshRequired"]);

export class SignedRequests {
  readonly #address: BucketAddress;
  readonly #credentials: CredentialSource;
  readonly #signingKeys = new Map<string, ArrayBuffer>();
  /** False at first and after a request has run out of retries, so that failures are quick then. */
  #isReachable = false;

  constructor(address: BucketAddress, credentials: CredentialSource) {
    this.#address = address;
    this.#credentials = credentials;
  }

  /** @throws DbError `S3_DENIED`, `S3_NO_BUCKET`, `S3_REFUSED`, `S3_UNAVAILABLE`. */
  async send(request: S3Request): Promise<HttpReply> {
    const { body, guard } = request;
    // The server verifies this digest, and the signature covers it.
    const digest = body && { "content-md5": createHash("md5").update(body).digest("base64") };
    const headers = { ...request.headers, ...digest };
    const retryMs = this.#isReachable ? limits.s3RetryMsMax : limits.s3FirstRetryMsMax;
    let deadlineMs: number | null = null;
    for (let pauseMs = PAUSE_MS_FIRST; ; pauseMs = Math.min(2 * pauseMs, PAUSE_MS_MAX)) {
      await guard?.();
      const reply = await this.#attempt(request, headers).catch(asUnavailable);
      const failure = reply instanceof DbError ? reply.message : this.#failureOf(request, reply);
      if (failure === null) {
        this.#isReachable = true;
        return reply as HttpReply;
      }
      deadlineMs ??= performance.now() + retryMs;
      const leftMs = deadlineMs - performance.now();
      if (leftMs <= 0) {
        this.#isReachable = false;
        throw unavailableError(`cannot ${this.#describe(request)}, even after retries: ${failure}`);
      }
      request.onRetry?.();
      const askedMs = reply instanceof DbError ? 0 : Number(reply.headers["retry-after"]) * 1000;
      await pause(Math.min(leftMs, Math.max(askedMs || 0, pauseMs * (0.5 + Math.random() / 2))));
    }
  }

  async #attempt(request: S3Request, headers: Record<string, string>): Promise<HttpReply> {
    const { method, name, query, body } = request;
    const url = requestUrlOf(this.#address, name, query);
    const signer = new AwsV4Signer({
      ...(await this.#credentials.get()),
      method,
      url: url.href,
      headers,
      service: "s3",
      region: this.#address.region,
      cache: this.#signingKeys,
    });
    const signed = await signer.sign();
    // Keys of earlier days and credentials are never used again.
    if (this.#signingKeys.size > 1) this.#signingKeys.clear();
    return exchange(method, url, Object.fromEntries(signed.headers), body);
  }

  /** Returns null if the caller gets the reply, or else the reason for a retry. Or it throws. */
  #failureOf(request: S3Request, reply: HttpReply): string | null {
    const { status, body, headers } = reply;
    const { element, accepted = [] } = request;
    const isSuccess = status >= 200 && status < 300;
    if (isSuccess && (element === undefined || body.includes(`</${element}>`))) return null;
    const { code, text, isTransient } = serviceErrorOf(reply);
    const { bucket, bucketUrl, region } = this.#address;
    const facts = { status, reply: code };
    if (code === "NoSuchBucket") {
      const where = `the bucket ${bucket} does not exist at ${new URL(bucketUrl).origin}`;
      throw new DbError("S3_NO_BUCKET", `${where}: create it, or check AWS_ENDPOINT_URL`, facts);
    }
    if (accepted.includes(status)) return null;
    if (isTransient || (EXPIRED_CODES.has(code) && this.#credentials.discard())) return text;
    const what = `cannot ${this.#describe(request)} (${text})`;
    const ownRegion = String(headers["x-amz-bucket-region"] ?? textOf(body.toString(), "Region"));
    if (ownRegion !== "" && ownRegion !== region && status !== 403) {
      throw new DbError("S3_REFUSED", `${what}: set AWS_REGION to ${ownRegion}`, facts);
    }
    if (status === 401 || status === 403 || EXPIRED_CODES.has(code)) {
      const advice =
        code === "RequestTimeTooSkewed"
          ? "correct the clock of this host"
          : "check the AWS credentials and their permissions";
      throw new DbError("S3_DENIED", `${what}: ${advice}`, facts);
    }
    throw new DbError("S3_REFUSED", what, facts);
  }

  #describe({ method, name }: S3Request): string {
    const { location } = this.#address;
    if (name === null) return `list ${location}`;
    const verbs = { GET: "read", HEAD: "read", PUT: "write", POST: "write", DELETE: "delete" };
    return `${verbs[method]} ${location}/${name}`;
  }
}
