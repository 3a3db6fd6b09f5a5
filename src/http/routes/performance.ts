// Cluster-wide performance endpoints. Each requires the same permission as its single-node
// counterpart, and merges the results of the nodes that respond in time.
import * as z from "zod";
import {
  commandCountsSchema,
  mergedCommands,
  mergedHotKeys,
  hotKeySchema,
  percentilesShape,
  mergedBuckets,
  stageLatencies,
} from "../merged-stats.ts";
import {
  coverageShape,
  gather,
  findNode,
  NodeHttpClient,
  requireUsersLoaded,
  loginTokenOf,
  type NodeResult,
} from "../fan-out.ts";
import { throwIfError, Problem } from "../problem.ts";
import { pathParameter, route, type HttpRoute } from "../route.ts";
import { localClients, killLocalClient, slowEntrySchema, localSlowLog } from "./admin.ts";
import { VIEW_CLUSTER_PERMISSION } from "./cluster.ts";
import {
  CHART_METRICS,
  CHART_RANGES,
  type ChartRange,
  type ChartsReport,
} from "../../telemetry/charts.ts";
import { HOT_KEYS_MAX, localHotKeys, hotKeysSchema, METRICS_PERMISSION } from "./monitoring.ts";
import { bucketsOfMetrics } from "../../server/report/metric-buckets.ts";
import { stageBuckets } from "../../server/report/state-report.ts";
import type { StageBuckets, CommandCounts } from "../../server/report/types.ts";

const group = "Performance";
const NAMES = "its ID, its RESP address as `HOST:PORT`, or `self`";
const query = z.object({
  node: z.string().optional().describe(`Queries only one node, identified by ${NAMES}`),
});
const texts = z.record(z.string(), z.string());
const ofNode = z.object({ node: z.number() });

const buckets = z
  .record(z.string(), z.array(z.tuple([z.number().nullable(), z.number()])))
  .describe(
    "Cumulative buckets by stage: pairs of an upper bound in seconds (null for infinity) and " +
      "a number of writes",
  );

async function bucketsOf(other: NodeHttpClient): Promise<NodeResult<StageBuckets>> {
  const outcome = await other.json("/v1/cluster/writes?node=self", z.object({ buckets }));
  if ("value" in outcome) return { value: outcome.value.buckets };
  if (outcome.why !== "refused" && outcome.why !== "unreadable") return outcome;
  // `/metrics` may need no authentication on a node that rejects the token.
  const metrics = await other.text("GET", "/metrics");
  return "value" in metrics ? { value: bucketsOfMetrics(metrics.value) } : metrics;
}

const writes = route({
  method: "GET",
  path: "/v1/cluster/writes",
  group,
  summary: "Get the write latency by stage, across all nodes",
  notes:
    "The endpoints in this group query the HTTP ports of the other nodes as the same user. " +
    "Nodes that do not respond in time are listed in `missing`, and the status is still " +
    "200. This endpoint requires authentication and the same permission as `/metrics`.",
  query,
  response: z.object({
    ...coverageShape,
    stages: z.array(z.object({ stage: z.string(), count: z.number(), ...percentilesShape })),
    buckets,
  }),
  example: "$URL/v1/cluster/writes",
  run: async (call) => {
    const { server, sessionPool, metricsOpen } = call.context;
    if (!metricsOpen)
      throwIfError(await sessionPool.reader(call.user, 0).call(...METRICS_PERMISSION));
    const { results, covered } = await gather(call, stageBuckets(server.node), bucketsOf);
    const merged = mergedBuckets(results.map(({ value }) => value));
    return { ...covered, stages: stageLatencies(merged), buckets: merged };
  },
});

const nodeCommands = z.object({ commands: z.array(commandCountsSchema) });

const commands = route({
  method: "GET",
  path: "/v1/cluster/commands",
  group,
  summary: "Get the call count and latency of each command, across all nodes",
  notes:
    "Percentiles are computed from the merged histograms of the nodes. Requires the " +
    "permission for `INFO`.",
  query,
  permissionCheck: ["INFO", "modules"],
  response: z.object({
    ...coverageShape,
    // The dashboard of 0.6.0 fails without this field. COMPAT(beside 0.6.0)
    withoutHistograms: z.array(z.number()).describe("Always empty"),
    commands: z.array(commandCountsSchema.and(z.object(percentilesShape))),
  }),
  example: "$URL/v1/cluster/commands",
  run: async (call) => {
    const own = call.context.server.commands.all
      .filter(({ calls, rejectedCalls, latency }) => calls + rejectedCalls > 0 || latency !== null)
      .map(({ name, calls, failedCalls, usec, latency }): CommandCounts => {
        const histogram = latency?.rawBuckets() ?? [];
        return { name, calls, failedCalls, timedCalls: latency?.count ?? 0, usec, histogram };
      });
    const { results, covered } = await gather<{ commands: readonly CommandCounts[] }>(
      call,
      { commands: own },
      (other) => other.json("/v1/cluster/commands?node=self", nodeCommands),
    );
    return {
      ...covered,
      withoutHistograms: [],
      commands: mergedCommands(results.flatMap(({ value }) => value.commands)),
    };
  },
});

const hotKeys = route({
  method: "GET",
  path: "/v1/cluster/hotkeys",
  group,
  summary: "List the hot keys across all nodes",
  notes: "Requires the permission for `HOTKEYS GET`.",
  query: query.extend({
    count: z
      .number()
      .int()
      .min(1)
      .max(HOT_KEYS_MAX)
      .default(10)
      .describe("The maximum number of keys"),
  }),
  response: z.object({
    ...coverageShape,
    keys: z.array(
      hotKeySchema.and(
        z.object({
          nodes: z
            .array(z.number())
            .describe("IDs of the nodes that served the key, busiest first"),
        }),
      ),
    ),
    accesses: z.int().describe("The number of commands on all keys in the same period"),
  }),
  example: '"$URL/v1/cluster/hotkeys?count=3"',
  run: async (call) => {
    // Fetch each node's full list, because a key that is the hottest on no node can be the hottest
    // overall.
    const { results, covered } = await gather(
      call,
      await localHotKeys(call, HOT_KEYS_MAX),
      (other) => other.json(`/v1/hotkeys?count=${HOT_KEYS_MAX}`, hotKeysSchema),
    );
    const keys = mergedHotKeys(results.flatMap(({ node, value }) => withNode(node, value.keys)));
    const accesses = results.reduce((sum, { value }) => sum + value.accesses, 0);
    return { ...covered, keys: keys.slice(0, call.query.count), accesses };
  },
});

const slowLog = route({
  method: "GET",
  path: "/v1/cluster/slowlog",
  group,
  summary: "Get the slow log of all nodes, newest first",
  notes: "Requires the permission for `SLOWLOG GET`.",
  query: query.extend({ limit: z.number().int().min(1).max(1000).default(100) }),
  response: z.object({ ...coverageShape, entries: z.array(slowEntrySchema.and(ofNode)) }),
  example: "$URL/v1/cluster/slowlog",
  run: async (call) => {
    const { limit } = call.query;
    const { results, covered } = await gather(call, await localSlowLog(call, limit), (other) =>
      other.json(`/v1/slowlog?limit=${limit}`, z.array(slowEntrySchema)),
    );
    const entries = results
      .flatMap(({ node, value }) => withNode(node, value))
      .toSorted((left, right) => right.atSeconds - left.atSeconds);
    return { ...covered, entries: entries.slice(0, limit) };
  },
});

const clients = route({
  method: "GET",
  path: "/v1/cluster/clients",
  group,
  summary: "List the client connections of all nodes, with the fields of CLIENT LIST",
  notes: "Requires the permission for `CLIENT LIST`.",
  query: query.extend({
    limit: z
      .number()
      .int()
      .min(1)
      .default(100)
      .describe("The maximum number of clients, taken from the nodes in round-robin order"),
  }),
  response: z.object({ ...coverageShape, clients: z.array(ofNode.extend({ fields: texts })) }),
  example: "$URL/v1/cluster/clients",
  run: async (call) => {
    const { limit } = call.query;
    const { results, covered } = await gather(call, await localClients(call, limit), (other) =>
      other.json(`/v1/clients?limit=${limit}`, z.array(texts)),
    );
    // Interleave the nodes, because the first node would otherwise fill a short list.
    const all = results
      .flatMap(({ node, value }) => value.map((fields, position) => ({ node, fields, position })))
      .toSorted((left, right) => left.position - right.position);
    return {
      ...covered,
      clients: all.slice(0, limit).map(({ node, fields }) => ({ node, fields })),
    };
  },
});

const killClient = route({
  method: "DELETE",
  path: "/v1/cluster/clients/{id}",
  group,
  summary: "Close a client connection to any node",
  notes: "Requires the permission for `CLIENT KILL`.",
  query: z.object({
    node: z.string().default("self").describe(`The client's node, identified by ${NAMES}`),
  }),
  response: "none",
  example: '-X DELETE "$URL/v1/cluster/clients/1?node=self"',
  run: async (call) => {
    requireUsersLoaded(call);
    const id = pathParameter(call.request);
    const rejection = call.context.sessionPool.rejectionOf(call.user, ["CLIENT", "KILL", "ID", id]);
    if (rejection !== null) throw Problem.ofReply(rejection);
    const node = findNode(call, call.query.node);
    if (node.isSelf) return killLocalClient(call, id);
    // Validate the ID, because it becomes part of a URL path.
    if (!/^\d+$/.test(id)) throw new Problem("ERR", "the client ID must be a number");
    const outcome = await new NodeHttpClient(call, node, loginTokenOf(call)).text(
      "DELETE",
      `/v1/clients/${id}`,
    );
    if ("value" in outcome) return undefined;
    if (outcome.status === 404) throw new Problem("NOT_FOUND", "there is no client with this ID");
    if (outcome.why === "silent" || outcome.why === "unreadable") {
      throw new Problem(
        "UNCERTAIN",
        `node ${node.id} did not confirm that it closed the connection. Check its client list`,
      );
    }
    const why =
      outcome.status === undefined
        ? "cannot be reached"
        : `responded with status ${outcome.status}`;
    throw new Problem("TRYAGAIN", `the HTTP port of node ${node.id} ${why}`);
  },
});

const errorTotals = z.array(
  z.object({
    code: z.string(),
    kind: z.enum(["cluster", "client", "redirect"]),
    count: z.number(),
    lastAtMs: z.number(),
  }),
);

function metricsOf<T extends z.ZodType>(value: T) {
  const shape = Object.fromEntries(CHART_METRICS.map((name) => [name, value]));
  return z.object(shape as Record<(typeof CHART_METRICS)[number], T>);
}

const chartsSchema: z.ZodType<ChartsReport> = z.object({
  stepMs: z.number(),
  atMs: z.array(z.number()).describe("The Unix time at which each point starts"),
  series: metricsOf(z.array(z.number().nullable())),
  errors: errorTotals.describe("The errors in the range"),
  recentErrors: errorTotals.describe("The errors in the last 10 seconds"),
  latest: metricsOf(z.number().nullable()).describe("The last second"),
  missing: z.array(z.number()).describe("IDs of the nodes whose clients are not in `latest`"),
});

const charts = route({
  method: "GET",
  path: "/v1/charts",
  group,
  summary: "Get the throughput, errors and latency of clients for up to 24 hours",
  notes:
    "Rates are per second, and percentiles are in microseconds. A point has the highest value " +
    "of any second in its step (`succeededMin` has the lowest), or null if nothing was measured. " +
    "`charts` is null if the selected node does not respond. " +
    "Requires the permission for `INFO` or `CLUSTER INFO`.",
  query: query.extend({
    range: z
      .enum(Object.keys(CHART_RANGES) as ChartRange[])
      .default("15m")
      .describe("The time range, which ends now"),
  }),
  response: z.object({ charts: chartsSchema.nullable() }),
  example: '"$URL/v1/charts?range=1h"',
  run: async (call) => {
    const { sessionPool } = call.context;
    const mayView = sessionPool.rejectionOf(call.user, VIEW_CLUSTER_PERMISSION) === null;
    const check = mayView ? VIEW_CLUSTER_PERMISSION : METRICS_PERMISSION;
    throwIfError(await sessionPool.reader(call.user, 0).call(...check));
    const { node, range } = call.query;
    if (node === undefined) return { charts: call.context.charts.cluster.report(range) };
    const own = { charts: call.context.charts.node.report(range) };
    const { results } = await gather(call, own, (other) =>
      other.json(`/v1/charts?node=self&range=${range}`, z.object({ charts: chartsSchema })),
    );
    return results[0]?.value ?? { charts: null };
  },
});

function withNode<T extends object>(node: number, all: readonly T[]): (T & { node: number })[] {
  return all.map((each) => Object.assign({ node }, each));
}

/** The endpoints behind the dashboard's Performance page. */
export const performanceRoutes: readonly HttpRoute[] = [
  writes,
  commands,
  hotKeys,
  slowLog,
  clients,
  killClient,
  charts,
];
