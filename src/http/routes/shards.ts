// The shards of the cluster: what each has, and how operators divide it.
import { z } from "zod";
import { SHARDS_MAX } from "../../cluster/sharding/shard-plan.ts";
import { textOf } from "../json-values.ts";
import { Problem } from "../problem.ts";
import { type Call, pathParameter, route, type Route } from "../route.ts";
import { runCommand } from "../run-command.ts";
import { type Acted, acted, WATCH, actQuery } from "./cluster.ts";

/** A command for those who may divide the cluster, that changes nothing. */
const DIVIDE = ["KV.SHARD", "LIST"];
const NOTES =
  "Answers when the nodes know of it. They then follow by themselves, under load: " +
  "`GET /v1/cluster/shards` tells how far they are.";

const count = z.coerce.number().int().max(SHARDS_MAX);

const shard = z
  .object({
    id: z.number(),
    leaderId: z.number().describe("Node id; 0: none is known"),
    voterIds: z.array(z.number()).describe("Node ids"),
    slots: z.array(z.array(z.number())).describe("Ranges of slots, both ends included"),
    slotCount: z.number(),
    keys: z.number(),
    bytes: z.number(),
    comingSlots: z.number().describe("Slots that it shall have and another shard has"),
    goingSlots: z.number().describe("Slots that another shard shall have"),
    largeSlots: z.array(z.number()).describe("Slots that should go and are too large"),
    leaves: z.boolean().describe("It goes when it is empty"),
  })
  .meta({ id: "ShardState" });

const capacity = z.object({
  nodeId: z.number(),
  bytes: z.number().describe("Data that it can hold"),
  heldBytes: z.number(),
  leftMs: z.number().nullable().describe("Until it is full; null: its data do not grow"),
  isFilling: z.boolean().describe("It hands data over where it can"),
});

const list = route({
  method: "GET",
  path: "/v1/cluster/shards",
  group: "Cluster",
  summary: "Shards with their slots and data, and what is under way",
  right: WATCH,
  answer: z.object({
    movesFromMs: z
      .number()
      .nullable()
      .describe("Unix time from which on slots move; 0: they do; null: not known yet"),
    drained: z.array(z.number()).describe("Ids of nodes that are emptied"),
    copies: z.number().describe("Nodes that have a copy of each shard but the first; 0: all"),
    comingCopies: z.number().describe("Copies that have not arrived where they shall be"),
    leftMs: z.number().nullable().describe("Until all slots have moved; null: not known"),
    capacities: z.array(capacity).describe("Of the nodes that are up"),
    shards: z.array(shard),
  }),
  example: "$URL/v1/cluster/shards",
  run: ({ context }) => context.server.node.sharding.state(),
});

const plan = route({
  method: "GET",
  path: "/v1/cluster/shards/plan",
  group: "Cluster",
  summary: "What the cluster would change by itself and why, and what it has changed",
  right: WATCH,
  answer: z.object({
    balance: z.enum(["on", "advise", "off"]).describe("Whether it does so by itself"),
    change: z.enum([
      "workers",
      "divide",
      "even",
      "join",
      "grow",
      "fit",
      "relieve",
      "split",
      "none",
    ]),
    reason: z.string(),
    effect: z.string().describe("What would move; empty: nothing"),
    nodes: z.array(z.object({ id: z.number(), busyPermille: z.number() })),
    heat: z.array(z.number()).describe("Commands a second in 64 equal parts of the slots"),
    changes: z.array(z.object({ atMs: z.number(), change: z.string(), reason: z.string() })),
  }),
  example: "$URL/v1/cluster/shards/plan",
  run: ({ context }) => {
    const { sharding } = context.server.node;
    return { balance: sharding.balance, ...sharding.advice() };
  },
});

const add = route({
  method: "POST",
  path: "/v1/cluster/shards",
  group: "Cluster",
  summary: "Adds shards without slots",
  query: actQuery.extend({ count: count.default(1) }),
  right: DIVIDE,
  answer: acted,
  example: '-X POST "$URL/v1/cluster/shards?dryRun=true"',
  run: (call) => change(call, "ADD", `${call.query.count}`),
});

const spread = route({
  method: "POST",
  path: "/v1/cluster/shards/spread",
  group: "Cluster",
  summary: "Makes the cluster so many shards with even shares of the slots",
  notes: NOTES,
  query: actQuery.extend({
    count: count.default(0).describe("Must be given; 1: not divided"),
    copies: z.coerce.number().int().default(0).describe("Of each shard: 1, 3 or 5; 0: as before"),
  }),
  right: DIVIDE,
  answer: acted,
  example: '-X POST "$URL/v1/cluster/shards/spread?count=4&dryRun=true"',
  run: (call) => {
    const words = call.query.copies === 0 ? [] : ["COPIES", `${call.query.copies}`];
    return change(call, "SPREAD", `${call.query.count}`, ...words);
  },
});

const copies = route({
  method: "POST",
  path: "/v1/cluster/copies",
  group: "Cluster",
  summary: "Says on how many machines each key is, and shares the data out",
  notes: NOTES,
  query: actQuery.extend({
    count: z.string().default("").describe("1, 3, 5 or `all`; must be given"),
  }),
  right: DIVIDE,
  answer: acted,
  example: '-X POST "$URL/v1/cluster/copies?count=3&dryRun=true"',
  run: (call) => change(call, "COPIES", call.query.count),
});

const move = route({
  method: "POST",
  path: "/v1/cluster/shards/move",
  group: "Cluster",
  summary: "Gives slots to a shard, wherever they are",
  notes: NOTES,
  query: actQuery.extend({
    to: z.coerce.number().int().default(0).describe("The shard's number; must be given"),
    slots: z.string().default("").describe("Slots and ranges of them, `7,100-199`; must be given"),
  }),
  right: DIVIDE,
  answer: acted,
  example: '-X POST "$URL/v1/cluster/shards/move?to=1&slots=0-99&dryRun=true"',
  run: (call) => change(call, "MOVE", `${call.query.to}`, ...call.query.slots.split(",")),
});

const remove = route({
  method: "DELETE",
  path: "/v1/cluster/shards/{id}",
  group: "Cluster",
  summary: "Gives the slots of a shard to the others, and lets it go",
  notes: NOTES,
  query: actQuery,
  right: DIVIDE,
  answer: acted,
  example: '-X DELETE "$URL/v1/cluster/shards/2?dryRun=true"',
  run: (call) => change(call, "REMOVE", pathParameter(call.request)),
});

const drain = route({
  method: "POST",
  path: "/v1/cluster/drain/{id}",
  group: "Cluster",
  summary: "Empties a node: others lead its shards and take its copies",
  notes:
    "Answers when the nodes know of it. `GET /v1/cluster/shards` tells when the node leads " +
    "nothing and has a vote in the first shard alone: then it may be removed.",
  query: actQuery.extend({
    undo: z.stringbool().default(false).describe("It gets copies and may lead again"),
  }),
  right: DIVIDE,
  answer: acted,
  example: '-X POST "$URL/v1/cluster/drain/1?dryRun=true"',
  run: (call) => change(call, call.query.undo ? "REFILL" : "DRAIN", pathParameter(call.request)),
});

/** Runs KV.SHARD, where it is checked and logged. */
async function change(
  call: Call<{ readonly dryRun: boolean }>,
  ...words: readonly string[]
): Promise<Acted> {
  const { dryRun } = call.query;
  const end = dryRun ? ["DRYRUN"] : [];
  const reply = await runCommand(call, 0, ["KV.SHARD", ...words, ...end]);
  if (reply.kind !== "error") {
    return { done: !dryRun, isPossible: true, effect: textOf(reply) };
  }
  const problem = Problem.ofReply(reply.text);
  // What the cluster would refuse is what a dry run is for.
  if (!dryRun || !["ERR", "TRYAGAIN"].includes(problem.code)) throw problem;
  return { done: false, isPossible: false, effect: problem.message };
}

/** Endpoints of the shards. */
export const shardRoutes: readonly Route[] = [list, plan, add, spread, copies, move, remove, drain];
