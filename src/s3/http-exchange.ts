// Sends one HTTP request and reads its reply, with a timeout and a size limit. Unlike `fetch`, it
// does not copy the request body. Redirects are not followed.
import { type IncomingHttpHeaders, request as plainRequest } from "node:http";
import { request as tlsRequest } from "node:https";
import { codeOf, DbError } from "../base/errors.ts";
import { limitText } from "../base/limits/limit.ts";
import { limits } from "../base/limits/limits.ts";
import { elementsOf, textOf } from "./xml.ts";

/** A complete reply. */
export interface HttpReply {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  readonly body: Buffer;
}

/** The error in a reply of S3 or STS. */
export interface ServiceError {
  /** The service's error code, or an empty string if the reply has none. */
  readonly code: string;
  /** The status, the code and the service's message. */
  readonly text: string;
  readonly isTransient: boolean;
}

const TRANSIENT_STATUSES: ReadonlySet<number> = new Set([408, 429]);
const TRANSIENT_CODES: ReadonlySet<string> = new Set([
  "BadDigest",
  "ConditionalRequestConflict",
  "IDPCommunicationError",
  "IncompleteBody",
  "InternalError",
  "OperationAborted",
  "RequestTimeout",
  "ServiceUnavailable",
  "SlowDown",
  "Throttling",
]);
const ERROR_CHARACTERS_MAX = 400;

/** The status with which a server rejects a feature that it lacks. */
export const NOT_IMPLEMENTED = 501;

/** Returns the error for a failure that is worth retrying. */
export function unavailableError(text: string): DbError {
  return new DbError("S3_UNAVAILABLE", text);
}

/** For `catch`: returns an error that is worth retrying, and throws any other. */
export function asUnavailable(error: unknown): DbError {
  if (error instanceof DbError && error.code === "S3_UNAVAILABLE") return error;
  throw error;
}

/** Describes a reply that is not a success. */
export function serviceErrorOf({ status, body }: HttpReply): ServiceError {
  const [error = ""] = elementsOf(body.toString(), "Error");
  const [code, message] = [textOf(error, "Code"), textOf(error, "Message").replace(/\.$/, "")];
  const text = `HTTP ${status}${code && ` ${code}`}${message && `: ${message}`}`;
  const isServerError = status >= 500 && status !== NOT_IMPLEMENTED;
  // A success without an error element is a document that ended early.
  const isCutShort = status === 200 && code === "";
  return {
    code,
    text: isCutShort
      ? "HTTP 200 without the expected XML document"
      : text.slice(0, ERROR_CHARACTERS_MAX).replaceAll(/\p{Cc}/gu, " "),
    isTransient:
      isServerError || isCutShort || TRANSIENT_STATUSES.has(status) || TRANSIENT_CODES.has(code),
  };
}

/**
 * Makes one attempt. The caller may reuse `body` as soon as the promise has settled.
 *
 * @throws DbError `S3_UNAVAILABLE` without a complete reply, or `S3_REFUSED` for an oversized one.
 */
export function exchange(
  method: string,
  url: URL,
  headers: Readonly<Record<string, string>>,
  body: Uint8Array | undefined,
): Promise<HttpReply> {
  return new Promise((resolve, reject) => {
    const send = url.protocol === "https:" ? tlsRequest : plainRequest;
    const length = body === undefined ? {} : { "content-length": body.length };
    const options = { method, headers: { ...headers, ...length }, timeout: limits.s3IdleMsMax };
    const request = send(url, options);
    const fail = (error: DbError): void => {
      request.destroy();
      reject(error);
    };
    const onError = (error: Error): void =>
      fail(unavailableError(`${url.origin}: ${error.message || String(codeOf(error))}`));
    request.on("error", onError);
    request.on("timeout", () => onError(new Error(`no reply for ${limits.s3IdleMsMax / 1000} s`)));
    request.on("response", (response) => {
      const chunks: Buffer[] = [];
      let bytes = 0;
      response.on("error", onError);
      response.on("data", (chunk: Buffer) => {
        chunks.push(chunk);
        bytes += chunk.length;
        if (bytes <= limits.s3ReplyBytesMax) return;
        const most = limitText(limits.s3ReplyBytesMax);
        fail(new DbError("S3_REFUSED", `${url.origin} sent a reply of more than ${most}`));
      });
      response.on("end", () => {
        // A server may reject a request before it has received all of the body.
        if (!request.writableFinished) request.destroy();
        const status = response.statusCode!;
        resolve({ status, headers: response.headers, body: Buffer.concat(chunks) });
      });
    });
    request.end(body);
  });
}
