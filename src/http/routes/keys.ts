// The endpoints of /v1/keys/{key}, which read and write one key as raw bytes or as JSON.
import { isAscii } from "node:buffer";
import * as z from "zod";
import type { ReadConsistency } from "../../replica/reads/read-consistency.ts";
import { ownBuffers } from "../../server/local-client.ts";
import { TEXT_BYTES_MAX } from "../unsent-responses.ts";
import { writeHeaders, type HttpCall, route, type HttpRoute } from "../route.ts";
import { encodedOutcome, jsonBody, jsonOf } from "../json-responses.ts";
import { itemsOf, textOf, tooLongForJson } from "../json-values.ts";
import { parseJson } from "../json-body.ts";
import { Problem, throwIfError } from "../problem.ts";
import { callTraced, type HttpCommand, runWrite } from "../run-command.ts";
import { type CollectionPage, collectionTypes, documentWrite } from "./collections.ts";
import { patchCommands, patchSchema } from "./key-patch.ts";
import {
  databaseSchema,
  type KeyRecord,
  keyInQuery,
  keyOf,
  KEYS_PATH,
  recordOf,
  runWrites,
  runTransaction,
  TTL_SECONDS_MAX,
  ttlMsOf,
  idempotencyTokenOf,
  ATTEMPTS_MAX,
} from "./key-request.ts";
import { consistencyOf, consistencySchema } from "./consistency.ts";
import { isNotModified, tagOf } from "./entity-tags.ts";

const PATH = `${KEYS_PATH}{key}`;
const PAGE_SIZE_MAX = 10_000;

const typeSchema = z.enum(["string", "list", "set", "hash", "zset", "stream", "ReJSON-RL"]);

const keySchema = z
  .object({
    type: typeSchema,
    ttl: z
      .number()
      .nullable()
      .describe("The remaining TTL in seconds, or null if the key does not expire"),
    version: z
      .string()
      .describe("The key's version; put it in quotes for the `If-Match` header of a write"),
    size: z
      .number()
      .describe("The number of elements, or the size in bytes of a string or JSON document"),
    value: z.unknown(),
    cursor: z.string().nullable().describe("The cursor of the next page, or null on the last page"),
  })
  .meta({ id: "Key" });

const getQuery = z.object({
  db: databaseSchema,
  key: keyInQuery,
  cursor: z
    .string()
    .regex(/^\d+(-\d+)?$/)
    .default("0")
    .describe("For collections, the cursor from the previous page"),
  limit: z.number().int().min(1).max(PAGE_SIZE_MAX).default(1000),
  consistency: consistencySchema,
});

type GetCall = HttpCall<z.output<typeof getQuery>>;

const getKey = route({
  method: "GET",
  path: PATH,
  group: "Keys",
  summary: "Get the value of a key",
  notes:
    "A string is returned as raw bytes, with its remaining TTL in seconds in the " +
    "`Kvorum-Ttl` header. Other types are returned as JSON with their type, TTL and " +
    "version, in pages of about `limit` elements. To get a string as JSON, send `Accept: " +
    "application/json`. With the last `ETag`, `If-None-Match` returns 304 if the key is " +
    "unchanged, and `If-Match` returns 412 if it has changed. The byte and JSON " +
    "representations have different entity tags, and writes accept either. `consistency` " +
    "selects the read mode. `linearizable` returns the latest value, using the leader's " +
    "lease. `quorum` does the same, but a majority of voters confirms each read, which " +
    "costs a Raft log entry. `stale` returns this node's local data, which may lag, and " +
    "works without a leader.",
  query: getQuery,
  response: keySchema,
  hasBytes: true,
  headers: ["If-Match", "If-None-Match"],
  responseHeaders: ["ETag", "Kvorum-Ttl"],
  example: "$URL/v1/keys/greeting",
  run: readKey,
});

async function readKey(call: GetCall): Promise<unknown> {
  const { request, reply, query, context, user } = call;
  const key = keyOf(call);
  const consistency = consistencyOf(call, query.consistency);
  const client = context.sessionPool.reader(user, query.db, consistency);
  const found = await callTraced(call, client, ["KV.RECORD", key]);
  context.unsent.releaseWhenSent(call, ownBuffers.get(found));
  const record = recordOf(found);
  if (record === null) throw new Problem("NOT_FOUND", "there is no such key");
  if (record.ttlMs >= 0) reply.header("kvorum-ttl", String(record.ttlMs / 1000));
  const isJson =
    record.value === null || request.headers.accept?.includes("application/json") === true;
  if (sendIfNotModified(call, record, isJson)) return undefined;
  if (record.value === null) return readCollection(call, consistency, key, record);
  if (!isJson) {
    reply.header("content-type", "application/octet-stream");
    return toResponseBody(record.value);
  }
  const page: CollectionPage = { write: (json) => json.value(itemsOf(found)[3]!), cursor: null };
  return describe(call, record, record.value.length, page);
}

/** Sets the `ETag` header. If the client already has this version, sends 304 and returns true. */
function sendIfNotModified(call: GetCall, record: KeyRecord, isJson: boolean): boolean {
  const tag = tagOf(record.version, isJson);
  const known = isNotModified(call, tag);
  call.reply.header("etag", tag).header("vary", "accept");
  if (known) call.reply.code(304).send();
  return known;
}

/** Converts a short ASCII value to a string, which Node.js sends in one write with the headers. */
function toResponseBody(value: Buffer): Buffer | string {
  return value.length <= TEXT_BYTES_MAX && isAscii(value) ? value.toString("latin1") : value;
}

function describe(call: GetCall, record: KeyRecord, size: number, page: CollectionPage): unknown {
  const { type, ttlMs, version } = record;
  const head = JSON.stringify({ type, ttl: ttlMs < 0 ? null : ttlMs / 1000, version, size });
  return jsonBody(call, (json) => {
    json.text(`${head.slice(0, -1)},"value":`);
    page.write(json);
    json.text(`,"cursor":${JSON.stringify(page.cursor)}}`);
  });
}

/** Reads the size, version and one page of a collection in one transaction. */
async function readCollection(
  call: GetCall,
  freshness: ReadConsistency,
  key: Buffer,
  seen: KeyRecord,
): Promise<unknown> {
  const { db, cursor, limit } = call.query;
  const form = collectionTypes.get(seen.type)!;
  const commands = [
    ["KV.RECORD", key],
    [...form.sizeCommand.split(" "), key],
    form.read(key, cursor, limit),
  ];
  const { format = "typed" } = form;
  const reply = await runTransaction({ ...call, format }, db, commands, undefined, freshness);
  const [latest, count, part] = itemsOf(reply);
  const record = recordOf(latest);
  if (record === null) throw new Problem("NOT_FOUND", "there is no such key");
  if (record.type !== seen.type) {
    throw new Problem("TRYAGAIN", "the key's type changed during the read. Retry the request");
  }
  // The cursor is the only unchecked argument from the client, so it must have caused the error.
  if (part!.kind === "error")
    throw new Problem("ERR", "invalid cursor for this key: use the cursor from the previous page");
  if (sendIfNotModified(call, record, true)) return undefined;
  const outcome = encodedOutcome(format, part!);
  if (outcome === null) throw tooLongForJson(true);
  const [size, end] = [Number(jsonOf(throwIfError(count!))), Number(cursor) + limit];
  return describe(call, record, size, form.pageOf(outcome, end > size ? null : `${end}`, limit));
}

const putKey = route({
  method: "PUT",
  path: PATH,
  group: "Keys",
  summary: "Set a key to the request body",
  notes:
    "The status is 201 if the key was created, and 204 if it was replaced. The key is " +
    "replaced as a whole: its TTL, the TTLs of its elements, and a stream's consumer " +
    "groups, producers and delayed entries are removed. Use `PATCH` to keep them. If " +
    "`type` is not `string`, the body must be JSON: an array of elements for `list` and " +
    "`set`, an object for `hash`, an object of members and scores for `zset`, an array of " +
    "`{id, fields}` for `stream`, or any JSON for `ReJSON-RL`. A JSON document is read " +
    "back as text, so that its numbers stay exact. The `value` that `GET` returns is a valid " +
    'body for the same type. `If-Match: "VERSION"` writes only if ' +
    "the key has that version, and `If-None-Match: *` only if the key does not exist; " +
    "otherwise the status is 412. `Idempotency-Key` makes retries safe.",
  query: z.object({
    db: databaseSchema,
    key: keyInQuery,
    ttl: z
      .number()
      .positive()
      .max(TTL_SECONDS_MAX)
      .optional()
      .describe("The TTL in seconds. By default, the key does not expire"),
    type: typeSchema.default("string"),
  }),
  headers: writeHeaders,
  body: "bytes",
  response: "none",
  creates: true,
  example: `-X PUT --data-binary 'Hello' "$URL/v1/keys/greeting?ttl=60"`,
  run: async (call) => {
    const { db, ttl, type } = call.query;
    const key = keyOf(call);
    const ttlMs = ttl === undefined ? null : ttlMsOf(ttl);
    if (type === "string") {
      const set = ["SET", key, call.body, ...(ttlMs === null ? [] : ["PX", ttlMs])];
      if (await putString(call, db, key, set)) call.reply.code(201);
      return;
    }
    const commands: HttpCommand[] = [["DEL", key]];
    if (type === "ReJSON-RL") commands.push(documentWrite(key, call.body));
    else commands.push(...collectionTypes.get(type)!.write!(key, parseJson(call.body)));
    if (ttlMs !== null) commands.push(["PEXPIRE", key, ttlMs]);
    const [deleted] = await runWrites(call, db, key, commands);
    if (textOf(deleted) === "0") call.reply.code(201);
  },
});

/**
 * Runs a SET that has no NX or XX option. Resolves with whether the key was created, which the
 * status must report and SET does not return. With an idempotency token, the result is always false
 * for a user who may not run transactions.
 *
 * @throws Problem
 */
async function putString(
  call: HttpCall,
  database: number,
  key: Buffer,
  set: HttpCommand,
): Promise<boolean> {
  const { "if-match": ifMatch, "if-none-match": ifNoneMatch } = call.request.headers;
  const hasToken = idempotencyTokenOf(call) !== undefined;
  if (ifMatch === undefined && ifNoneMatch === undefined) {
    if (!hasToken) return putWithoutTransaction(call, database, key, set);
    if (!mayRunTransaction(call)) {
      // Creation cannot be detected: the user may not run a transaction, and guessing NX or XX is
      // ruled out because a retry with the token must send the same command.
      await runWrites(call, database, key, [set]);
      return false;
    }
  }
  // SET NX succeeds only if the key does not exist. Its empty value is never visible.
  const [created] = await runWrites(call, database, key, [["SET", key, "", "NX"], set]);
  return created !== undefined && created.kind !== "nil";
}

/**
 * Detects creation by adding NX or XX, and tries the other option if the guess was wrong. This
 * needs only the permission for SET, and writes the value only once.
 */
async function putWithoutTransaction(
  call: HttpCall,
  database: number,
  key: Buffer,
  set: HttpCommand,
): Promise<boolean> {
  let exists = await probablyExists(call, database, key);
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    const reply = throwIfError(await runWrite(call, database, [...set, exists ? "XX" : "NX"]));
    if (reply.kind !== "nil") return !exists;
    exists = !exists;
  }
  throw new Problem(
    "TRYAGAIN",
    "the write was not applied because other clients kept creating and deleting the key. " +
      "Retry the request",
  );
}

const STALE_READ: ReadConsistency = { consistency: "stale", ageMsMax: Infinity };

/** Guesses from this node's possibly stale data. A wrong guess costs one more attempt. */
async function probablyExists(call: HttpCall, database: number, key: Buffer): Promise<boolean> {
  const { sessionPool } = call.context;
  const args = ["EXISTS", key];
  // Skip EXISTS if the user lacks permission, because the denial would appear in the ACL log.
  if (sessionPool.rejectionOf(call.user, args) !== null) return true;
  const reply = await sessionPool.reader(call.user, database, STALE_READ).call(...args);
  return reply.kind === "error" || textOf(reply) === "1";
}

function mayRunTransaction({ context, user }: HttpCall): boolean {
  return [["MULTI"], ["EXEC"]].every(
    (args) => context.sessionPool.rejectionOf(user, args) === null,
  );
}

const patchKey = route({
  method: "PATCH",
  path: PATH,
  group: "Keys",
  summary: "Update part of a value, or its TTL",
  notes:
    "All changes in a request are applied atomically. The body can contain `append` or " +
    "`increment` for a string, `set` and `unset` for a hash, `add` and `remove` for a set, " +
    "`score` and `drop` for a sorted set, `push` and `unshift` for a list, `entry` for a " +
    "stream, and `ttl` (in seconds, or null to remove the TTL). Everything else stays " +
    "unchanged, except that `set`, like `HSET`, removes the TTLs of the fields that it " +
    "overwrites.",
  query: z.object({ db: databaseSchema, key: keyInQuery }),
  headers: writeHeaders,
  body: patchSchema,
  response: z.object({ results: z.array(z.unknown()) }),
  example: `-X PATCH -d '{"increment": 5}' $URL/v1/keys/counter`,
  run: async (call) => {
    const key = keyOf(call);
    const commands = patchCommands(key, call.body);
    // A failed command changes nothing, but a TTL after it would still be set.
    const isAtomic = commands.length > 1 && call.body.ttl !== undefined;
    const replies = await runWrites(call, call.query.db, key, commands, isAtomic);
    return jsonBody(call, (json) => {
      json.text('{"results":');
      json.value({ kind: "array", items: replies });
      json.text("}");
    });
  },
});

const deleteKey = route({
  method: "DELETE",
  path: PATH,
  group: "Keys",
  summary: "Delete a key",
  notes:
    "The status is 404 if the key does not exist. `If-Match` and `Idempotency-Key` work as " +
    "for `PUT`.",
  query: z.object({ db: databaseSchema, key: keyInQuery }),
  headers: writeHeaders,
  response: "none",
  example: "-X DELETE $URL/v1/keys/greeting",
  run: async (call) => {
    const key = keyOf(call);
    const [deleted] = await runWrites(call, call.query.db, key, [["DEL", key]]);
    if (textOf(deleted) === "0") throw new Problem("NOT_FOUND", "there is no such key");
  },
});

/** The endpoints for a single key. */
export const keyRoutes: readonly HttpRoute[] = [putKey, getKey, patchKey, deleteKey];
