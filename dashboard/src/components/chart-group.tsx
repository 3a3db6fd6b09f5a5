// Loads the history that the node has recorded, and shows charts of it with a choice of time range.
import { signal } from "@preact/signals";
import type { ComponentChildren } from "preact";
import type { ChartRange, ChartsReport } from "../../../src/telemetry/charts.ts";
import { requestJson } from "../api.ts";
import { formatDuration } from "../format.ts";
import { type Loaded, LoadedView, useLoaded } from "./states.tsx";

const PERIOD_MS = 2000;
const RANGE_TEXTS: Readonly<Record<ChartRange, string>> = {
  "15m": "Last 15 minutes",
  "1h": "Last hour",
  "6h": "Last 6 hours",
  "24h": "Last 24 hours",
};

/** All pages share the selected range. */
const range = signal<ChartRange>("15m");

type LoadedCharts = Loaded<{ readonly charts: ChartsReport | null }>;

/** Polls the charts of the node with this address, or of the cluster if it is empty. */
export function useCharts(node = ""): LoadedCharts {
  const query = new URLSearchParams({ range: range.value, ...(node !== "" && { node }) });
  const path = `/v1/charts?${query.toString()}`;
  return useLoaded(() => requestJson("GET", path), [path], PERIOD_MS);
}

export function ChartGroup({
  loaded,
  children,
}: {
  loaded: LoadedCharts;
  children: (data: ChartsReport) => ComponentChildren;
}) {
  const stepMs = loaded.data?.charts?.stepMs ?? 0;
  return (
    <>
      <div class="whose">
        <select
          aria-label="Time range"
          value={range.value}
          onChange={({ currentTarget }) => {
            range.value = currentTarget.value as ChartRange;
          }}
        >
          {Object.entries(RANGE_TEXTS).map(([value, text]) => (
            <option key={value} value={value}>
              {text}
            </option>
          ))}
        </select>
        <span class="note">
          {stepMs > 1000 && `Each point is the peak of ${formatDuration(stepMs / 1000)}. `}
          Gaps have no measurements. Shaded periods lack some nodes.
        </span>
      </div>
      <LoadedView loaded={loaded}>
        {({ charts }) =>
          charts === null ? (
            <p class="lacking">
              This node is unreachable, or runs a release without chart history.
            </p>
          ) : (
            <section key={stepMs} class="charts" aria-label="Charts">
              {children(charts)}
            </section>
          )
        }
      </LoadedView>
    </>
  );
}
