// The endpoint for bulk operations on all keys with a prefix. Each request does a time-limited part
// of the work.
import * as z from "zod";
import { type PrefixProgress, prefixSteps, type SendAll } from "../../recipes/prefix-scan.ts";
import { argOf, argSchema } from "../json-values.ts";
import { plainReply } from "../plain-reply.ts";
import { Problem } from "../problem.ts";
import { type HttpRoute, route } from "../route.ts";
import { requireWithinLimits } from "../run-command.ts";
import { runSteps } from "../run-steps.ts";
import { databaseSchema, TTL_SECONDS_MAX } from "./key-request.ts";

/** A request returns a cursor after this time, so that the caller can see progress and cancel. */
const PREFIX_REQUEST_MS = 250;

/** POST /v1/prefix, which counts, measures, expires or deletes keys. */
export const prefixRoute: HttpRoute = route({
  method: "POST",
  path: "/v1/prefix",
  group: "Keys",
  summary: "Count, measure, expire or delete all keys with a prefix",
  notes:
    "Each request does a short part of the work. Repeat it with the returned `cursor` " +
    "until that is null, and sum `keys` and `bytes` over the responses. To cancel, stop " +
    "sending requests. `done` is the overall progress, from 0 to 1. Keys that are created " +
    "or deleted during the operation may or may not be included.",
  query: z.object({ db: databaseSchema }),
  body: z.object({
    action: z.enum(["count", "measure", "expire", "delete"]),
    prefix: argSchema,
    ttl: z
      .number()
      .positive()
      .max(TTL_SECONDS_MAX)
      .optional()
      .describe("The TTL in seconds; required for `expire`"),
    cursor: z.string().regex(/^\d+$/).default("0"),
  }),
  response: z.object({
    keys: z.number(),
    bytes: z
      .number()
      .describe("The memory usage of the keys for `measure`, and 0 for other actions"),
    done: z.number(),
    cursor: z.string().nullable(),
  }),
  example: `-d '{"action": "measure", "prefix": "user:"}' $URL/v1/prefix`,
  run: (call) => {
    const { action: name, prefix, ttl, cursor } = call.body;
    if ((name === "expire") !== (ttl !== undefined)) {
      throw new Problem(
        "ERR",
        "`ttl` is required for the action `expire`, and is not allowed for other actions",
      );
    }
    const action = name === "expire" ? { name, ttlMs: ttl! * 1000 } : { name };
    const { clock } = call.context.server;
    const untilMs = clock.monotonicMs() + PREFIX_REQUEST_MS;
    return runSteps(call, call.query.db, async (client) => {
      const sendAll: SendAll = async (commands) => {
        for (const args of commands) requireWithinLimits(call, args);
        return (await client.callAll(commands)).map(plainReply);
      };
      let last: PrefixProgress | undefined;
      for await (last of prefixSteps(sendAll, call.query.db, argOf(prefix), action, cursor)) {
        if (clock.monotonicMs() >= untilMs) break;
      }
      return last;
    });
  },
});
