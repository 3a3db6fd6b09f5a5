// Limits for Pub/Sub and keyspace notifications, including the exchange of subscriptions between
// nodes.
import { KIB, type Limit, MIB } from "./limit.ts";

/** The names of the limits in {@link channelLimits}. */
export type ChannelLimit =
  | "channelNameBytesMax"
  | "channelMessageBytesMax"
  | "channelsPerClientMax"
  | "channelBytesPerClientMax"
  | "channelsPerIteration"
  | "prefixesPerClientMax"
  | "subscriptionUpdateBytesMax"
  | "subscriptionWindowBytes"
  | "channelWaitTicksMax"
  | "migratedEventsWaitMsMax"
  | "splitEventsWaitMsMax"
  | "splitEventsBytesMax"
  | "txnEventsWaitMsMax"
  | "txnReplyDelayMsMax"
  | "txnEventsBytesMax"
  | "txnEventRanksMax"
  | "expiredFieldsBytesMax";

/** The value and documentation of each Pub/Sub limit. */
export const channelLimits: Record<ChannelLimit, Limit> = {
  channelNameBytesMax: {
    value: 32 * KIB,
    unit: "bytes",
    description:
      "Length of a channel name. Nodes exchange channel names in small control messages.",
    whenExceeded: "The command is rejected.",
  },
  channelMessageBytesMax: {
    value: (of) => of("valueBytesMax"),
    unit: "bytes",
    description: "Size of a Pub/Sub message, which is sent between nodes whole.",
    whenExceeded: "`PUBLISH` is rejected with an error that states the limit.",
  },
  channelsPerClientMax: {
    value: 1024 * KIB,
    unit: "number",
    description: "Subscriptions of one connection. Bounds the node's memory.",
    whenExceeded: "The command is rejected.",
  },
  channelBytesPerClientMax: {
    value: 64 * MIB,
    unit: "bytes",
    description:
      "Total length of the names to which one connection subscribes. A name of 16 KiB or more " +
      "counts 16 times, because it is slow to look up.",
    whenExceeded: "The command is rejected.",
  },
  channelsPerIteration: {
    value: 2 * KIB,
    unit: "number",
    description:
      "Channels that a client subscribes to or unsubscribes from before other clients are served.",
    whenExceeded:
      "The remaining channels are processed and confirmed in later event loop iterations.",
    simulatedRange: [50, 150],
    isInternal: true,
  },
  prefixesPerClientMax: {
    value: 32 * KIB,
    unit: "number",
    description:
      "Client-side caching prefixes of one connection. Other clients wait while they are sorted.",
    whenExceeded: "`CLIENT TRACKING` is rejected.",
  },
  subscriptionUpdateBytesMax: {
    value: 16 * KIB,
    unit: "bytes",
    description:
      "Channel names in one subscription update between nodes, so that it does not delay control " +
      "messages.",
    whenExceeded: "The remaining names go into the next update.",
    simulatedRange: [64, 1 * KIB],
    isInternal: true,
  },
  subscriptionWindowBytes: {
    value: 256 * KIB,
    unit: "bytes",
    description:
      "Unacknowledged subscription updates to another node, so that they do not fill its queue.",
    whenExceeded:
      "The remaining names wait for an acknowledgment. Until then, the other node forwards all " +
      "messages.",
    simulatedRange: [64, 4 * KIB],
    isInternal: true,
  },
  channelWaitTicksMax: {
    value: 20,
    unit: "number",
    description: "Ticks of 50 ms that a new subscription waits for an unresponsive node.",
    whenExceeded: "`SUBSCRIBE` returns even if some nodes have not confirmed the subscription.",
  },
  migratedEventsWaitMsMax: {
    value: 2_000,
    unit: "ms",
    description:
      "Time for which a shard's notifications wait for the earlier ones of slots that it has " +
      "received from another shard.",
    whenExceeded: "They are sent, and may overtake those notifications.",
    simulatedRange: [1_000, 2_000],
  },
  splitEventsWaitMsMax: {
    value: 60_000,
    unit: "ms",
    description:
      "Time for which a new shard's notifications wait for the earlier ones of the shard that it " +
      "was split off.",
    whenExceeded: "They are sent, and may overtake those notifications.",
  },
  splitEventsBytesMax: {
    value: 64 * MIB,
    unit: "bytes",
    description: "Notifications of a new shard that wait for those from before its split.",
    whenExceeded: "They are sent, and may overtake those notifications.",
  },
  txnEventsWaitMsMax: {
    value: 2_000,
    unit: "ms",
    description: "Time for which the notifications of a cross-shard operation wait for each other.",
    whenExceeded: "They are sent separately.",
    simulatedRange: [20, 2_000],
  },
  txnReplyDelayMsMax: {
    value: 1_000,
    unit: "ms",
    description: "Time for which the reply to a cross-shard write waits for its notifications.",
    whenExceeded: "The reply is sent before them.",
    simulatedRange: [10, 1_000],
  },
  txnEventsBytesMax: {
    value: 64 * MIB,
    unit: "bytes",
    description: "Notifications that wait for those of cross-shard operations.",
    whenExceeded: "They are sent without waiting.",
    simulatedRange: [256, 16 * KIB],
  },
  txnEventRanksMax: {
    value: 65_536,
    unit: "number",
    description: "Writes of keys in a cross-shard transaction whose notifications are merged.",
    whenExceeded: "Only the notifications of each shard keep their order.",
    simulatedRange: [1, 8],
  },
  expiredFieldsBytesMax: {
    value: 64 * KIB,
    unit: "bytes",
    description:
      "Field names in one `hexpired` notification, when many fields of a hash expire together.",
    whenExceeded: "Several `hexpired` notifications are sent. A single field name may be longer.",
    simulatedRange: [1, 64],
    isInternal: true,
  },
};
