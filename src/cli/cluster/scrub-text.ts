// The lines of `kvorum status` about the disk engine: values that exceed its cache, and the
// progress of the scrub, a background pass that verifies checksums.
import type { ScrubReport } from "../../server/report/types.ts";
import type { QueriedNode } from "./cluster-status.ts";
import { limits } from "../../base/limits/limits.ts";
import { bytesText } from "../../base/sizes.ts";
import { durationText } from "../../base/durations.ts";

function scrubsOf(nodes: readonly QueriedNode[]): (readonly [number, ScrubReport])[] {
  return nodes.flatMap(({ report }) =>
    report?.scrub === undefined ? [] : [[report.nodeId, report.scrub] as const],
  );
}

/** Returns one line for all nodes that use the disk engine, or no line if there are none. */
export function scrubLines(nodes: readonly QueriedNode[]): string[] {
  const parts = scrubsOf(nodes).map(([id, { doneRatio, lateMs }]) => {
    const late = lateMs < limits.scrubWarningMs ? "" : ` (${durationText(lateMs)} overdue)`;
    return `node ${id} at ${Math.floor(doneRatio * 100)}%${late}`;
  });
  return parts.length === 0 ? [] : [`value log scrub: ${parts.join(", ")}`];
}

/** Returns one line for each node that keeps values in memory that are too large for its cache. */
export function busyValueLines(nodes: readonly QueriedNode[]): string[] {
  return nodes.flatMap(({ report }) => {
    if (report?.busyValues === undefined) return [];
    const { count, countMax, bytes } = report.busyValues;
    const what = count === 1 ? "a value that is" : `${count} values that are`;
    const rest = count < countMax ? "" : ", and reads any further ones from disk for each command";
    return [
      `node ${report.nodeId} uses ${bytesText(bytes)} of extra memory for ${what} too large for ` +
        `its cache${rest}. Raise maxmemory, or split the values`,
    ];
  });
}
