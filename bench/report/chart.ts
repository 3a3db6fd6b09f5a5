// Draws ratios as SVG charts. The scale is logarithmic, so that half and double look alike.
import { median, medianInterval } from "../stats.ts";

const WIDTH = 760;
const LABELS_END = 250;
const PLOT_X = 280;
const PLOT_WIDTH = 400;
const AXIS_X = 70;
const COLUMNS_WIDTH = 660;
const HEADER_HEIGHT = 48;
const ROW_HEIGHT = 26;
/** These colors remain distinct with color blindness. */
const [FASTER, SLOWER] = ["#0072b2", "#e69f00"];

export interface Bar {
  readonly label: string;
  /** The ratio of each round. */
  readonly ratios: readonly number[];
}

function text(x: number, y: number, content: string, anchor: string, size = 13): string {
  const escaped = content.replaceAll("`", "").replaceAll("&", "&amp;").replaceAll("<", "&lt;");
  const position = `x="${x.toFixed(0)}" y="${y}" text-anchor="${anchor}"`;
  return `<text ${position} font-size="${size}">${escaped}</text>`;
}

function box(from: number, to: number, y: number, height: number, color: string): string {
  const size = `width="${Math.max(1, Math.abs(to - from)).toFixed(0)}" height="${height}"`;
  return `<rect x="${Math.min(from, to).toFixed(0)}" y="${y}" ${size} fill="${color}"/>`;
}

/** Each bar runs from 1 to the median. A thin line shows the confidence interval. */
export function chartOf(title: string, bars: readonly Bar[]): string {
  const powers = bars.flatMap(({ ratios }) => medianInterval(ratios)).map(Math.log2);
  const [first, last] = [Math.floor(Math.min(-1, ...powers)), Math.ceil(Math.max(1, ...powers))];
  const xOf = (ratio: number): number =>
    PLOT_X + (PLOT_WIDTH * (Math.log2(ratio) - first)) / (last - first);
  const bottom = HEADER_HEIGHT + bars.length * ROW_HEIGHT;
  const height = bottom + ROW_HEIGHT;
  const parts = [box(0, WIDTH, 0, height, "#fff"), text(WIDTH / 2, 26, title, "middle", 15)];
  for (let ratio = 2 ** first; ratio <= 2 ** last; ratio *= 2) {
    const x = xOf(ratio);
    parts.push(box(x, x, HEADER_HEIGHT, bottom - HEADER_HEIGHT, ratio === 1 ? "#555" : "#ddd"));
    parts.push(text(x, bottom + 16, `${ratio}×`, "middle", 11));
  }
  for (const [at, { label, ratios }] of bars.entries()) {
    const [y, ratio] = [HEADER_HEIGHT + at * ROW_HEIGHT, median(ratios)];
    const [low, high] = medianInterval(ratios);
    parts.push(
      text(LABELS_END, y + 17, label, "end"),
      box(xOf(1), xOf(ratio), y + 5, 16, ratio < 1 ? SLOWER : FASTER),
      box(xOf(low), xOf(high), y + 12, 2, "#000"),
      text(WIDTH - 20, y + 17, ratio.toFixed(2), "end"),
    );
  }
  return svgOf(height, parts);
}

/** Draws one thin column per ratio, in the given order. Lower is better. */
export function distributionOf(title: string, ratios: readonly number[]): string {
  const powers = ratios.map(Math.log2);
  const [first, last] = [Math.floor(Math.min(-1, ...powers)), Math.ceil(Math.max(1, ...powers))];
  const yOf = (power: number): number => Math.round(HEADER_HEIGHT + (last - power) * ROW_HEIGHT);
  const xOf = (at: number): number => Math.round(AXIS_X + (COLUMNS_WIDTH * at) / ratios.length);
  const height = yOf(first - 1);
  const parts = [box(0, WIDTH, 0, height, "#fff"), text(WIDTH / 2, 26, title, "middle", 15)];
  for (let power = first; power <= last; power++) {
    parts.push(box(AXIS_X, xOf(ratios.length), yOf(power), 1, power === 0 ? "#555" : "#ddd"));
    parts.push(text(AXIS_X - 8, yOf(power) + 4, `${2 ** power}×`, "end", 11));
  }
  for (const [at, power] of powers.entries()) {
    const [top, bottom] = [yOf(Math.max(power, 0)), yOf(Math.min(power, 0))];
    parts.push(box(xOf(at), xOf(at + 1), top, bottom - top, power > 0 ? SLOWER : FASTER));
  }
  return svgOf(height, parts);
}

function svgOf(height: number, parts: readonly string[]): string {
  const size = `width="${WIDTH}" height="${height}" viewBox="0 0 ${WIDTH} ${height}"`;
  const attributes = `${size} font-family="sans-serif"`;
  return `<svg xmlns="http://www.w3.org/2000/svg" ${attributes}>\n${parts.join("\n")}\n</svg>\n`;
}
