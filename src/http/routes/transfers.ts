// The endpoint that lists the snapshot transfers of the whole cluster.
import * as z from "zod";
import { summarizeTransfers, uniqueTransfers } from "../../server/report/transfer-summary.ts";
import { coverageShape, gather } from "../fan-out.ts";
import { transferSchema } from "../report-schemas.ts";
import { route, type HttpRoute } from "../route.ts";
import { VIEW_CLUSTER_PERMISSION } from "./cluster.ts";

const nodeTransfers = z.object({ transfers: z.array(transferSchema) });

const list = route({
  method: "GET",
  path: "/v1/cluster/transfers",
  group: "Cluster",
  summary: "List the running and queued snapshot transfers of all nodes",
  notes:
    "A new or lagging replica receives its data in a snapshot transfer. This endpoint queries " +
    "the HTTP ports of the other nodes as the same user.",
  query: z.object({
    node: z
      .string()
      .optional()
      .describe("Queries only one node: its ID, its RESP address as `HOST:PORT`, or `self`"),
  }),
  permissionCheck: VIEW_CLUSTER_PERMISSION,
  response: z.object({
    ...coverageShape,
    running: z.number(),
    queued: z.number(),
    leftBytes: z.number().describe("The bytes that these transfers have yet to send or load"),
    leftMs: z.number().describe("The estimated time until all have finished, or -1 if unknown"),
    transfers: z.array(transferSchema),
  }),
  example: "$URL/v1/cluster/transfers",
  run: async (call) => {
    const own = { transfers: [...call.context.server.node.report.transfers()] };
    const { results, covered } = await gather(call, own, (other) =>
      other.json("/v1/cluster/transfers?node=self", nodeTransfers),
    );
    const transfers = uniqueTransfers(results.flatMap(({ value }) => value.transfers));
    return { ...covered, ...summarizeTransfers(transfers), transfers };
  },
});

/** The endpoints about snapshot transfers. */
export const transferRoutes: readonly HttpRoute[] = [list];
