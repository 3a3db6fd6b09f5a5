// The points of one time range of the charts, in a ring of fixed size.
import {
  CHART_METRICS,
  type ChartSample,
  type ChartsReport,
  ERROR_CODES,
  type ErrorKind,
  type ErrorTotal,
} from "./charts.ts";

/** The points in each time range. All ranges together take 1.2 MiB per node. */
const CHART_POINTS_MAX = 900;

const ERRORS = Object.entries(ERROR_CODES).flatMap(([kind, codes]) =>
  codes.map((code) => ({ code, kind: kind as ErrorKind })),
);
/** A row has the metrics, and then the count of each error. */
const ROW_LENGTH = CHART_METRICS.length + ERRORS.length;

/** A point keeps the extremes of its samples, because a mean would hide a spike. */
export class ChartHistory {
  readonly #stepMs: number;
  /** The point in each row, as its Unix time in steps. A time without a row is a gap. */
  readonly #points = new Float64Array(CHART_POINTS_MAX).fill(Number.NaN);
  readonly #rows = new Float32Array(CHART_POINTS_MAX * ROW_LENGTH);
  #first = Infinity;
  #last = 0;

  constructor(seconds: number) {
    this.#stepMs = (seconds * 1000) / this.#points.length;
  }

  add(atMs: number, sample: ChartSample, errors: ReadonlyMap<string, number>): void {
    const point = Math.floor(atMs / this.#stepMs);
    const isNew = this.#rowOf(point) === null;
    this.#points[point % this.#points.length] = this.#last = point;
    this.#first = Math.min(this.#first, point);
    const row = this.#rowOf(point)!;
    if (isNew) row.fill(Number.NaN).fill(0, CHART_METRICS.length);
    for (const [at, name] of CHART_METRICS.entries()) {
      const [value, known] = [sample[name], row[at]!];
      const extreme = name === "succeededMin" ? Math.min : Math.max;
      if (value !== null) row[at] = Number.isNaN(known) ? value : extreme(known, value);
    }
    for (const [at, { code }] of ERRORS.entries())
      row[CHART_METRICS.length + at]! += errors.get(code) ?? 0;
  }

  /** Returns the points up to the latest sample. */
  read(): Pick<ChartsReport, "stepMs" | "atMs" | "series"> {
    const points = this.#latest(this.#points.length);
    const columns = CHART_METRICS.map((name, at) => [
      name,
      points.map(({ row }) => (row === null || Number.isNaN(row[at]) ? null : row[at])),
    ]);
    const series = Object.fromEntries(columns) as ChartsReport["series"];
    return { stepMs: this.#stepMs, atMs: points.map(({ atMs }) => atMs), series };
  }

  /** Returns the errors in the latest `length` points, with the most frequent one first. */
  errors(length: number = this.#points.length): ErrorTotal[] {
    const points = this.#latest(length);
    const totals = ERRORS.map(({ code, kind }, at) => {
      const total = { code, kind, count: 0, lastAtMs: 0 };
      for (const { atMs, row } of points) {
        const count = row?.[CHART_METRICS.length + at] ?? 0;
        total.count += count;
        if (count > 0) total.lastAtMs = atMs;
      }
      return total;
    });
    return totals
      .filter(({ count }) => count > 0)
      .toSorted((left, right) => right.count - left.count);
  }

  #latest(length: number): { atMs: number; row: Float32Array | null }[] {
    const first = Math.max(this.#first, this.#last + 1 - length);
    return Array.from({ length: this.#last + 1 - first }, (_, at) => ({
      atMs: (first + at) * this.#stepMs,
      row: this.#rowOf(first + at),
    }));
  }

  #rowOf(point: number): Float32Array | null {
    const place = point % this.#points.length;
    if (this.#points[place] !== point) return null;
    return this.#rows.subarray(place * ROW_LENGTH, (place + 1) * ROW_LENGTH);
  }
}
