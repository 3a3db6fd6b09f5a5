// A time series chart that shows the value under the pointer in its heading.
import { useSignal } from "@preact/signals";
import { useEffect, useRef } from "preact/hooks";
import uPlot from "uplot";
import "uplot/dist/uPlot.min.css";
import { formatTime } from "../format.ts";
import type { ChartMetric, ChartsReport } from "../../../src/telemetry/charts.ts";
import { theme } from "../theme.ts";

const HEIGHT = 132;
/** The minimum width of the time axis, so that a chart with few points does not jump. */
const SPAN_POINTS_MIN = 60;
const POWERS = Array.from({ length: 50 }, (_, power) => 2 ** power);
const DECADES = Array.from({ length: 10 }, (_, power) => 10 ** power);
const COLORS = ["--line-1", "--line-2", "--line-3"];

/** Draws series that have the same unit. */
export function Chart(props: {
  title: string;
  data: ChartsReport;
  /** The metric of each line, by its label. */
  lines: Readonly<Record<string, ChartMetric>>;
  format: (value: number) => string;
  /** The minimum upper end of the y axis. */
  least?: number;
  /** Whether the ticks of the y axis are spaced by powers of two. */
  isBytes?: boolean;
  /** Keeps normal values readable next to a spike that is a thousand times as high. */
  isLogarithmic?: boolean;
}) {
  const { title, data, format } = props;
  const lines = Object.entries(props.lines);
  const container = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot>(null);
  const hoveredIndex = useSignal<number | null>(null);
  useEffect(() => {
    const element = container.current!;
    const onPoint = (index: number | null): void => {
      hoveredIndex.value = index;
    };
    const chart = new uPlot(optionsOf(props, element, onPoint), dataOf(props), element);
    plot.current = chart;
    const observer = new ResizeObserver(() => {
      chart.setSize({ width: element.clientWidth, height: HEIGHT });
    });
    observer.observe(element);
    return () => {
      observer.disconnect();
      chart.destroy();
    };
  }, [theme.value]);
  useEffect(() => plot.current?.setData(dataOf(props)), [data]);
  const at = hoveredIndex.value;
  return (
    <figure class="chart">
      <figcaption>
        <span class="chart-title">{title}</span>
        {lines.map(([label, metric], index) => {
          const value = at === null ? data.latest[metric] : data.series[metric][at];
          return (
            <span key={label} class="chart-value">
              {lines.length > 1 && <i class={`key key-${index + 1}`} />}
              {lines.length > 1 && `${label} `}
              <b>{typeof value === "number" ? format(value) : "–"}</b>
            </span>
          );
        })}
        {at !== null && <time>{formatTime(data.atMs[at] ?? 0)}</time>}
      </figcaption>
      <div ref={container} />
    </figure>
  );
}

/** The last series is not drawn as a line. It marks the points that lack some nodes. */
function dataOf({ data: { atMs, series }, lines }: Parameters<typeof Chart>[0]): uPlot.AlignedData {
  const metrics = [...Object.values(lines), "missingNodes" as const];
  return [atMs.map((ms) => ms / 1000), ...metrics.map((metric) => series[metric].slice())];
}

function shadePartial(plot: uPlot, stepSeconds: number, color: string): void {
  const { ctx, bbox, data } = plot;
  const xOf = (seconds: number): number =>
    Math.round(Math.max(bbox.left, plot.valToPos(seconds, "x", true)));
  ctx.save();
  ctx.fillStyle = color;
  for (const [at, seconds] of data[0].entries()) {
    if (!data.at(-1)![at]) continue;
    const left = xOf(seconds - stepSeconds / 2);
    ctx.fillRect(left, bbox.top, Math.max(1, xOf(seconds + stepSeconds / 2) - left), bbox.height);
  }
  ctx.restore();
}

/** Returns the points between two gaps, which a line would not show. */
function isolatedPoints({ data }: uPlot, series: number): number[] {
  const has = (at: number): boolean => typeof data[series]![at] === "number";
  return [...data[0].keys()].filter((at) => has(at) && !has(at - 1) && !has(at + 1));
}

function optionsOf(
  { data, lines, format, least = 0, isBytes, isLogarithmic }: Parameters<typeof Chart>[0],
  element: HTMLElement,
  onPoint: (index: number | null) => void,
): uPlot.Options {
  const styles = getComputedStyle(document.documentElement);
  const color = (name: string): string => styles.getPropertyValue(name).trim();
  const step = data.stepMs / 1000;
  const axis = {
    stroke: color("--muted"),
    grid: { stroke: color("--line"), width: 1 },
    ticks: { show: false },
    font: "11px system-ui",
  };
  return {
    width: element.clientWidth,
    height: HEIGHT,
    padding: [8, 4, 0, 0],
    legend: { show: false },
    cursor: { sync: { key: "time" }, y: false, drag: { x: false, y: false }, points: { size: 6 } },
    hooks: {
      setCursor: [({ cursor }) => onPoint(cursor.idx ?? null)],
      drawClear: [(plot) => shadePartial(plot, step, color("--warning-soft"))],
    },
    scales: {
      x: {
        range: ({ data: [at] }) => [
          Math.min(at[0]!, at.at(-1)! - SPAN_POINTS_MIN * step),
          at.at(-1)!,
        ],
      },
      // oxlint-disable-next-line typescript/no-unsafe-enum-assignment -- `Distr` is only a type.
      y: isLogarithmic
        ? {
            distr: 3,
            range: (_plot, from, to) => uPlot.rangeLog(from ?? 100, (to ?? 900) * 1.1, 10, true),
          }
        : { range: (_plot, _from, to) => [0, Math.max((to ?? 0) * 1.1, least, 1e-9)] },
    },
    axes: [
      {
        ...axis,
        grid: { show: false },
        size: 24,
        space: 80,
        values: (_plot, at) => at.map(timeOf),
      },
      {
        ...axis,
        size: 70,
        space: 36,
        values: (_plot, values) => values.map(format),
        incrs: isBytes ? POWERS : DECADES.flatMap((decade) => [decade, 2 * decade, 5 * decade]),
        ...(isLogarithmic ? { splits: decadesOf, filter: (_plot, splits) => splits } : {}),
      },
    ],
    series: [
      {},
      ...Object.keys(lines).map((_label, index, { length }) => ({
        stroke: color(COLORS[index]!),
        width: 1.6,
        points: { show: false, filter: isolatedPoints, size: 4, fill: color(COLORS[index]!) },
        fill: length === 1 ? color("--line-fill") : "transparent",
      })),
      { show: false },
    ],
  };
}

function decadesOf(_plot: uPlot, _axis: number, from: number, to: number): number[] {
  return DECADES.filter((value) => value >= from && value <= to);
}

function timeOf(seconds: number): string {
  return new Date(seconds * 1000).toLocaleTimeString(undefined, { hour12: false });
}
