// The backups that have told the cluster of themselves.
import type { BackupReport } from "../../../src/server/report/types.ts";
import { clock, span } from "../format.ts";
import { Table } from "./table.tsx";

/** A panel; without any backup it says how to take one. */
export function Backups({ backups }: { backups: readonly BackupReport[] }) {
  return (
    <section class="panel" aria-label="Backups">
      <header>
        <h2>Backups</h2>
        <span class="note">{backups.length === 0 ? "none yet" : backups.length}</span>
      </header>
      {backups.length > 0 && (
        <Table
          columns={["Where", "Reaches up to", "Age", "Taken"]}
          rows={backups.map(({ where, timeMs, ageMs, follows }) => [
            <code key="where">{where}</code>,
            clock(timeMs),
            span(Math.round(ageMs / 1000)),
            follows ? "every second" : "by single runs",
          ])}
          max={3}
        />
      )}
      <p class="hint note">
        {backups.length === 0 ? (
          <>
            <code>kvorum backup DIR -h HOST</code> takes one while all nodes serve.
          </>
        ) : (
          <>
            One that follows tells the cluster once a minute. <code>kvorum backup DIR --list</code>{" "}
            shows which times can be restored.
          </>
        )}
      </p>
    </section>
  );
}
