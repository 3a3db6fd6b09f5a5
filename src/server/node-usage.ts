// What goes on at this node, as it tells the others: each of them can show the whole cluster.
import type { NodeUsage } from "../transport/generated/messages.ts";
import type { RespServer } from "./core/resp-server.ts";
import type { TrafficRates } from "./core/cron.ts";

/** Whole numbers, none below 0: peers take no others. */
export function usageOf({ node, cron, sessions, waiting }: RespServer): NodeUsage {
  const { commandsPerSecond, inputBytesPerSecond, outputBytesPerSecond } = cron.rates;
  const { hits, misses, liveBytes } = node.keyspace();
  return {
    commandsPerSecond,
    inputBytesPerSecond,
    outputBytesPerSecond,
    clients: sessions.counted,
    waitingClients: waiting.count,
    hits,
    misses,
    residentBytes: node.process().rssBytes,
    // A difference of two counts. A figure for people must never cost a heartbeat.
    dataBytes: Math.max(0, liveBytes),
    logBytes: node.log().bytes,
    busyPermille: Math.round(busyRatio(cron.rates) * 1000),
    maxBytes: node.settings.maxMemoryBytes,
  };
}

/** Part of the last second in which the event loop had work, 0 to 1. */
export function busyRatio({ turnsPerSecond, usecPerTurn }: TrafficRates): number {
  return Math.min(1, (turnsPerSecond * usecPerTurn) / 1e6);
}
