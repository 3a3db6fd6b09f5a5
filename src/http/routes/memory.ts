// The endpoint for the sampled memory analysis.
import * as z from "zod";
import { limits } from "../../base/limits/limits.ts";
import { type AnalysisLink, analyzeMemory } from "../../recipes/memory-analysis/analyze-memory.ts";
import { causeOf, type LocalClient } from "../../server/local-client.ts";
import { bytesSchema, jsonBytes } from "../json-values.ts";
import { plainReply } from "../plain-reply.ts";
import { Problem, throwIfError } from "../problem.ts";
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

/** GET /v1/memory, which estimates the size of groups of keys. */
export const memoryRoute: HttpRoute = route({
  method: "GET",
  path: "/v1/memory",
  group: "Keys",
  summary: "Estimate memory usage by key prefix, type and expiry",
  notes:
    "Measures a sample of the keys of all shards, and omits those that the user may not " +
    "access. A node runs one analysis at a time, and rejects another with status 429. See " +
    "[Analyze memory](../operations/dashboard.md#analyze-memory).",
  query: z.object({
    db: databaseSchema,
    samples: z
      .number()
      .int()
      .min(100)
      .max(limits.analysisKeysMax)
      .default(limits.analysisKeysMax)
      .describe("The approximate size of the sample"),
    prefix: z
      .string()
      .default("")
      .describe("Groups only the sampled keys with this prefix, by their next segment"),
    delimiter: z.string().min(1).default(":").describe("The text that ends a segment"),
  }),
  response: usageSchema.extend({
    isSampled: z.boolean().describe("False if every key was measured"),
    isTruncated: z.boolean().describe("Whether a limit on time or bytes reduced the sample"),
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
      const analysis = await inDedicatedSession(call, query.db, async (client) => {
        await requireType(call, client);
        // A session runs one cross-shard SCAN at a time, which would take a round trip per slot.
        const isSharded = context.server.node.report.shards().length > 1;
        for (let count = isSharded ? limits.analysisSessions : 1; count > 1; count--)
          others.push(context.sessionPool.dedicated(call.user, query.db, "http:0"));
        const clients = [client, ...others];
        for (const each of clients) each.excludeFromLoad();
        return analyzeMemory(linkOf(call, clients), query);
      });
      const prefixes = analysis.prefixes.map(({ name, keys, bytes, sampledKeys }) => ({
        name: name && jsonBytes(name),
        keys,
        bytes,
        sampledKeys,
      }));
      return { ...analysis, prefixes };
    } finally {
      running.delete(context.server);
      for (const client of others) client.close();
    }
  },
});

/** Without this check, a user who may not run TYPE would appear to have no keys. */
async function requireType({ context, user }: HttpCall, client: LocalClient): Promise<void> {
  const probe = ["TYPE", ""];
  if (context.sessionPool.rejectionOf(user, probe) === null) return;
  const reply = await client.call(...probe);
  if (causeOf(reply)?.kind !== "keyRefused") throwIfError(reply);
}

function linkOf({ context, user }: HttpCall, clients: readonly LocalClient[]): AnalysisLink {
  const { clock, scheduler, node } = context.server;
  const startMs = clock.monotonicMs();
  return {
    get isOnDisk() {
      return node.identity.engine === "disk" || context.cluster.node.heartbeats.hasPeersOnDisk;
    },
    elapsedMs: () => clock.monotonicMs() - startMs,
    // Sending the commands instead would fill the ACL log with denials.
    mayAccess: (key) => context.sessionPool.rejectionOf(user, ["TYPE", key]) === null,
    sendAll: async (commands) => {
      // Local reads complete without the event loop, so let other clients run between the steps.
      await new Promise<void>((resolve) => {
        scheduler.soon(resolve);
      });
      const size = Math.ceil(commands.length / clients.length);
      const parts = clients.flatMap((client, at) => {
        const part = commands.slice(at * size, (at + 1) * size);
        return part.length === 0 ? [] : [client.callAll(part)];
      });
      return (await Promise.all(parts)).flat().map(plainReply);
    },
  };
}
