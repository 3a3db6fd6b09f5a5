// Limits of the Sentinel port.
import { KIB, type Limit } from "./limit.ts";

/** The names of the limits in {@link sentinelLimits}. */
export type SentinelLimit =
  | "sentinelClientsMax"
  | "sentinelInputBytesMax"
  | "sentinelOutputBytesMax"
  | "sentinelSubscriptionsMax"
  | "sentinelChannelBytesMax"
  | "sentinelNameBytesMax"
  | "sentinelHandshakeMsMax"
  | "sentinelElectionWaitMs"
  | "sentinelSwitchDelayMs"
  | "sentinelDownAfterMs";

/** The value and documentation of each Sentinel limit. */
export const sentinelLimits: Record<SentinelLimit, Limit> = {
  sentinelClientsMax: {
    value: 10_000,
    unit: "number",
    description: "Connections to a node's Sentinel port. They do not count toward `maxclients`.",
    whenExceeded: "The new connection gets an error and is closed.",
  },
  sentinelInputBytesMax: {
    value: 16 * KIB,
    unit: "bytes",
    description: "Commands that have arrived on one Sentinel connection and have not run yet.",
    whenExceeded: "The connection gets a protocol error and is closed.",
  },
  sentinelOutputBytesMax: {
    value: 64 * KIB,
    unit: "bytes",
    description: "Output of one Sentinel connection that is still unsent when more is due.",
    whenExceeded: "The connection is closed.",
  },
  sentinelSubscriptionsMax: {
    value: 64,
    unit: "number",
    description: "Subscriptions of one Sentinel connection.",
    whenExceeded: "The command is rejected.",
  },
  sentinelChannelBytesMax: {
    value: 64,
    unit: "bytes",
    description: "Length of a channel name or pattern on the Sentinel port.",
    whenExceeded: "The command is rejected.",
  },
  sentinelNameBytesMax: {
    value: 128,
    unit: "bytes",
    description: "Length of `sentinel-name`.",
    whenExceeded: "The node does not start.",
  },
  sentinelHandshakeMsMax: {
    value: 10_000,
    unit: "ms",
    description: "Time for a Sentinel client to authenticate, or to finish closing its connection.",
    whenExceeded: "The connection is closed.",
  },
  sentinelElectionWaitMs: {
    value: 2_000,
    unit: "ms",
    description:
      "Time after the loss of the leader during which Sentinel queries wait for a new one.",
    whenExceeded: "The Sentinel closes new connections, and those that ask for an address.",
  },
  sentinelSwitchDelayMs: {
    value: 1_000,
    unit: "ms",
    description:
      "Delay of `+switch-master` if the former master is down, so that clients reconnect first.",
    whenExceeded: "The event is sent to the clients that had subscribed before the switch.",
  },
  sentinelDownAfterMs: {
    value: 3_000,
    unit: "ms",
    description: "Time without a heartbeat from a node that is still connected.",
    whenExceeded:
      "The Sentinel reports the node as down. An election usually replaces a leader sooner.",
  },
};
