// Endpoints that list shards and change the placement plan (the desired shards with their slots and
// nodes): resharding, splits, slot migration, the replication factor and draining.
import * as z from "zod";
import { SHARDS_MAX } from "../../cluster/rebalance/shard-plan.ts";
import { itemsOf, textOf } from "../json-values.ts";
import { Problem } from "../problem.ts";
import { type HttpCall, pathParameter, route, type HttpRoute } from "../route.ts";
import { runCommand } from "../run-command.ts";
import {
  type AdminResult,
  adminResultSchema,
  VIEW_CLUSTER_PERMISSION,
  adminQuery,
} from "./cluster.ts";

/** A command without side effects that checks the permission to manage shards. */
const SHARD_PERMISSION = ["KV.SHARD", "LIST"];
const NOTES =
  "Responds once the nodes have received the new placement plan. They then migrate the " +
  "data in the background while they serve requests. `GET /v1/cluster/shards` shows the " +
  "progress.";

const count = z.number().int().max(SHARDS_MAX);

const shard = z
  .object({
    id: z.number(),
    leaderId: z.number().describe("The leader's node ID, or 0 if no leader is known"),
    voterIds: z.array(z.number()).describe("The node IDs of the voters"),
    slots: z.array(z.array(z.number())).describe("Inclusive ranges of hash slots"),
    slotCount: z.number(),
    keys: z.number(),
    bytes: z.number(),
    comingSlots: z.number().describe("The number of slots that this shard has yet to get"),
    goingSlots: z.number().describe("The number of slots that this shard has yet to give up"),
    largeSlots: z.array(z.number()).describe("Slots that should be migrated but are too large"),
    leaves: z.boolean().describe("Whether the shard will be removed once it is empty"),
    splittingFrom: z
      .number()
      .describe("The shard from which this one is being split off, or 0 if there is none"),
  })
  .meta({ id: "ShardState" });

const capacity = z.object({
  nodeId: z.number(),
  bytes: z.number().describe("The node's data capacity in bytes"),
  heldBytes: z.number(),
  leftMs: z
    .number()
    .nullable()
    .describe("The estimated time until the node is full, or null if its data is not growing"),
  isFilling: z
    .boolean()
    .describe("Whether the node is near capacity, so that data is moved away where possible"),
});

const list = route({
  method: "GET",
  path: "/v1/cluster/shards",
  group: "Cluster",
  summary: "List shards with their hash slots, data size and migration progress",
  permissionCheck: VIEW_CLUSTER_PERMISSION,
  response: z.object({
    movesFromMs: z
      .number()
      .nullable()
      .describe(
        "The Unix time in milliseconds at which slot migration starts; 0 if it has started, " +
          "and null if not known yet",
      ),
    drained: z.array(z.number()).describe("IDs of the nodes that are drained or being drained"),
    copies: z
      .number()
      .describe("The replication factor of all shards except the system shard; 0 means all nodes"),
    comingCopies: z.number().describe("The number of replicas that are still being created"),
    leftMs: z
      .number()
      .nullable()
      .describe("The estimated time until slot migration is complete, or null if unknown"),
    capacities: z.array(capacity).describe("The capacity of each online node"),
    shards: z.array(shard),
  }),
  example: "$URL/v1/cluster/shards",
  run: ({ context }) => context.server.node.sharding.state(),
});

const plan = route({
  method: "GET",
  path: "/v1/cluster/shards/plan",
  group: "Cluster",
  summary: "Get the balancer's recommendation, its reason, and the history of changes",
  permissionCheck: VIEW_CLUSTER_PERMISSION,
  response: z.object({
    balance: z.enum(["on", "advise", "off"]).describe("The automatic rebalancing mode"),
    change: z.enum(["workers", "divide", "even", "join", "grow", "fit", "split", "undo", "none"]),
    reason: z.string(),
    effect: z.string().describe("What would be migrated; empty if nothing"),
    nodes: z.array(z.object({ id: z.number(), busyPermille: z.number() })),
    heat: z.array(z.number()).describe("Commands per second in each of 64 equal slot ranges"),
    crossShard: z
      .object({
        permille: z.number(),
        perSecond: z.number(),
        remedy: z.string(),
        gatherFailure: z.string(),
      })
      .optional()
      .describe("The recent operations with keys in several shards; absent with one shard"),
    changes: z.array(z.object({ atMs: z.number(), change: z.string(), reason: z.string() })),
  }),
  example: "$URL/v1/cluster/shards/plan",
  run: ({ context }) => {
    const { sharding } = context.server.node;
    const { balance, crossShard } = sharding;
    return { balance, ...sharding.advice(), ...(crossShard !== null && { crossShard }) };
  },
});

const prefixes = route({
  method: "GET",
  path: "/v1/cluster/shards/prefixes",
  group: "Cluster",
  summary: "List the key prefixes that cross-shard operations use most",
  notes:
    "Requires the permission for `KV.SHARD PREFIXES`, and omits keys that the user may not read.",
  response: z.object({ prefixes: z.array(z.object({ prefix: z.string(), permille: z.number() })) }),
  example: "$URL/v1/cluster/shards/prefixes",
  run: async (call) => {
    const reply = await runCommand(call, 0, ["KV.SHARD", "PREFIXES"]);
    const rows = itemsOf(reply).map(itemsOf);
    return {
      prefixes: rows.map((row) => ({ prefix: textOf(row[1]), permille: Number(textOf(row[3])) })),
    };
  },
});

const add = route({
  method: "POST",
  path: "/v1/cluster/shards",
  group: "Cluster",
  summary: "Add empty shards",
  query: adminQuery.extend({ count: count.default(1) }),
  permissionCheck: SHARD_PERMISSION,
  response: adminResultSchema,
  example: '-X POST "$URL/v1/cluster/shards?dryRun=true"',
  run: (call) => runShardCommand(call, "ADD", `${call.query.count}`),
});

const reshard = route({
  method: "POST",
  path: "/v1/cluster/shards/spread",
  group: "Cluster",
  summary: "Reshard: set the number of shards and distribute the hash slots evenly",
  notes: NOTES,
  query: adminQuery.extend({
    count: count.describe("The number of shards; 1 means a single-shard cluster"),
    copies: z
      .number()
      .int()
      .default(0)
      .describe("The replication factor: 1, 3 or 5. With 0, it stays unchanged"),
  }),
  permissionCheck: SHARD_PERMISSION,
  response: adminResultSchema,
  example: '-X POST "$URL/v1/cluster/shards/spread?count=4&dryRun=true"',
  run: (call) => {
    const args = call.query.copies === 0 ? [] : ["COPIES", `${call.query.copies}`];
    return runShardCommand(call, "SPREAD", `${call.query.count}`, ...args);
  },
});

const replicationFactor = route({
  method: "POST",
  path: "/v1/cluster/replication-factor",
  group: "Cluster",
  summary: "Set the replication factor and rebalance the data",
  notes: NOTES,
  query: adminQuery.extend({
    count: z.string().describe("The replication factor: 1, 3, 5 or `all`"),
  }),
  permissionCheck: SHARD_PERMISSION,
  response: adminResultSchema,
  example: '-X POST "$URL/v1/cluster/replication-factor?count=3&dryRun=true"',
  run: (call) => runShardCommand(call, "COPIES", call.query.count),
});

const migrateSlots = route({
  method: "POST",
  path: "/v1/cluster/shards/move",
  group: "Cluster",
  summary: "Migrate hash slots to a shard",
  notes: NOTES,
  query: adminQuery.extend({
    to: z.number().int().describe("The number of the target shard"),
    slots: z.string().describe("Slots and slot ranges, such as `7,100-199`"),
  }),
  permissionCheck: SHARD_PERMISSION,
  response: adminResultSchema,
  example: '-X POST "$URL/v1/cluster/shards/move?to=1&slots=0-99&dryRun=true"',
  run: (call) => runShardCommand(call, "MOVE", `${call.query.to}`, ...call.query.slots.split(",")),
});

const split = route({
  method: "POST",
  path: "/v1/cluster/shards/split",
  group: "Cluster",
  summary: "Split a shard in place",
  notes:
    "Responds once the nodes have received the new placement plan. The split is complete when " +
    "`GET /v1/cluster/shards` shows no shard with a `splittingFrom` other than 0.",
  query: adminQuery.extend({
    shard: z.number().int().describe("The number of the shard"),
    parts: count
      .optional()
      .describe("The number of equal parts, 2 by default. The shard keeps one"),
    slots: z
      .string()
      .optional()
      .describe("Instead of `parts`: the slots and slot ranges to split off, such as `7,100-199`"),
  }),
  permissionCheck: SHARD_PERMISSION,
  response: adminResultSchema,
  example: '-X POST "$URL/v1/cluster/shards/split?shard=1&parts=4&dryRun=true"',
  run: (call) => {
    const { shard: id, parts, slots } = call.query;
    const partArgs = parts === undefined ? [] : ["PARTS", `${parts}`];
    const slotArgs = slots === undefined ? [] : ["SLOTS", ...slots.split(",")];
    return runShardCommand(call, "SPLIT", `${id}`, ...partArgs, ...slotArgs);
  },
});

const remove = route({
  method: "DELETE",
  path: "/v1/cluster/shards/{id}",
  group: "Cluster",
  summary: "Remove a shard after migrating its slots to the other shards",
  notes: NOTES,
  query: adminQuery,
  permissionCheck: SHARD_PERMISSION,
  response: adminResultSchema,
  example: '-X DELETE "$URL/v1/cluster/shards/2?dryRun=true"',
  run: (call) => runShardCommand(call, "REMOVE", pathParameter(call.request)),
});

const drain = route({
  method: "POST",
  path: "/v1/cluster/drain/{id}",
  group: "Cluster",
  summary: "Drain a node: move its leaders and replicas to other nodes",
  notes:
    "Responds once the nodes have received the new placement plan. You can remove the node " +
    "when `GET /v1/cluster/shards` shows that it leads no shard and votes only in the " +
    "system shard (shard 1).",
  query: adminQuery.extend({
    undo: z
      .stringbool()
      .default(false)
      .describe("Cancels the drain, so that the node can receive replicas and lead again"),
  }),
  permissionCheck: SHARD_PERMISSION,
  response: adminResultSchema,
  example: '-X POST "$URL/v1/cluster/drain/1?dryRun=true"',
  run: (call) =>
    runShardCommand(call, call.query.undo ? "REFILL" : "DRAIN", pathParameter(call.request)),
});

/** Runs KV.SHARD, which checks and logs the operation. */
async function runShardCommand(
  call: HttpCall<{ readonly dryRun: boolean }>,
  ...args: readonly string[]
): Promise<AdminResult> {
  const { dryRun } = call.query;
  const end = dryRun ? ["DRYRUN"] : [];
  const reply = await runCommand(call, 0, ["KV.SHARD", ...args, ...end]);
  if (reply.kind !== "error") {
    return { done: !dryRun, isPossible: true, effect: textOf(reply) };
  }
  const problem = Problem.ofReply(reply.text);
  // A dry run reports a rejection by the cluster as its result, not as an error.
  if (!dryRun || !["ERR", "TRYAGAIN"].includes(problem.code)) throw problem;
  return { done: false, isPossible: false, effect: problem.message };
}

/** The sharding endpoints. */
export const shardRoutes: readonly HttpRoute[] = [
  list,
  plan,
  prefixes,
  add,
  reshard,
  replicationFactor,
  migrateSlots,
  split,
  remove,
  drain,
];
