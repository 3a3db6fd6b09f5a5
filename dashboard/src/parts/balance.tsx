// What clients ask for by slot, what the cluster would change by itself, and what it has changed.
import { ask } from "../api.ts";
import { count } from "../format.ts";
import { Show, useLoaded } from "./states.tsx";
import type { BalanceReport } from "../../../src/server/report/types.ts";

const LOOK_MS = 2000;
const CHANGES_SHOWN = 5;

/** A line for the demand, and one for the advice; below it the last changes. */
export function Balance() {
  const loaded = useLoaded(() => ask<BalanceReport>("GET", "/v1/cluster/shards/plan"), [], LOOK_MS);
  return (
    <Show loaded={loaded}>
      {({ heat, changes, ...advice }) => (
        <div class="balance">
          <HeatBar heat={heat} />
          <p class="hint">{adviceText(advice)}</p>
          {changes.slice(0, CHANGES_SHOWN).map(({ atMs, change, reason }) => (
            <p class="hint" key={atMs}>
              {new Date(atMs).toLocaleString()}: {change}, because {reason}
            </p>
          ))}
        </div>
      )}
    </Show>
  );
}

function adviceText({
  balance,
  change,
  reason,
  effect,
}: Omit<BalanceReport, "heat" | "changes">): string {
  if (change === "none") return `Nothing to change: ${reason}.`;
  const what = `${change}, because ${reason}: ${effect}`;
  return balance === "on" ? `About to ${what}.` : `It would be better to ${what}.`;
}

/** All slots from left to right: the more commands ask for them, the darker. */
function HeatBar({ heat }: { heat: readonly number[] }) {
  const total = heat.reduce((sum, each) => sum + each, 0);
  // Even demand is half as dark as it can get.
  const most = Math.max(1, (2 * total) / heat.length, ...heat);
  return (
    <svg
      class="slot-bar heat-bar"
      viewBox={`0 0 ${heat.length} 10`}
      preserveAspectRatio="none"
      role="img"
    >
      <title>{`${count(total)} commands a second, by slot`}</title>
      {heat.map((each, place) => (
        <rect
          key={place}
          class="heat"
          x={place}
          width="1"
          height="10"
          fill-opacity={each === 0 ? 0 : 0.15 + (0.85 * each) / most}
        >
          <title>{`${count(each)} commands a second`}</title>
        </rect>
      ))}
    </svg>
  );
}
