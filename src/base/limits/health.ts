// The thresholds of the health rules. See docs/reference/problems.md.
import type { Limit } from "./limit.ts";

/** The names of the limits in {@link healthLimits}. */
export type HealthLimit =
  | "silentNodeMs"
  | "restartMsMax"
  | "failingMsMin"
  | "nearlyFullPercent"
  | "cacheWarningPercent"
  | "diskWarningMs"
  | "repairWarningMs"
  | "scrubWarningMs"
  | "certificateWarningMs"
  | "clockWarningMs"
  | "standbyLagWarningMs"
  | "backupAgeMsMax"
  | "continuousBackupAgeMsMax";

const HOUR_MS = 3_600_000;

/** The value and documentation of each threshold. */
export const healthLimits: Record<HealthLimit, Limit> = {
  silentNodeMs: {
    value: 5_000,
    unit: "ms",
    description: "Time without a heartbeat from a connected node.",
    whenExceeded: "The problem `node-down` is reported.",
  },
  restartMsMax: {
    value: 5 * 60_000,
    unit: "ms",
    description: "Time for which a node that is down is assumed to be restarting.",
    whenExceeded: "Only the nodes that share a quorum with it still delay their own restart.",
    isInternal: true,
  },
  failingMsMin: {
    value: 3_000,
    unit: "ms",
    description: "Duration of a series of commands that time out on one node, or of one wait.",
    whenExceeded: "The problem `commands-failing` or `commands-waiting` is reported.",
  },
  nearlyFullPercent: {
    value: 90,
    unit: "number",
    description: "Used percentage of `maxmemory`, of the host's memory, or of the event loop.",
    whenExceeded: "The problem `memory-low`, `host-memory-low` or `node-saturated` is reported.",
  },
  cacheWarningPercent: {
    value: 110,
    unit: "number",
    description: "Data in memory, as a percentage of the disk engine's cache size.",
    whenExceeded: "The problem `cache-exceeded` is reported.",
  },
  diskWarningMs: {
    value: 6 * HOUR_MS,
    unit: "ms",
    description: "Time for which free disk space should last at the current rate.",
    whenExceeded: "The problem `disk-low` is reported.",
  },
  repairWarningMs: {
    value: HOUR_MS,
    unit: "ms",
    description: "Time since a node repaired corrupt data.",
    whenExceeded: "The problem `data-repaired` clears.",
  },
  scrubWarningMs: {
    value: 24 * HOUR_MS,
    unit: "ms",
    description: "Delay of the scrub.",
    whenExceeded: "The problem `scrub-late` is reported.",
  },
  certificateWarningMs: {
    value: 14 * 24 * HOUR_MS,
    unit: "ms",
    description: "Time for which a TLS certificate should remain valid.",
    whenExceeded: "The problem `certificate-expiring` is reported.",
  },
  clockWarningMs: {
    value: 500,
    unit: "ms",
    description: "Difference between a node's clock and the median.",
    whenExceeded: "The problem `clock-off` is reported.",
  },
  standbyLagWarningMs: {
    value: 60_000,
    unit: "ms",
    description: "Lag of a standby cluster.",
    whenExceeded: "The problem `standby-behind` is reported.",
  },
  backupAgeMsMax: {
    value: 26 * HOUR_MS,
    unit: "ms",
    description: "Age of the newest backup.",
    whenExceeded: "The problem `backup-stale` is reported.",
  },
  continuousBackupAgeMsMax: {
    value: 3 * 60_000,
    unit: "ms",
    description: "Age of the newest backup if it is continuous, and so reports once a minute.",
    whenExceeded: "The problem `backup-stale` is reported.",
  },
};
