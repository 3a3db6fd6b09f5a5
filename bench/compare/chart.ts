// Draws the throughput of each contender, relative to the first one, as an SVG bar chart.
import { median, medianInterval } from "../stats.ts";
import { type Samples, THROUGHPUT } from "./measure.ts";
import { contendersOf, ratiosToFirst } from "./report.ts";

const WIDTH = 860;
const BARS_X = 350;
const BARS_WIDTH = 460;
const HEADER_HEIGHT = 62;
const BAR_HEIGHT = 12;
const GROUP_GAP = 12;
/** The colors from the last contender backward. They remain distinct with color blindness. */
const COLORS = ["#0072b2", "#56b4e9", "#009e73", "#999999", "#e69f00", "#cc79a7"];

function text(x: number, y: number, content: string, attributes = ""): string {
  const escaped = content.replaceAll("&", "&amp;").replaceAll("<", "&lt;");
  return `<text x="${x.toFixed(0)}" y="${y}" ${attributes}>${escaped}</text>`;
}

function box(x: number, y: number, width: number, height: number, color: string): string {
  const size = `width="${width.toFixed(0)}" height="${height}"`;
  return `<rect x="${x.toFixed(0)}" y="${y}" ${size} fill="${color}"/>`;
}

/** Returns the chart. A thin line on each bar shows the 95% confidence interval. */
export function chartOf(results: ReadonlyMap<string, Samples>): string {
  const [first, ...others] = contendersOf(results);
  const colorOf = (name: string): string => COLORS.at(others.length - 1 - others.indexOf(name))!;
  const groups = [...results]
    .filter(([, samples]) => samples.has(first!))
    .map(([title, samples]) => ({
      title,
      bars: others
        .filter((name) => samples.has(name))
        .map((name) => ({ name, ratios: ratiosToFirst(samples, name, THROUGHPUT) })),
    }));
  const highs = groups.flatMap(({ bars }) => bars.map(({ ratios }) => medianInterval(ratios)[1]));
  const scale = BARS_WIDTH / Math.max(1, ...highs);
  const parts = [
    text(16, 22, `Throughput relative to ${first} (higher is faster)`, 'font-size="15"'),
  ];
  for (const [at, name] of others.entries()) {
    parts.push(box(16 + at * 160, 33, 12, 12, colorOf(name)), text(33 + at * 160, 43, name));
  }
  let y = HEADER_HEIGHT;
  for (const { title, bars } of groups) {
    parts.push(
      text(BARS_X - 10, y + (bars.length * BAR_HEIGHT) / 2 + 4, title, 'text-anchor="end"'),
    );
    for (const { name, ratios } of bars) {
      const [low, high] = medianInterval(ratios);
      parts.push(
        box(BARS_X, y, median(ratios) * scale, BAR_HEIGHT - 1, colorOf(name)),
        box(BARS_X + low * scale, y + 5, (high - low) * scale, 1, "#000"),
        text(BARS_X + high * scale + 5, y + 9, median(ratios).toFixed(2), 'font-size="10"'),
      );
      y += BAR_HEIGHT;
    }
    y += GROUP_GAP;
  }
  const reference = box(BARS_X + scale, HEADER_HEIGHT - 6, 1, y - HEADER_HEIGHT, "#bbb");
  const size = `width="${WIDTH}" height="${y}" font-family="sans-serif" font-size="12"`;
  const svg = `<svg xmlns="http://www.w3.org/2000/svg" ${size}>`;
  return `${[svg, box(0, 0, WIDTH, y, "#fff"), reference, ...parts, "</svg>"].join("\n")}\n`;
}
