// Interprets the replies of S3 and STS: their errors, and the age of an object.
import { DbError } from "../base/errors.ts";
import type { HttpReply } from "../platform/http-client.ts";
import { elementsOf, textOf } from "./xml.ts";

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
/** The precision of the times in HTTP headers. */
const HEADER_TIME_MS = 1000;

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

/** Whether the server has answered a request with an error that retries did not resolve. */
export function isRejection(error: unknown): error is DbError {
  return error instanceof DbError && (error.code === "S3_DENIED" || error.code === "S3_REFUSED");
}

/** Returns a lower bound of an object's age. It uses only the server's clock. */
export function ageOf({ headers }: HttpReply): number {
  const ageMs = Date.parse(headers["date"] ?? "") - Date.parse(headers["last-modified"] ?? "");
  return Math.max(0, ageMs - HEADER_TIME_MS) || 0;
}
