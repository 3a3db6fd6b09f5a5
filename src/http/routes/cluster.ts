// Endpoints for the cluster's state and history, and for admin operations on nodes: removal,
// leadership transfer and snapshots.
import * as z from "zod";
import { clusterReport, stateReport } from "../../server/report/state-report.ts";
import { reportWithoutKey } from "../../server/report/hidden-keys.ts";
import type { StateReport } from "../../server/report/types.ts";
import type { HttpSessionPool, RequestUser } from "../http-session-pool.ts";
import { clusterSchema, stateSchema } from "../report-schemas.ts";
import { joinCommand, peerTlsOf } from "../../server/join-command.ts";
import { beginEvents } from "../event-streams.ts";
import { RECORDED_METRICS, SCOPES } from "../history-recorder.ts";
import { throwIfError, Problem } from "../problem.ts";
import { pathParameter, route, type HttpRoute } from "../route.ts";
import { runCommand } from "../run-command.ts";
import { EVENT_KINDS } from "../../server/events/types.ts";
import { causeOf } from "../../server/local-client.ts";

/** The command whose permission is required to view the cluster's state. */
export const VIEW_CLUSTER_PERMISSION: readonly string[] = ["CLUSTER", "INFO"];
/** A command without side effects that checks for admin permissions. */
const ADMIN_PERMISSION = ["SLOWLOG", "LEN"];

/** The response of an admin operation or its dry run. */
export interface AdminResult {
  readonly done: boolean;
  readonly isPossible: boolean;
  readonly effect: string;
}

export const adminResultSchema: z.ZodType<AdminResult> = z.object({
  done: z.boolean().describe("False for a dry run, or if there was nothing to do"),
  isPossible: z
    .boolean()
    .describe("False if the operation is not possible; `effect` then gives the reason"),
  effect: z.string().describe("What happened, or would happen"),
});

/** The query parameters that all admin operations accept. */
export const adminQuery: z.ZodObject<{
  dryRun: z.ZodDefault<z.ZodCodec<z.ZodString, z.ZodBoolean>>;
}> = z.object({
  dryRun: z
    .stringbool()
    .default(false)
    .describe("Reports what would happen without changing anything"),
});

const cluster = route({
  method: "GET",
  path: "/v1/cluster",
  group: "Cluster",
  summary: "List the cluster's nodes and shards",
  permissionCheck: VIEW_CLUSTER_PERMISSION,
  response: clusterSchema,
  example: "$URL/v1/cluster",
  run: ({ context }) => clusterReport(context.server.node),
});

const join = route({
  method: "GET",
  path: "/v1/cluster/join",
  group: "Cluster",
  summary: "Get the command that starts a new node and joins it to this cluster",
  notes:
    "The new node also needs the cluster's password and secret, in `KVORUM_REQUIREPASS` " +
    "and `KVORUM_CLUSTER_SECRET`.",
  permissionCheck: VIEW_CLUSTER_PERMISSION,
  response: z.object({
    command: z.string().describe("The command line; replace the uppercase placeholders"),
  }),
  example: "$URL/v1/cluster/join",
  run: ({ context }) => {
    const { node } = context.server;
    const peers = node.report.nodes().map(({ host, peerPort }) => `${host}:${peerPort}`);
    const [tls, isOnDisk] = [peerTlsOf(node.certificates()), node.values() !== null];
    return { command: joinCommand(peers, tls, isOnDisk, node.identity.joinSettings) };
  },
});

/** Removes the key names and the addresses of clients that RESP would not show to the user. */
function stateFor(pool: HttpSessionPool, user: RequestUser, whole: StateReport): StateReport {
  const shown = pool.mayReadAllBy(user, VIEW_CLUSTER_PERMISSION) ? whole : reportWithoutKey(whole);
  const hidesReplicas = whole.redisReplicas.length > 0 && pool.rejectionOf(user, ["INFO"]) !== null;
  return hidesReplicas ? { ...shown, redisReplicas: [] } : shown;
}

const events = route({
  method: "GET",
  path: "/v1/events",
  group: "Cluster",
  summary: "Stream this node's state, once per second",
  notes:
    "The response is a stream of server-sent events of type `state`, each with the JSON of " +
    "`GET /v1/state`. The stream ends if the login expires or the user loses the " +
    "permission for `CLUSTER INFO`.",
  permissionCheck: VIEW_CLUSTER_PERMISSION,
  response: "events",
  example: "--max-time 1 -N $URL/v1/events",
  run: ({ context, request, reply }) => {
    const { raw } = reply;
    beginEvents(reply);
    if (request.method === "HEAD") {
      raw.end();
      return reply;
    }
    context.streams.add(raw, async () => {
      const user = await context.logins.requiredUserOf(request);
      throwIfError(await context.sessionPool.reader(user, 0).call(...VIEW_CLUSTER_PERMISSION));
      return (whole) => stateFor(context.sessionPool, user, whole);
    });
    return reply;
  },
});

const state = route({
  method: "GET",
  path: "/v1/state",
  group: "Cluster",
  summary: "Get this node's state",
  notes:
    "`totals` contains the metrics summed over all nodes. `redisReplicas` is empty without " +
    "the permission for `INFO`.",
  permissionCheck: VIEW_CLUSTER_PERMISSION,
  response: stateSchema,
  example: "$URL/v1/state",
  run: ({ context, user }) => stateFor(context.sessionPool, user, stateReport(context.server)),
});

const metricColumns = Object.fromEntries(
  RECORDED_METRICS.map((name) => [name, z.array(z.number())]),
);

const history = route({
  method: "GET",
  path: "/v1/history",
  group: "Cluster",
  summary: "Get the metrics of the last 15 minutes, with one sample per second",
  query: z.object({
    of: z
      .enum(SCOPES)
      .default("node")
      .describe("This node's metrics, or the cluster's as in `totals` of `/v1/state`"),
  }),
  permissionCheck: VIEW_CLUSTER_PERMISSION,
  response: z.object(metricColumns),
  example: "$URL/v1/history",
  run: (call) => call.context.recorder.history(call.query.of),
});

const clusterEvents = route({
  method: "GET",
  path: "/v1/happenings",
  group: "Cluster",
  summary: "List the cluster events since this node started, newest first",
  notes:
    "Returns the last 1,000 events of each kind. The `cause` of a leader change is `timeout` " +
    "(the leader failed or was cut off), `sick`, `drain`, `shutdown`, `balance`, `operator`, " +
    "`membership`, `clock`, `diskFull`, `corruption`, `indexing`, `split` or `created`. " +
    "It is `unknown` until a node reports it, and `startup` or `reconnected` if this node " +
    "has only learned who leads.",
  query: z.object({
    kind: z.enum(EVENT_KINDS).optional(),
    grouped: z
      .stringbool()
      .default(false)
      .describe("Combines a series of similar events with the same cause"),
  }),
  permissionCheck: VIEW_CLUSTER_PERMISSION,
  response: z.array(
    z.object({
      atMs: z.number().describe("Unix time in milliseconds"),
      level: z.enum(["info", "warn", "error"]),
      kind: z.enum(EVENT_KINDS),
      text: z.string(),
      cause: z.string().optional(),
      reason: z.string().optional().describe("The cause as a sentence"),
      details: z
        .array(z.object({ atMs: z.number(), text: z.string() }))
        .optional()
        .describe("The members of a group"),
    }),
  ),
  example: "$URL/v1/happenings",
  run: ({ context, query }) =>
    context.recorder.events.list(query.grouped).filter(({ kind }) => kind === (query.kind ?? kind)),
});

const remove = route({
  method: "DELETE",
  path: "/v1/cluster/nodes/{id}",
  group: "Cluster",
  summary: "Remove a node from the cluster",
  notes: "If the node is a leader, it transfers leadership first.",
  query: adminQuery,
  permissionCheck: ADMIN_PERMISSION,
  response: adminResultSchema,
  example: '-X DELETE "$URL/v1/cluster/nodes/1?dryRun=true"',
  run: async (call) => {
    const { context } = call;
    const id = Number(pathParameter(call.request));
    const nodes = context.server.node.report.nodes();
    const left = nodes.filter((node) => node.id !== id);
    if (left.length === nodes.length) throw new Problem("NOT_FOUND", "there is no such node");
    const online = left.filter((node) => node.isOnline).length;
    const rest = `remaining nodes: ${left.length} (${online} online)`;
    const name = context.cluster.node.memberDirectory.nameOf(id);
    const warning = left.length < 3 ? ", which is too few for failover" : "";
    const notice = context.cluster.node.guard.removalWarningFor(id);
    const effect = `${name} leaves the cluster; ${rest}${warning}${notice ? `; ${notice}` : ""}`;
    if (call.query.dryRun)
      return dryRunResult(effect, context.cluster.membership.admin.checkRemoval(id));
    throwIfError(await runCommand(call, 0, ["CLUSTER", "FORGET", String(id)]));
    const isUp = nodes.some((node) => node.id === id && node.isOnline);
    const next = isUp
      ? "now stop its service"
      : "the node is down, so make sure that its service does not restart";
    return { done: true, isPossible: true, effect: `${effect}; ${next}` };
  },
});

const transfer = route({
  method: "POST",
  path: "/v1/cluster/transfer",
  group: "Cluster",
  summary: "Transfer leadership to another node",
  query: adminQuery.extend({
    to: z
      .number()
      .int()
      .min(0)
      .default(0)
      .describe("The ID of the target node, or 0 for the most up-to-date voter"),
  }),
  permissionCheck: ADMIN_PERMISSION,
  response: adminResultSchema,
  example: '-X POST "$URL/v1/cluster/transfer?dryRun=true"',
  run: async (call) => {
    const { to, dryRun } = call.query;
    const { nameOf } = call.context.cluster.node.memberDirectory;
    const { report } = call.context.server.node;
    const { leader } = report.shards()[0]!;
    const candidates = report
      .nodes()
      .filter((node) => node.isVoter && node.isOnline && node.id !== leader);
    const transferTargets = to === 0 ? candidates : candidates.filter(({ id }) => id === to);
    const from = leader === null ? "" : ` instead of ${nameOf(leader)}`;
    if (transferTargets.length === 0) {
      const why =
        to === 0
          ? "no other voter is online"
          : `${nameOf(to)} cannot take over because it is already the leader, is down, or ` +
            "is not a voter";
      if (!dryRun) throw new Problem("ERR", why);
      return { done: false, isPossible: false, effect: why };
    }
    if (dryRun)
      return dryRunResult(
        `${transferTargets.map(({ id }) => nameOf(id)).join(" or ")} leads${from}`,
      );
    const [transferTarget] = transferTargets;
    const target = to === 0 ? [] : ["TO", transferTarget!.host, String(transferTarget!.port)];
    throwIfError(await runCommand(call, 0, ["FAILOVER", ...target]));
    // This node may not have heard from the new leader yet.
    const next = report.shards()[0]!.leader ?? leader;
    const effect = `${next === leader ? "another node" : nameOf(next!)} leads${from}`;
    return { done: true, isPossible: true, effect };
  },
});

const snapshot = route({
  method: "POST",
  path: "/v1/cluster/snapshot",
  group: "Cluster",
  summary: "Write a snapshot of this node's data to its disk",
  notes: "Responds when the snapshot is complete. Nodes also take snapshots automatically.",
  query: adminQuery,
  permissionCheck: ADMIN_PERMISSION,
  response: adminResultSchema,
  example: "-X POST $URL/v1/cluster/snapshot",
  run: async (call) => {
    const { node } = call.context.server;
    if (call.query.dryRun) {
      const { changesSinceSnapshot } = node.log();
      return dryRunResult(`writes a snapshot that includes ${changesSinceSnapshot} new changes`);
    }
    // Run the command, so that permissions are checked and the operation is logged.
    const reply = await runCommand(call, 0, ["SAVE"]);
    if (causeOf(reply)?.kind === "snapshotRunning") await node.snapshot();
    else throwIfError(reply);
    return { done: true, isPossible: true, effect: `${node.snapshots().lastBytes} bytes written` };
  },
});

/** Returns the response to a dry run. `check` rejects if the operation would be rejected. */
async function dryRunResult(effect: string, check?: Promise<void>): Promise<AdminResult> {
  try {
    await check;
    return { done: false, isPossible: true, effect };
  } catch (error) {
    const problem = Problem.of(error);
    if (problem === null) throw error;
    return { done: false, isPossible: false, effect: problem.message };
  }
}

/** The cluster endpoints. */
export const clusterRoutes: readonly HttpRoute[] = [
  cluster,
  join,
  state,
  events,
  history,
  clusterEvents,
  remove,
  transfer,
  snapshot,
];
