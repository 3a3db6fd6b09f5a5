// Shows the cluster's problems above every page, each with its advice.
import { alertsOf } from "../alerts.ts";
import { command } from "../api.ts";
import { capitalized } from "../format.ts";
import { connectionStatus, state } from "../live.ts";
import { linkTo } from "../router.ts";
import { loadPrefixes } from "./cross-shard.tsx";
import { Icon } from "./icon.tsx";
import { useLoaded } from "./states.tsx";
import {
  COSTLY_SPLIT,
  INDEX_FAILURES,
  type Problem,
} from "../../../src/server/report/health/problem.ts";

const PREFIXES_POLL_MS = 30_000;
const FAILURES_POLL_MS = 5_000;
/** A hint describes a setup that may be intended, so it stays off the other pages. */
const PAGES_WITH_HINTS = new Set(["overview", "cluster"]);

/** Unlike the shared state, this report names the keys that the user may read. */
async function loadProblems(): Promise<readonly Problem[]> {
  const text = (await command(0, "INFO", "REPORT")).value as string;
  return (JSON.parse(/^report:(.+)$/m.exec(text)![1]!) as { problems: Problem[] }).problems;
}

/** Renders nothing if there are no alerts, or if the state is outdated. */
export function AlertList({ page }: { page: string }) {
  const now = connectionStatus.value === "live" ? state.value : null;
  const isSplitAhead = now?.problems.some(({ code }) => code === COSTLY_SPLIT) === true;
  // If this fails, the banner still links to the Cluster page, which shows the error.
  const { data: prefixes } = useLoaded(
    () => (isSplitAhead ? loadPrefixes() : Promise.resolve(null)),
    [isSplitAhead],
    isSplitAhead ? PREFIXES_POLL_MS : 0,
  );
  const hasFailures = now?.problems.some(({ code }) => code === INDEX_FAILURES) === true;
  // If this fails, the banner only lacks its example.
  const { data: named } = useLoaded(
    () => (hasFailures ? loadProblems() : Promise.resolve([])),
    [hasFailures],
    hasFailures ? FAILURES_POLL_MS : 0,
  );
  const problems = (now?.problems ?? []).map(
    (shared) =>
      named?.find(({ summary }) => summary.startsWith(`${shared.summary}, such as`)) ?? shared,
  );
  const alerts = (now === null ? [] : alertsOf({ ...now, problems }, prefixes)).filter(
    ({ level }) => level !== "hint" || PAGES_WITH_HINTS.has(page),
  );
  if (alerts.length === 0) return null;
  return (
    <ul class="alerts" aria-label="Problems">
      {alerts.map(({ code, level, title, advice, tolerance }) => (
        <li key={title} class={`health ${level}`}>
          <Icon name="warning" />
          <span>
            <strong>{title}.</strong> {advice}{" "}
            {code === COSTLY_SPLIT && page !== "cluster" && (
              <a href={linkTo("cluster")}>View the key prefixes</a>
            )}
            {tolerance !== null && <span class="tolerance">{capitalized(tolerance)}.</span>}
          </span>
        </li>
      ))}
    </ul>
  );
}
