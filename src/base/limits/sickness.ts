// The thresholds at which a node counts as sick. See docs/internals/sick-nodes.md.
import type { Limit } from "./limit.ts";

/** The names of the limits in {@link sicknessLimits}. */
export type SicknessLimit =
  | "diskStallMs"
  | "backgroundStallMs"
  | "commitStallMs"
  | "stalledReplyMs"
  | "slowWalMs"
  | "slowReadMs"
  | "slowFileWriteMs"
  | "slowCpuMs"
  | "slowLinkMs"
  | "slowSeconds"
  | "probationMs"
  | "probationMsMax";

const COMPARED = "The second counts as slow if most other nodes are five times faster.";

/** The value and documentation of each threshold. */
export const sicknessLimits: Record<SicknessLimit, Limit> = {
  diskStallMs: {
    value: 2_000,
    unit: "ms",
    description:
      "Time for one WAL write, or without any completed read, plus one second per 4 MiB.",
    whenExceeded: "The disk counts as stalled. The node fails `/readyz` and gives up leadership.",
    simulatedRange: [800, 2_000],
  },
  backgroundStallMs: {
    value: (of) => 5 * of("diskStallMs"),
    unit: "ms",
    description: "Time for any other disk call, as for a snapshot, plus one second per 4 MiB.",
    whenExceeded: "The disk counts as stalled.",
  },
  commitStallMs: {
    value: 3_000,
    unit: "ms",
    description: "Time in which a leader commits its oldest entry, plus one second per MiB.",
    whenExceeded: "The shard counts as stalled, and forwarded commands start to time out.",
  },
  stalledReplyMs: {
    value: 10_000,
    unit: "ms",
    description: "Time that a client waits while its node has a stalled disk or shard.",
    whenExceeded: "The connection is closed. Its writes may or may not take effect.",
    simulatedRange: [2_000, 10_000],
  },
  slowWalMs: {
    value: 25,
    unit: "ms",
    description: "Mean latency of a node's WAL writes in one second.",
    whenExceeded: COMPARED,
  },
  slowReadMs: {
    value: 50,
    unit: "ms",
    description: "Mean service time of a node's disk reads in one second.",
    whenExceeded: COMPARED,
  },
  slowFileWriteMs: {
    value: 200,
    unit: "ms",
    description: "Mean service time of a node's other disk writes in one second.",
    whenExceeded: COMPARED,
  },
  slowCpuMs: {
    value: 50,
    unit: "ms",
    description: "Mean delay of a node's timers in a second in which it got little CPU time.",
    whenExceeded: COMPARED,
  },
  slowLinkMs: {
    value: 50,
    unit: "ms",
    description: "Increase of the round-trip time from a node to most other nodes.",
    whenExceeded: COMPARED,
  },
  slowSeconds: {
    value: 5,
    unit: "number",
    description: "Slow seconds of one kind. Each normal second cancels one.",
    whenExceeded: "The node counts as sick, and gives up leadership.",
    simulatedRange: [2, 5],
  },
  probationMs: {
    value: 10_000,
    unit: "ms",
    description: "Time that a sick node must be without symptoms. It doubles after a relapse.",
    whenExceeded: "The node can lead again.",
    simulatedRange: [1_000, 10_000],
  },
  probationMsMax: {
    value: (of) => 64 * of("probationMs"),
    unit: "ms",
    description: "The longest probation, and the time within which a new sickness is a relapse.",
    whenExceeded: "The probation does not grow further.",
  },
};
