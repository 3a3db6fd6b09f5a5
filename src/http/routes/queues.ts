// Endpoints that inspect and manage job queues. They send the same commands as the client library.
import * as z from "zod";
import { limits } from "../../base/limits/limits.ts";
import {
  isKeyPrefix,
  isQueueName,
  QUEUE_NAMES,
  queueKeys,
} from "../../recipes/queue/queue-keys.ts";
import { JOB_STATES, StoredQueue } from "../../recipes/queue/stored-queue.ts";
import { causeOf } from "../../server/local-client.ts";
import { itemsOf, textOf } from "../json-values.ts";
import { plainReply } from "../plain-reply.ts";
import { type HttpCall, pathParameter, route, type HttpRoute } from "../route.ts";
import { inDedicatedSession } from "../run-command.ts";
import { runSteps, type StepClient } from "../run-steps.ts";
import { databaseSchema } from "./key-request.ts";

const scopeQuery = z.object({
  db: databaseSchema,
  prefix: z
    .string()
    .refine(isKeyPrefix, "must not contain braces")
    .default("")
    .describe("The `prefix` option of `db.queue`"),
});
const idSchema = z.string().regex(/^\d+-\d+$/);
const limitSchema = z.number().int().min(1).max(1_000).default(100);
const selectionSchema = z.object({
  ids: z
    .union([z.array(idSchema), z.literal("all")])
    .describe("The `id` or `originalId` of each failed job"),
});
const countSchema = z.object({ count: z.int().describe("The number of affected jobs") });

const statsSchema = z.object({
  name: z.string(),
  waiting: z.int().describe("Jobs that are due and have not been attempted yet"),
  lateMs: z.int().describe("How long the oldest waiting job has been due, in milliseconds"),
  delayed: z.int().describe("Delayed jobs that are not due yet"),
  running: z.int(),
  retrying: z.int().describe("Jobs that are waiting for another attempt"),
  failed: z.int().describe("Jobs that have failed permanently"),
  isPaused: z.boolean(),
});

const jobSchema = z.object({
  id: z.string(),
  originalId: z.string().describe("The ID that `add` returned"),
  state: z.enum(JOB_STATES),
  atMs: z
    .number()
    .describe("The Unix time in milliseconds at which the job is due, or at which it failed"),
  text: z.string().describe("The job's data, as JSON"),
  tries: z.int(),
  worker: z.string().nullable(),
  progress: z.string().nullable().describe("The latest progress, as JSON"),
  reason: z.string().nullable().describe("The last error"),
  nextAttemptAtMs: z
    .number()
    .nullable()
    .describe("The earliest start of the next attempt, as Unix time in milliseconds"),
});

function queueAt(client: StepClient, name: string, prefix: string): StoredQueue {
  return new StoredQueue(queueKeys(name, prefix), async (commands) => {
    const lines = commands.map((args) => args.map((w) => (typeof w === "number" ? `${w}` : w)));
    return (await client.callAll(lines)).map(plainReply);
  });
}

/**
 * Calls `run` with the queue in the request's path, using the permissions of the request's user.
 */
function withQueue<T>(
  call: HttpCall<{ db: number; prefix: string }>,
  run: (queue: StoredQueue) => Promise<T>,
): Promise<T> {
  const name = pathParameter(call.request);
  return runSteps(call, call.query.db, (client) => run(queueAt(client, name, call.query.prefix)));
}

const listQueues = route({
  method: "GET",
  path: "/v1/queues",
  group: "Queues",
  summary: "List queues and their statistics, sorted by name",
  notes:
    `Lists the queues that are registered in the set \`${QUEUE_NAMES}\`, except deleted ` +
    "queues and queues whose keys the user may not read. Pass `next` as `after` until it " +
    "is null. See `docs/guides/queues.md`.",
  query: scopeQuery.extend({ limit: limitSchema, after: z.string().default("") }),
  response: z.object({ queues: z.array(statsSchema), next: z.string().nullable() }),
  example: "$URL/v1/queues",
  run: (call) =>
    inDedicatedSession(call, call.query.db, async (client) => {
      const { limit, after, prefix } = call.query;
      const all = itemsOf(await client.call("SMEMBERS", prefix + QUEUE_NAMES)).map(textOf);
      const names = all.filter((name) => isQueueName(name) && name > after).toSorted();
      const rows = names.slice(0, limit).map(async (name) => {
        const queue = queueAt(client, name, prefix);
        const existing = await client.call("EXISTS", ...Object.values<string>({ ...queue.keys }));
        if (causeOf(existing)?.kind === "keyRefused" || textOf(existing) === "0") return [];
        return [{ name, ...(await queue.stats(call.context.server.clock.wallMs())) }];
      });
      const next = names.length > limit ? names[limit - 1] : null;
      return { queues: (await Promise.all(rows)).flat(), next };
    }),
});

const readQueue = route({
  method: "GET",
  path: "/v1/queues/{name}",
  group: "Queues",
  summary: "Get the number of jobs in each state",
  query: scopeQuery,
  response: statsSchema,
  example: "$URL/v1/queues/mail",
  run: async (call) => ({
    name: pathParameter(call.request),
    ...(await withQueue(call, (queue) => queue.stats(call.context.server.clock.wallMs()))),
  }),
});

const pauseQueue = route({
  method: "PATCH",
  path: "/v1/queues/{name}",
  group: "Queues",
  summary: "Pause or resume a queue for all workers",
  query: scopeQuery,
  body: z.object({ isPaused: z.boolean() }),
  response: "none",
  example: `-X PATCH -d '{"isPaused": true}' $URL/v1/queues/mail`,
  run: (call) => withQueue(call, (queue) => queue.setPaused(call.body.isPaused)),
});

const listJobs = route({
  method: "GET",
  path: "/v1/queues/{name}/jobs",
  group: "Queues",
  summary: "List a queue's jobs in one state, oldest first",
  notes:
    "If the jobs are large, a page can have fewer than `limit` jobs. Pass `next` as " +
    "`after` until it is null.",
  query: scopeQuery.extend({
    state: z.enum(JOB_STATES).default("waiting"),
    limit: limitSchema,
    after: idSchema.optional().describe("The ID of the last job on the previous page"),
  }),
  response: z.object({ jobs: z.array(jobSchema), next: z.string().nullable() }),
  example: '"$URL/v1/queues/mail/jobs?state=failed"',
  run: (call) => {
    const { state, limit: count, after } = call.query;
    const options = after === undefined ? { count } : { count, after };
    return withQueue(call, (queue) => queue.list(state, options, limits.queueBatchBytesMax));
  },
});

const retryFailed = route({
  method: "POST",
  path: "/v1/queues/{name}/failed/retry",
  group: "Queues",
  summary: "Re-enqueue failed jobs with a full set of attempts",
  query: scopeQuery,
  body: selectionSchema,
  response: countSchema,
  example: `-d '{"ids": "all"}' $URL/v1/queues/mail/failed/retry`,
  run: async (call) => ({
    count: await withQueue(call, (queue) => queue.failed.retry(call.body.ids)),
  }),
});

const removeFailed = route({
  method: "POST",
  path: "/v1/queues/{name}/failed/remove",
  group: "Queues",
  summary: "Remove failed jobs and free their deduplication keys",
  query: scopeQuery,
  body: selectionSchema,
  response: countSchema,
  example: `-d '{"ids": ["1767225600000-0"]}' $URL/v1/queues/mail/failed/remove`,
  run: async (call) => ({
    count: await withQueue(call, (queue) => queue.failed.remove(call.body.ids)),
  }),
});

/** The queue endpoints. */
export const queueRoutes: readonly HttpRoute[] = [
  listQueues,
  readQueue,
  pauseQueue,
  listJobs,
  retryFailed,
  removeFailed,
];
