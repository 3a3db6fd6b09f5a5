// Helpers for requests on keys: parsing the key from the URL, and running writes with version
// preconditions and idempotency tokens.
import * as z from "zod";
import type { ReplyValue } from "../../resp/reply-reader.ts";
import { EncodedReply } from "../../resp/shared-bulk.ts";
import type { LocalClient } from "../../server/local-client.ts";
import type { ReadConsistency } from "../../replica/reads/read-consistency.ts";
import { jsonOf } from "../json-responses.ts";
import { textOf, itemsOf } from "../json-values.ts";
import { throwIfError, Problem } from "../problem.ts";
import { bytesParameter, percentDecoded } from "../request-input.ts";
import type { HttpCall } from "../route.ts";
import {
  commandKindOf,
  inDedicatedSession,
  requireWithinLimits,
  runWrite,
  type HttpCommand,
} from "../run-command.ts";
import { allowsWrite, preconditionFailed } from "./entity-tags.ts";

/** The URL path that precedes a key. */
export const KEYS_PATH = "/v1/keys/";

/** The maximum number of attempts for a write that conflicts with other writes of the same key. */
export const ATTEMPTS_MAX = 16;

/** The `db` query parameter. */
export const databaseSchema: z.ZodDefault<z.ZodNumber> = z
  .number()
  .int()
  .min(0)
  .max(15)
  .default(0)
  .describe("The logical database, 0 to 15");

/** About 300 years. A longer TTL is a mistake and could overflow. */
export const TTL_SECONDS_MAX = 1e10;

/** Converts a positive TTL in seconds to milliseconds. A TTL of 0 would delete the key. */
export function ttlMsOf(seconds: number): string {
  return String(Math.max(1, Math.round(seconds * 1000)));
}

/** The `key` query parameter, for keys that cannot be written in a path. */
export const keyInQuery: z.ZodOptional<typeof bytesParameter> = bytesParameter
  .optional()
  .describe(`The key, if the path is \`${KEYS_PATH}\`. Use it for \`.\`, \`..\` and the empty key`);

/**
 * Returns the key in a request's path, or in its query if the path has none.
 *
 * @throws Problem for a write without a key. That is probably a mistake: URL normalization removes
 *   `.` and `..`, and a variable in the application may be empty.
 */
export function keyOf({ request, query }: HttpCall<{ key?: string | Buffer | undefined }>): Buffer {
  const url = request.originalUrl;
  // The router also matches a percent-encoded prefix, so the original URL may start differently.
  if (!url.startsWith(KEYS_PATH))
    throw new Problem("NOT_FOUND", `the path must have the form ${KEYS_PATH}{key}`);
  const [path = ""] = url.slice(KEYS_PATH.length).split("?");
  if (query.key !== undefined) {
    if (path === "") return Buffer.from(query.key);
    throw new Problem("ERR", "the key must be either in the path or in the query, not in both");
  }
  if (path !== "") return percentDecoded(path);
  if (request.method === "GET" || request.method === "HEAD") return Buffer.alloc(0);
  const detail =
    `the path contains no key. For the keys \`.\` and \`..\`, use ${KEYS_PATH}?key=. and ` +
    `${KEYS_PATH}?key=.., and for the empty key, use ${KEYS_PATH}?key=`;
  throw new Problem("ERR", detail);
}

/**
 * The parsed reply of `KV.RECORD`, which returns a key's type, TTL, version and string value in one
 * read.
 */
export interface KeyRecord {
  readonly type: string;
  /** The remaining TTL, or -1 if the key does not expire. */
  readonly ttlMs: number;
  readonly version: string;
  /** The value of a string, or null for other types. */
  readonly value: Buffer | null;
}

/**
 * Parses the reply of `KV.RECORD`. Returns null if the key does not exist. If the reply is already
 * JSON, the record has no value.
 * @throws Problem
 */
export function recordOf(reply: ReplyValue | undefined): KeyRecord | null {
  if (reply instanceof EncodedReply) {
    const [type, ttlMs, version] = (jsonOf(reply) ?? []) as [string?, number?, string?];
    return type === undefined ? null : { type, ttlMs: ttlMs!, version: `${version}`, value: null };
  }
  const [type, ttlMs, version, value] = itemsOf(reply);
  if (type === undefined) return null;
  return {
    type: textOf(type),
    ttlMs: Number(textOf(ttlMs)),
    version: textOf(version),
    value: value?.kind === "bulk" ? value.bytes : null,
  };
}

/**
 * Runs one request's writes to a key atomically, subject to `If-Match` and `If-None-Match`, and
 * once per `Idempotency-Key`.
 *
 * @param isAtomic Whether a failed command rolls back the others.
 * @returns The replies, none of which is an error.
 * @throws Problem `CHANGED` if a precondition fails, or the error of a failed command.
 */
export async function runWrites(
  call: HttpCall,
  database: number,
  key: Buffer,
  commands: readonly HttpCommand[],
  isAtomic = false,
): Promise<readonly ReplyValue[]> {
  const { "if-match": ifMatch, "if-none-match": ifNoneMatch } = call.request.headers;
  const token = idempotencyTokenOf(call);
  if (ifMatch !== undefined || ifNoneMatch !== undefined || isAtomic) {
    const checkRecord = ([record = null]: readonly (KeyRecord | null)[]): Problem | null =>
      allowsWrite(call, record?.version ?? null) ? null : preconditionFailed();
    const keys = (ifMatch ?? ifNoneMatch) === undefined ? [] : [key];
    const replies = await runConditionally(call, database, keys, checkRecord, commands, isAtomic);
    return replies.map(throwIfError);
  }
  if (commands.length === 1) {
    const args = commands[0]!;
    const once = token === undefined ? [] : oncePrefix(token);
    return [throwIfError(await runWrite(call, database, [...once, ...args]))];
  }
  return itemsOf(await runTransaction(call, database, commands, token)).map(throwIfError);
}

/**
 * Runs commands in a transaction, once per idempotency token, and resolves with the reply of EXEC.
 *
 * @throws Problem if the transaction was rejected and no command ran.
 */
export async function runTransaction(
  call: HttpCall,
  database: number,
  commands: readonly HttpCommand[],
  token?: string,
  freshness?: ReadConsistency,
): Promise<ReplyValue> {
  return inDedicatedSession(
    call,
    database,
    (client) => exec(call, client, commands, token),
    freshness,
  );
}

/**
 * Runs commands in a transaction that is rolled back, and resolves with the replies of KV.PREVIEW.
 * @throws Problem if a command fails.
 */
export async function runPreview(
  call: HttpCall,
  database: number,
  commands: readonly HttpCommand[],
): Promise<readonly ReplyValue[]> {
  return inDedicatedSession(call, database, async (client) =>
    itemsOf(await exec(call, client, commands, undefined, "preview")),
  );
}

/** Returns the idempotency token in the `Idempotency-Key` header, if there is one. */
export function idempotencyTokenOf({ request }: HttpCall): string | undefined {
  const token = request.headers["idempotency-key"];
  return token === undefined ? undefined : String(token);
}

/** Returns the arguments that precede a command to apply it once per idempotency token. */
export function oncePrefix(token: string): HttpCommand {
  return ["KV.ONCE", token];
}

/**
 * Runs MULTI ... EXEC. The session must not be shared, because a rejected transaction would stay
 * open in it.
 */
async function exec(
  call: HttpCall,
  client: LocalClient,
  commands: readonly HttpCommand[],
  token: string | undefined,
  mode: "plain" | "atomic" | "preview" = "plain",
): Promise<ReplyValue> {
  for (const args of commands) requireWithinLimits(call, args);
  // Wait for the reply of MULTI, because the commands would run individually if it were rejected.
  throwIfError(await client.send(mode === "plain" ? ["MULTI"] : ["MULTI", "ATOMIC"]));
  const once = token === undefined ? [] : oncePrefix(token);
  const end = mode === "preview" ? "KV.PREVIEW" : "EXEC";
  const replies = await client.callAll([...commands, [...once, end]]);
  const last = replies.at(-1)!;
  // Throw the first error, which is more informative than EXECABORT.
  if (last.kind === "error") for (const reply of replies) throwIfError(reply);
  return last;
}

/**
 * Runs commands in a transaction, once per `Idempotency-Key`, if `rejectionOf` accepts the current
 * records of the keys. A record is null if its key does not exist.
 *
 * @param commands At least one command.
 * @param isAtomic Whether a failed command rolls back the others and fails the request.
 * @throws Problem if the transaction is rejected.
 */
export async function runConditionally(
  call: HttpCall,
  database: number,
  keys: readonly (string | Buffer)[],
  rejectionOf: (records: readonly (KeyRecord | null)[]) => Problem | null,
  commands: readonly HttpCommand[],
  isAtomic = false,
): Promise<readonly ReplyValue[]> {
  const token = idempotencyTokenOf(call);
  if (commands.every((args) => commandKindOf(call, args) === "read"))
    call.context.unsent.markReadOnly(call.request);
  // WATCH is session state, so this needs a dedicated session.
  return inDedicatedSession(call, database, async (client) => {
    // A retry may send an empty transaction (see below). Bind the token to the request's commands
    // instead of the transaction's, so that the retry still matches the first attempt.
    if (token !== undefined) client.bindTokensTo(database, commands);
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      const reads = keys.map((key) => ["KV.RECORD", key]);
      const watch = keys.length === 0 ? [] : [["WATCH", ...keys]];
      const seen = (await client.callAll([...watch, ...reads])).map(throwIfError);
      const records = seen.slice(watch.length).map(recordOf);
      const rejection = rejectionOf(records);
      if (rejection !== null && token === undefined) throw rejection;
      // If the check failed and there is a token, an earlier attempt of this request may have
      // changed the keys itself. An empty transaction then returns that attempt's stored reply. If
      // there was no such attempt, it only uses up the token.
      const wanted = rejection === null ? commands : [];
      const reply = await exec(call, client, wanted, token, isAtomic ? "atomic" : "plain");
      // A null reply means that another client wrote a watched key, so check the condition again.
      if (reply.kind === "nil") continue;
      const results = itemsOf(reply);
      if (results.length === 0) throw rejection ?? preconditionFailed();
      return results;
    }
    throw new Problem(
      "TRYAGAIN",
      "the write was not applied because other clients kept modifying the key. Retry the " +
        "request",
    );
  });
}
