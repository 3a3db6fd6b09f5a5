// What load balancers and process managers ask, without a login.
import { z } from "zod";
import { route, type Route } from "../route.ts";

const state = z.object({ status: z.string() });

const live = route({
  method: "GET",
  path: "/livez",
  group: "Health",
  summary: "200 while the process serves",
  isOpen: true,
  answer: state,
  example: "$URL/livez",
  run: () => ({ status: "ok" }),
});

const ready = route({
  method: "GET",
  path: "/readyz",
  group: "Health",
  summary: "200 while this node takes commands, else 503",
  notes:
    "503 without a leader, at a node that was removed from its cluster, until the node has read " +
    "its log, and from the moment on that it was told to stop. While writes are refused (full " +
    "disk, `maxmemory`), reads go on: 200, and the status says why.",
  isOpen: true,
  answer: state,
  example: "$URL/readyz",
  run: ({ context, reply }) => {
    if (context.isEnding()) {
      reply.code(503);
      return { status: "stopping" };
    }
    const { node, systemData, backend, following } = context.server;
    const removed = node.removed();
    if (removed !== null) {
      reply.code(503);
      return { status: removed };
    }
    systemData.refresh();
    const isLed = node.report.isLed();
    if (isLed && systemData.isKnown) {
      const room = node.log().healthy ? "ok" : "the disk of the log is full: others take writes";
      return { status: following?.readRefusal ?? backend.writeRefusal(true) ?? room };
    }
    reply.code(503);
    const { appliedIndex, lastIndex } = node.report.progress();
    const share = Math.floor((100 * appliedIndex) / Math.max(1, lastIndex));
    return { status: isLed ? `applying the log: ${share} %` : "no leader" };
  },
});

/** Endpoints for probes. */
export const healthRoutes: readonly Route[] = [live, ready];
