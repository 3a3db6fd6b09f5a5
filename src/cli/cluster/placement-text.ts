// The lines of `kvorum status` about data placement: replication factor, migrations and capacity.
// The report's field names are fixed: `copies` is the replication factor (0 means all hosts), and
// `comingSlots` still have to migrate.
import { bytesText } from "../../base/sizes.ts";
import type { CapacityReport, DistributionReport } from "../../server/report/types.ts";
import { durationText } from "../../base/durations.ts";

const DAY_MS = 24 * 60 * 60_000;
/** A forecast beyond this is not worth showing. */
const FORECAST_MS_MAX = 365 * DAY_MS;
/**
 * With up to this many hosts, a replication factor of 3 also stores all data on every host, so it
 * is not suggested.
 */
const FEW_HOSTS = 3;

/**
 * Returns the lines about data placement, or none if there is nothing to report.
 *
 * @param hosts The number of hosts that may store replicas.
 */
export function placementLines(distribution: DistributionReport, hosts: number): string[] {
  return [
    ...replicationLines(distribution, hosts),
    ...migrationLines(distribution),
    ...capacityLines(distribution, hosts),
  ];
}

function replicationLines(
  { copies, voterSets, balance, unshardedReason }: DistributionReport,
  hosts: number,
): string[] {
  if (copies === 0 && hosts > FEW_HOSTS) {
    return [
      `each of the ${hosts} hosts stores all data. To distribute it, ` +
        "run kvorum cluster replication-factor 3",
    ];
  }
  if (copies === 0 || hosts <= copies) return [];
  const what = `replication factor ${copies} on ${hosts} hosts`;
  if (voterSets.length > 0) return [what];
  if (balance === "on" && unshardedReason !== undefined) return [what, unshardedReason];
  const how =
    balance === "on" ? "See kvorum shard plan" : `Run kvorum cluster replication-factor ${copies}`;
  return [`${what}, but the data is not rebalanced yet. ${how}`];
}

function migrationLines({
  comingSlots,
  largeSlots,
  comingCopies,
  splittingShards,
  leftMs,
}: DistributionReport): string[] {
  const slots = comingSlots - largeSlots.length;
  const left = leftMs === null ? "" : `, about ${durationText(leftMs)} left`;
  return [
    ...(splittingShards.length > 0 ? [`splitting shard ${splittingShards.join(", ")}`] : []),
    ...(slots > 0 ? [`${slots} ${slots === 1 ? "slot" : "slots"} to migrate${left}`] : []),
    ...(comingCopies > 0 ? [`replicas being created: ${comingCopies}`] : []),
  ];
}

/** Describes the node that will reach its capacity first. */
function capacityLines(
  { capacities, copies, unshardedReason }: DistributionReport,
  hosts: number,
): string[] {
  const usageRatioOf = ({ heldBytes, bytes }: CapacityReport): number => heldBytes / bytes;
  const lastsMs = ({ leftMs }: CapacityReport): number =>
    Math.min(leftMs ?? Infinity, FORECAST_MS_MAX);
  const [first] = capacities
    .filter((each) => each.isFilling || lastsMs(each) < FORECAST_MS_MAX)
    .toSorted(
      (left, right) => lastsMs(left) - lastsMs(right) || usageRatioOf(right) - usageRatioOf(left),
    );
  if (first === undefined) return [];
  const { nodeId, heldBytes, bytes, isFilling } = first;
  const holds = `node ${nodeId} uses ${bytesText(heldBytes)} of ${bytesText(bytes)}`;
  const isTimed = heldBytes < bytes && lastsMs(first) < FORECAST_MS_MAX;
  const lasts = isTimed
    ? ` and will reach its capacity in ${longDurationText(lastsMs(first))} at the current rate`
    : "";
  // While the data stays in one shard, a new host would store all of it.
  const helps = isFilling && copies > 0 && hosts >= copies && unshardedReason === undefined;
  return [`${holds}${lasts}${helps ? ". Add a host to increase capacity" : ""}`];
}

function longDurationText(ms: number): string {
  return ms < 2 * DAY_MS ? durationText(ms) : `${Math.round(ms / DAY_MS)} days`;
}
