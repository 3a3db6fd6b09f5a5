// Liveness and readiness probes for load balancers and process managers. They require no
// authentication.
import * as z from "zod";
import { route, type HttpRoute } from "../route.ts";
import { areUsersLoaded } from "../../server/core/users.ts";

const state = z.object({ status: z.string() });

const live = route({
  method: "GET",
  path: "/livez",
  group: "Health",
  summary: "Liveness probe: returns 200 while the process is responsive",
  isOpen: true,
  response: state,
  example: "$URL/livez",
  run: () => ({ status: "ok" }),
});

const ready = route({
  method: "GET",
  path: "/readyz",
  group: "Health",
  summary: "Readiness probe: returns 200 if this node accepts commands, and 503 otherwise",
  notes:
    "The status is 503 if there is no leader, if the node was removed from its cluster, " +
    "while its disk is stalled, " +
    "while it replays its log, while it rebuilds search indexes after a start and another " +
    "node has built them, and once it starts to shut down. If only writes are " +
    "rejected (because of a full disk or `maxmemory`), the status is 200 because reads " +
    "still work, and the `status` field gives the reason.",
  isOpen: true,
  response: state,
  example: "$URL/readyz",
  run: ({ context, reply }) => {
    if (context.isShuttingDown()) {
      reply.code(503);
      return { status: "stopping" };
    }
    const { node, systemData, backend, standby } = context.server;
    const failure = node.isDiskStalled() ? "the disk is stalled" : node.removalReason();
    if (failure !== null) {
      reply.code(503);
      return { status: failure };
    }
    systemData.refresh();
    const isLed = node.report.allShardsHaveLeaders();
    if (isLed && areUsersLoaded(context.server)) {
      const builds = context.server.services.indexHealth?.builds();
      if (builds?.isBehind) {
        reply.code(503);
        return { status: `building search indexes: ${builds.percent} %` };
      }
      const diskStatus = node.log().healthy
        ? "ok"
        : "the log disk is full: send writes to other nodes";
      return { status: standby?.readRejection ?? backend.writeRejection(true) ?? diskStatus };
    }
    reply.code(503);
    const { appliedIndex, lastIndex } = node.report.progress();
    const percent = Math.floor((100 * appliedIndex) / Math.max(1, lastIndex));
    return { status: isLed ? `applying the log: ${percent} %` : "no leader" };
  },
});

/** The probe endpoints. */
export const healthRoutes: readonly HttpRoute[] = [live, ready];
