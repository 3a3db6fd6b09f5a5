// A chart of latency percentiles.
import type { ChartsReport } from "../../../src/telemetry/charts.ts";
import { formatMicros } from "../format.ts";
import { Chart } from "./chart.tsx";

const TITLES = { reply: "Client latency", write: "Write latency", run: "Execution time" };

export function LatencyChart({ data, of }: { data: ChartsReport; of: keyof typeof TITLES }) {
  const lines = { p50: `${of}P50`, p90: `${of}P90`, p99: `${of}P99` } as const;
  return <Chart title={TITLES[of]} data={data} lines={lines} format={formatMicros} isLogarithmic />;
}
