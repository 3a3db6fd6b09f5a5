// Sends requests to one bucket, retries them with exponential backoff and jitter, and turns the
// server's errors into `DbError` codes.
import { DbError } from "../base/errors.ts";
import { limits } from "../base/limits/limits.ts";
import type { HttpReply } from "../platform/http-client.ts";
import { type BucketAddress, requestUrlOf } from "./address.ts";
import type { S3Host } from "./host.ts";
import { asUnavailable, serviceErrorOf, unavailableError } from "./replies.ts";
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
  /** Whether an immutable object of this name exists. The caller then handles a rejection. */
  readonly isProtected?: () => Promise<boolean>;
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
/** The codes with which Alibaba OSS and Tencent COS reject a bucket name in the path. */
const PATH_STYLE_CODES: ReadonlySet<string> = new Set([
  "SecondLevelDomainForbidden",
  "PathStyleDomainForbidden",
]);
/** The statuses with which servers protect an immutable object. */
const PROTECTED_STATUSES: ReadonlySet<number> = new Set([400, 403, 409, 412]);

export class RetriedRequests {
  readonly #address: BucketAddress;
  readonly #host: S3Host;
  /** The operations that the server has allowed. A later denial of one may be temporary. */
  readonly #allowed = new Set<string>();
  /** False at first and after a request has run out of retries, so that failures are quick then. */
  #isReachable = false;

  constructor(address: BucketAddress, host: S3Host) {
    this.#address = address;
    this.#host = host;
  }

  /** @throws DbError `S3_DENIED`, `S3_NO_BUCKET`, `S3_REFUSED`, `S3_UNAVAILABLE`. */
  async send(request: S3Request): Promise<HttpReply> {
    const { method, name, query, headers = {}, body, guard } = request;
    const { client, clock, random, pause } = this.#host;
    const [url, operation] = [requestUrlOf(this.#address, name, query), operationOf(request)];
    const retryMs = this.#isReachable ? limits.s3RetryMsMax : limits.s3FirstRetryMsMax;
    const deniedRetryMs = this.#allowed.has(operation) ? limits.s3DeniedRetryMsMax : 0;
    let failedMs: number | null = null;
    for (let pauseMs = PAUSE_MS_FIRST; ; pauseMs = Math.min(2 * pauseMs, PAUSE_MS_MAX)) {
      await guard?.();
      const reply = await client.send({ method, url, headers, body }).catch(asUnavailable);
      const failure = reply instanceof DbError ? reply : await this.#failureOf(request, reply);
      if (failure === null) {
        this.#isReachable = true;
        this.#allowed.add(operation);
        return reply as HttpReply;
      }
      const [nowMs, isDenied] = [clock.monotonicMs(), failure.code === "S3_DENIED"];
      failedMs ??= nowMs;
      const leftMs = failedMs + (isDenied ? deniedRetryMs : retryMs) - nowMs;
      if (leftMs <= 0) {
        if (isDenied) throw failure;
        this.#isReachable = false;
        const what = this.#describe(request);
        throw unavailableError(`cannot ${what}, even after retries: ${failure.message}`);
      }
      request.onRetry?.();
      const askedMs = reply instanceof DbError ? 0 : Number(reply.headers["retry-after"]) * 1000;
      const jitteredMs = pauseMs * (0.5 + random.uint32() / 2 ** 33);
      await pause(Math.min(leftMs, Math.max(askedMs || 0, jitteredMs)));
    }
  }

  /** Returns null if the caller gets the reply, or an error that may pass. It throws any other. */
  async #failureOf(request: S3Request, reply: HttpReply): Promise<DbError | null> {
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
    if (isTransient || (EXPIRED_CODES.has(code) && this.#host.client.discardCredentials())) {
      return unavailableError(text);
    }
    if (PROTECTED_STATUSES.has(status) && (await request.isProtected?.()) === true) return null;
    const what = `cannot ${this.#describe(request)} (${text})`;
    const ownRegion = headers["x-amz-bucket-region"] ?? textOf(body.toString(), "Region");
    if (ownRegion !== "" && ownRegion !== region && status !== 403) {
      throw new DbError("S3_REFUSED", `${what}: set AWS_REGION to ${ownRegion}`, facts);
    }
    if (status === 401 || status === 403 || EXPIRED_CODES.has(code)) {
      return new DbError("S3_DENIED", `${what}: ${adviceFor(request, code)}`, facts);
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

/** Distinguishes the requests that a policy may treat differently. */
function operationOf({ method, name, query = {}, headers = {} }: S3Request): string {
  return [
    method,
    name === null,
    "uploads" in query,
    "uploadId" in query,
    "if-match" in headers,
  ].join();
}

function adviceFor({ method }: S3Request, code: string): string {
  if (code === "RequestTimeTooSkewed") return "correct the clock of this host";
  if (PATH_STYLE_CODES.has(code)) return "set KVORUM_S3_ADDRESSING=virtual";
  const advice = "check the AWS credentials and their permissions";
  if (code !== "AccessDenied" || (method !== "PUT" && method !== "POST")) return advice;
  return `${advice}, and KVORUM_S3_SSE if the bucket's policy requires encryption`;
}
