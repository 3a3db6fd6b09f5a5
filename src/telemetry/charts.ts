// The data of the dashboard's charts. This file has no imports, so browser code can use it.

/** The time ranges, in seconds. */
export const CHART_RANGES = { "15m": 900, "1h": 3600, "6h": 21_600, "24h": 86_400 } as const;
export type ChartRange = keyof typeof CHART_RANGES;

/**
 * The error codes that are counted, by their cause. `UNANSWERED` stands for commands whose
 * connection closed during a long wait, and `CORRUPT` for the `ERR` of a corrupt value. Other codes
 * count as `OTHER`, because a script can return any text, including data.
 */
export const ERROR_CODES = {
  cluster: [
    "CLUSTERDOWN",
    "UNCERTAIN",
    "TRYAGAIN",
    "UNANSWERED",
    "CORRUPT",
    "OOM",
    "MISCONF",
    "BUSY",
    "LOADING",
  ],
  client: [
    "ERR",
    "WRONGTYPE",
    "NOAUTH",
    "WRONGPASS",
    "NOPERM",
    "NOSCRIPT",
    "EXECABORT",
    "READONLY",
    "OTHER",
  ],
  redirect: ["MOVED", "ASK"],
} as const;
export type ErrorKind = keyof typeof ERROR_CODES;

/**
 * Rates are per second, and percentiles are in microseconds. A point has the highest value of its
 * period, except that `succeededMin` has the lowest.
 */
export const CHART_METRICS = [
  "succeeded",
  "succeededMin",
  "clusterErrors",
  "clientErrors",
  "waiting",
  "waitedMs",
  "replyP50",
  "replyP90",
  "replyP99",
  "writeP50",
  "writeP90",
  "writeP99",
  "runP50",
  "runP90",
  "runP99",
  "inputBytes",
  "outputBytes",
  "busyPermille",
  "residentBytes",
  "dataBytes",
  "missingNodes",
] as const;
export type ChartMetric = (typeof CHART_METRICS)[number];

/** The metrics of one second. Null means that nothing was measured. */
export type ChartSample = Readonly<Record<ChartMetric, number | null>>;

/** How often an error occurred in a period, and the time of the last point that has it. */
export interface ErrorTotal {
  readonly code: string;
  readonly kind: ErrorKind;
  readonly count: number;
  readonly lastAtMs: number;
}

/** The period of `recentErrors`. Timeouts come in bursts, which a single second would miss. */
export const RECENT_SECONDS = 10;

/** The response of `/v1/charts`. */
export interface ChartsReport {
  readonly stepMs: number;
  /** The Unix time at which each point starts. */
  readonly atMs: readonly number[];
  readonly series: Readonly<Record<ChartMetric, readonly (number | null)[]>>;
  readonly errors: readonly ErrorTotal[];
  readonly recentErrors: readonly ErrorTotal[];
  readonly latest: ChartSample;
  /** The nodes whose clients are not included in `latest`. */
  readonly missing: readonly number[];
}
