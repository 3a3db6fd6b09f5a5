// A table of the backups that have reported their status to the cluster.
import type { BackupReport } from "../../../src/server/report/types.ts";
import { formatTime, formatDuration } from "../format.ts";
import { Table } from "./table.tsx";

/** The age is the first column, because a location can be wider than a phone screen. */
export function BackupTable({ backups, max }: { backups: readonly BackupReport[]; max: number }) {
  return (
    <Table
      hasCards
      columns={["Age", "Latest recovery point", "Type", "Location"]}
      rows={backups.map(({ where, timeMs, ageMs, follows, isOld }) => [
        formatDuration(Math.round(ageMs / 1000)),
        formatTime(timeMs),
        follows && isOld ? (
          <b key="type" class="bad">
            Stopped
          </b>
        ) : follows ? (
          "Continuous"
        ) : (
          "One-time"
        ),
        <code key="where">{where}</code>,
      ])}
      max={max}
    />
  );
}
