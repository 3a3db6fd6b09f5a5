// LATENCY GRAPH: the samples of an event as columns of letters, the newest at the right.
import type { LatencyEvent, LatencySample } from "./latency-monitor.ts";

const COLUMNS_MAX = 80;
const ROWS = 4;

/**
 * Draws an event, in the form of Redis: a line of figures, the columns, and how long ago each was.
 */
export function latencyGraph(event: LatencyEvent, nowMs: number): string {
  const samples = event.samples.slice(-COLUMNS_MAX);
  const high = Math.max(...samples.map(({ ms }) => ms));
  const low = Math.min(...samples.map(({ ms }) => ms));
  const title = `${event.name} - high ${high} ms, low ${low} ms (all time high ${event.msMax} ms)`;
  const heights = samples.map(({ ms }) => heightOf(ms, low, high));
  const columns = samples.map((sample, place) => column(heights[place]!, agoOf(sample, nowMs)));
  const lineCount = Math.max(...columns.map(({ length }) => length));
  const lines = [title, "-".repeat(COLUMNS_MAX)];
  for (let line = 0; line < lineCount; line++) {
    lines.push(columns.map((letters) => letters[line] ?? " ").join(""));
  }
  return `${lines.join("\n")}\n`;
}

/** 1 for the lowest sample to `2 * ROWS` for the highest: half rows. */
function heightOf(ms: number, low: number, high: number): number {
  const part = high === low ? 1 : (ms - low) / (high - low);
  return 1 + Math.round(part * (2 * ROWS - 1));
}

/** One column from the top: its bar, an empty line, its age. */
function column(height: number, ago: string): string {
  let letters = "";
  for (let row = ROWS; row > 0; row--) {
    if (height >= 2 * row) letters += height === 2 * row ? "#" : "|";
    else letters += height === 2 * row - 1 ? "_" : " ";
  }
  return `${letters} ${ago}`;
}

/** `21s`, `5m`, `2h`, `9d`. */
function agoOf({ time }: LatencySample, nowMs: number): string {
  const seconds = Math.max(0, Math.floor(nowMs / 1000) - time);
  if (seconds < 60) return `${seconds}s`;
  if (seconds < 3600) return `${Math.floor(seconds / 60)}m`;
  if (seconds < 86_400) return `${Math.floor(seconds / 3600)}h`;
  return `${Math.floor(seconds / 86_400)}d`;
}
