// Endpoints that run arbitrary commands: a single command, a pipeline, or a transaction.
import * as z from "zod";
import { limits } from "../../base/limits/limits.ts";
import type { ReplyValue } from "../../resp/reply-reader.ts";
import type { ReadConsistency } from "../../replica/reads/read-consistency.ts";
import { commandSchema, replySchema, argOf, argSchema } from "../json-values.ts";
import { outcomeBody, outcomesBody } from "../json-responses.ts";
import { throwIfError, Problem } from "../problem.ts";
import { type HttpCall, route, type HttpRoute } from "../route.ts";
import { runBatch } from "../run-batch.ts";
import { commandKindOf, isScript, runCommand, type HttpCommand } from "../run-command.ts";
import { consistencyOf, consistencySchema } from "./consistency.ts";
import { preconditionFailed, versionIn } from "./entity-tags.ts";
import {
  databaseSchema,
  type KeyRecord,
  oncePrefix,
  runConditionally,
  runPreview,
  idempotencyTokenOf,
} from "./key-request.ts";
import { causeOf } from "../../server/local-client.ts";

const query = z.object({ db: databaseSchema });
const readingQuery = query.extend({ consistency: consistencySchema });
const commands = z.array(commandSchema).min(1).max(limits.httpBatchCommandsMax);
const results = z.object({ results: z.array(replySchema) });

const command = route({
  method: "POST",
  path: "/v1/command",
  group: "Commands",
  summary: "Run one command",
  notes:
    "Accepts every command in `docs/reference`, except those that change the state of a " +
    "connection, such as `MULTI`, `SELECT` and `SUBSCRIBE`. A blocking command such as " +
    "`BLPOP` keeps the request open. With `Idempotency-Key`, a write is applied only once, " +
    "even if it is retried, and a blocking one does not wait.",
  query: readingQuery,
  headers: ["Idempotency-Key"],
  body: z.object({ command: commandSchema }),
  response: replySchema,
  example: `-d '{"command": ["SET", "greeting", "Hello"]}' $URL/v1/command`,
  run: async (call) => {
    const args = call.body.command.map(argOf);
    const consistency = consistencyOf(call, call.query.consistency);
    return executeCommand({ ...call, format: "typed" }, call.query.db, args, consistency);
  },
});

/**
 * Runs a request's only command, once per `Idempotency-Key`, and returns the response body.
 * @throws Problem if the reply is an error.
 */
export async function executeCommand(
  call: HttpCall,
  database: number,
  args: HttpCommand,
  consistency: ReadConsistency,
): Promise<string | Buffer> {
  const isRead = commandKindOf(call, args) === "read";
  // A read is safe to repeat, so it needs no token.
  const reply = await runCommand(
    call,
    database,
    isRead ? args : withToken(call, args),
    consistency,
  );
  if (isRead) call.context.unsent.markReadOnly(call.request);
  if (reply.kind === "error" && isScript(args) && causeOf(reply) === undefined)
    throw Problem.ofScript(reply.text);
  return outcomeBody(call, throwIfError(reply));
}

function withToken(call: HttpCall, args: HttpCommand): HttpCommand {
  const token = idempotencyTokenOf(call);
  return token === undefined ? args : [...oncePrefix(token), ...args];
}

const batch = route({
  method: "POST",
  path: "/v1/batch",
  group: "Commands",
  summary: "Run several commands as a pipeline",
  notes:
    "The commands run in order but not atomically, so commands of other clients can run " +
    "between them. A command that fails has a result of type `error` with the problem " +
    "details as its value, and the remaining commands still run.",
  query: readingQuery,
  body: z.object({ commands }),
  response: results,
  example: `-d '{"commands": [["INCR", "visits"], ["GET", "greeting"]]}' $URL/v1/batch`,
  run: async (call) => {
    const consistency = consistencyOf(call, call.query.consistency);
    const args = call.body.commands.map((each) => each.map(argOf));
    const replies = await executeBatch(
      { ...call, format: "typed" },
      call.query.db,
      args,
      consistency,
    );
    return outcomesBody(call, replies);
  },
});

/**
 * Runs a request's commands as a pipeline, and resolves with one reply each.
 * @throws Problem if the request has an `Idempotency-Key`.
 */
export async function executeBatch(
  call: HttpCall,
  database: number,
  args: readonly HttpCommand[],
  consistency: ReadConsistency,
): Promise<readonly ReplyValue[]> {
  if (idempotencyTokenOf(call) !== undefined) {
    throw new Problem("ERR", "Idempotency-Key is not supported for a batch: use a transaction");
  }
  return runBatch(call, database, args, consistency);
}

const transaction = route({
  method: "POST",
  path: "/v1/transaction",
  group: "Commands",
  summary: "Run several commands as a transaction",
  notes:
    "Other clients never see an intermediate state. Scripts, commands that can block or have " +
    "subcommands, and server commands are rejected. `if` lists the versions that keys must " +
    "have, as in their `ETag`; null means that the key must not exist. If a version does " +
    "not match, the status is 412 and nothing is written. By default, a command that fails " +
    "does not roll back the others. If `atomic` is true, the whole transaction is rolled " +
    "back and the request fails with that command's error. With `Idempotency-Key`, the " +
    "transaction is applied only once, even if it is retried. If `preview` is true, the " +
    "transaction is always rolled back, as with `KV.PREVIEW`, and an extra result is the " +
    "digest of the last reply. `KV.EXPECT` with that digest makes a later atomic transaction " +
    "depend on one reply, such as a hash field, instead of on the version of the whole key.",
  query,
  headers: ["Idempotency-Key"],
  body: z.object({
    if: z
      .array(z.object({ key: argSchema, version: z.string().nullable() }))
      .max(limits.httpBatchCommandsMax)
      .default([]),
    atomic: z.boolean().default(false),
    preview: z.boolean().default(false),
    commands,
  }),
  response: results,
  example:
    `-d '{"if": [{"key": "lock", "version": null}], ` +
    `"commands": [["SET", "lock", "me"], ["INCR", "locked"]]}' $URL/v1/transaction`,
  run: async (call) => {
    const { if: conditions, atomic, preview, commands: given } = call.body;
    const keys = conditions.map(({ key }) => argOf(key));
    const wanted = conditions.map(({ version }) => version && versionIn(version));
    const rejectionOf = (records: readonly (KeyRecord | null)[]): Problem | null =>
      records.every((record, at) => (record?.version ?? null) === wanted[at])
        ? null
        : preconditionFailed();
    const args = given.map((each) => each.map(argOf));
    for (const each of args) {
      if (commandKindOf(call, each) !== "other") continue;
      throw new Problem("ERR", `${String(each[0]).toUpperCase()} is not allowed in a transaction`);
    }
    if (preview && (keys.length > 0 || idempotencyTokenOf(call) !== undefined))
      throw new Problem("ERR", "`preview` cannot be combined with `if` or Idempotency-Key");
    // The records of the keys include their values, which must not be encoded as JSON.
    const format = keys.length === 0 ? "typed" : null;
    const { db } = call.query;
    const replies = preview
      ? await runPreview(call, db, args)
      : await runConditionally({ ...call, format }, db, keys, rejectionOf, args, atomic);
    return outcomesBody(call, replies);
  },
});

/** The command endpoints. */
export const commandRoutes: readonly HttpRoute[] = [command, batch, transaction];
