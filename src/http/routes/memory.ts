// The endpoint for the memory analysis.
import * as z from "zod";
import { limits } from "../../base/limits/limits.ts";
import { type AnalysisLink, analyzeMemory } from "../../recipes/memory-analysis/analyze-memory.ts";
import type { LocalClient } from "../../server/local-client.ts";
import { bytesSchema } from "../json-values.ts";
import { plainReply } from "../plain-reply.ts";
import { Problem } from "../problem.ts";
import { type HttpCall, type HttpContext, type HttpRoute, route } from "../route.ts";
import { inDedicatedSession } from "../run-command.ts";
import { databaseSchema } from "./key-request.ts";

/** The nodes on which an analysis is running. */
const running = new WeakSet<HttpContext["server"]>();

const usageSchema = z.object({
  keys: z.number(),
  bytes: z.number().describe("As in MEMORY USAGE, for one replica"),
  sampledKeys: z.number().describe("The number of measured keys behind this estimate"),
});

/** GET /v1/memory, which finds the largest keys and groups of keys. */
export const memoryRoute: HttpRoute = route({
  method: "GET",
  path: "/v1/memory",
  group: "Keys",
  summary: "Find the largest keys, and the memory usage by key prefix, type and expiry",
  notes:
    "Measures the keys of all shards, or a sample if there are millions, and omits those that " +
    "the user may not read. A node runs one analysis at a time, and rejects another with " +
    "status 429. To cancel an analysis, close the connection. See " +
    "[Analyze memory](../operations/dashboard.md#analyze-memory).",
  query: z.object({
    db: databaseSchema,
    samples: z
      .number()
      .int()
      .min(100)
      .max(limits.analysisKeysMax)
      .optional()
      .describe(
        "The size of a sample. It has no effect with `full` or `prefix`, or if a scan is cheaper",
      ),
    full: z.stringbool().default(false).describe("Measures every key, without a time limit"),
    prefix: z
      .string()
      .default("")
      .describe("Measures only the keys with this prefix, and groups them by their next segment"),
    delimiter: z.string().min(1).default(":").describe("The text that ends a segment"),
  }),
  response: usageSchema.extend({
    isSampled: z.boolean().describe("False if every key was measured"),
    isTruncated: z.boolean().describe("Whether the time limit ended the analysis"),
    prefixErrorBytes: z
      .number()
      .describe("How much of a prefix may count as other keys, if there are very many prefixes"),
    largestKeys: z
      .array(z.object({ name: bytesSchema, type: z.string(), bytes: z.number() }))
      .describe("The largest of the measured keys"),
    prefixes: z.array(
      usageSchema.extend({ name: bytesSchema.nullable().describe("Null for all other keys") }),
    ),
    types: z.array(usageSchema.extend({ name: z.string() })),
    expiries: z.array(
      usageSchema.extend({ name: z.enum(["never", "hour", "day", "week", "later"]) }),
    ),
  }),
  permissionCheck: ["SCAN", "0", "COUNT", "1"],
  example: "$URL/v1/memory",
  run: async (call) => {
    const { context, query } = call;
    if (running.has(context.server))
      throw new Problem("TOO_MANY", "this node is already analyzing its memory. Try again later");
    running.add(context.server);
    const others: LocalClient[] = [];
    try {
      return await inDedicatedSession(call, query.db, async (client) => {
        // A session runs one cross-shard SCAN at a time, which would take a round trip per slot.
        const isSharded = context.server.node.report.shards().length > 1;
        for (let count = isSharded ? limits.analysisSessions : 1; count > 1; count--)
          others.push(context.sessionPool.dedicated(call.user, query.db, "http:0"));
        const clients = [client, ...others];
        for (const each of clients) each.excludeFromLoad();
        return analyzeMemory(linkOf(call, clients), query);
      });
    } finally {
      running.delete(context.server);
      for (const client of others) client.close();
    }
  },
});

function linkOf({ context, request }: HttpCall, clients: readonly LocalClient[]): AnalysisLink {
  const { clock, scheduler } = context.server;
  const startMs = clock.monotonicMs();
  return {
    elapsedMs: () => clock.monotonicMs() - startMs,
    sendAll: async (commands) => {
      // Local reads complete without the event loop, so let other clients run between the steps.
      await new Promise<void>((resolve) => {
        scheduler.soon(resolve);
      });
      // The port allows half-open sockets, so a client that has left does not close the session.
      if (request.raw.socket.readableEnded)
        throw new Problem("ERR", "the analysis was canceled, because the connection was closed");
      const size = Math.ceil(commands.length / clients.length);
      const parts = clients.flatMap((client, at) => {
        const part = commands.slice(at * size, (at + 1) * size);
        return part.length === 0 ? [] : [client.callAll(part)];
      });
      return (await Promise.all(parts)).flat().map(plainReply);
    },
  };
}
