// Recognizes requests of the Upstash REST protocol, and formats their errors. The HTTP port needs
// this before the endpoints are loaded.
import type { Problem } from "../problem.ts";

/** The path under which the protocol is served. */
export const UPSTASH_PATH = "/upstash";

const UPSTASH_URL = /^\/upstash(?:[/?]|$)/;

/** Whether the URL of a request belongs to the Upstash REST protocol. */
export function isUpstashUrl(url: string): boolean {
  return UPSTASH_URL.test(url);
}

/** Returns the response to a failed request. Its text starts with the error code, as in RESP. */
export function upstashFailure({ status, code, message }: Problem): {
  readonly status: number;
  readonly body: string;
} {
  // The protocol reports a failed command, such as one with WRONGTYPE, with status 400.
  return {
    status: status === 409 ? 400 : status,
    // An error of one word is both the code and the message.
    body: JSON.stringify({ error: message === code ? code : `${code} ${message}` }),
  };
}
