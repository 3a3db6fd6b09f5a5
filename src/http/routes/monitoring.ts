// Monitoring endpoints: Prometheus metrics and hot keys.
import * as z from "zod";
import { METRICS_CONTENT_TYPE } from "../../telemetry/metrics-text.ts";
import { serverMetricsText } from "../../server/metrics/metrics.ts";
import { jsonBytes } from "../json-values.ts";
import { type JsonHotKey, hotKeySchema } from "../merged-stats.ts";
import { throwIfError } from "../problem.ts";
import { type HttpCall, route, type HttpRoute } from "../route.ts";
import { runCommand } from "../run-command.ts";

/** The command whose permission is required to read metrics. */
export const METRICS_PERMISSION: readonly string[] = ["INFO", "modules"];
/** The maximum number of keys that `HOTKEYS GET` returns. */
export const HOT_KEYS_MAX = 128;

const metrics = route({
  method: "GET",
  path: "/metrics",
  group: "Monitoring",
  summary: "Get metrics in the Prometheus text format",
  notes:
    "The metrics are listed in `docs/reference/metrics.md`. They never contain keys or " +
    "values. Requires the permission for `INFO`, unless the node runs with `--metrics-open " +
    "yes`.",
  permissionCheck: METRICS_PERMISSION,
  response: "text",
  example: "$URL/metrics",
  run: ({ context, reply }) => {
    reply.type(METRICS_CONTENT_TYPE);
    return serverMetricsText(context.server);
  },
});

/** The most frequently accessed keys on one node. */
export interface NodeHotKeys {
  readonly keys: readonly JsonHotKey[];
  readonly accesses: number;
  readonly seconds: number;
}

export const hotKeysSchema: z.ZodType<NodeHotKeys> = z.object({
  keys: z.array(hotKeySchema),
  accesses: z.int().describe("The number of commands on all keys in the same period"),
  seconds: z.number().describe("The length of the measured period"),
});

/**
 * Returns this node's hot keys.
 * @throws Problem
 */
export async function localHotKeys(call: HttpCall, count: number): Promise<NodeHotKeys> {
  // Run the command to check permissions. It does not exist if key accesses are not counted, so
  // `keyCounts` is set if it succeeds.
  throwIfError(await runCommand(call, 0, ["HOTKEYS", "GET", "1"]));
  const { keys, ...rest } = call.context.server.services.keyCounts!.top(count);
  const named = keys.map(({ database, key, accesses, perSecond }) => {
    return { database, key: jsonBytes(Buffer.from(key, "latin1")), accesses, perSecond };
  });
  return { keys: named, ...rest };
}

const hotKeys = route({
  method: "GET",
  path: "/v1/hotkeys",
  group: "Monitoring",
  summary: "List this node's hot keys",
  notes:
    "Key accesses are always sampled. The result covers the last one to two minutes. " +
    "Requires the permission for `HOTKEYS GET`.",
  query: z.object({
    count: z
      .number()
      .int()
      .min(1)
      .max(HOT_KEYS_MAX)
      .default(10)
      .describe("The maximum number of keys"),
  }),
  response: hotKeysSchema.and(
    z.object({
      shards: z
        .array(z.object({ shard: z.int(), perSecond: z.number() }))
        .describe("The recent rate of commands from this node's clients to each shard"),
    }),
  ),
  example: '"$URL/v1/hotkeys?count=3"',
  run: async (call) => {
    const hot = await localHotKeys(call, call.query.count);
    const { server, cluster } = call.context;
    const shards = server.node.report.shards().map(({ number, slots }) => ({
      shard: number,
      perSecond: cluster.node.loadStats.loads.commandsIn(slots),
    }));
    return { ...hot, shards };
  },
});

/** The monitoring endpoints. */
export const monitoringRoutes: readonly HttpRoute[] = [metrics, hotKeys];
