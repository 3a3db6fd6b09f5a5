// Formats numbers, sizes and times for display.

const SIZES = ["B", "KiB", "MiB", "GiB", "TiB"];

/** Formats a size such as `1.2 MiB`, in the same binary units as the CLI. */
export function formatSize(bytes: number): string {
  let value = bytes;
  let unit = 0;
  while (value >= 1024 && unit < SIZES.length - 1) {
    value /= 1024;
    unit++;
  }
  return `${formatShort(value)} ${SIZES[unit]}`;
}

/** Formats a count as `12,345`, or as `1.2M` from one million. */
export function formatCount(value: number): string {
  if (value < 1e6) return Math.round(value).toLocaleString("en");
  return value < 1e9 ? `${formatShort(value / 1e6)}M` : `${formatShort(value / 1e9)}G`;
}

/** Formats a rate such as `1,200/s` or `0.3/s`. Only a rate of zero appears as `0/s`. */
export function formatRate(value: number): string {
  if (value > 0 && value < 0.1) return "<0.1/s";
  return `${value < 10 ? formatShort(value) : formatCount(value)}/s`;
}

/** Formats a count with a noun, such as `1 node` or `3 nodes`. */
export function pluralize(value: number, name: string): string {
  return `${formatCount(value)} ${name}${value === 1 ? "" : "s"}`;
}

/** Formats a ratio as a percentage, such as `42%` for 0.42. */
export function formatPercent(ratio: number): string {
  return `${Math.round(ratio * 100)}%`;
}

/** Capitalizes the first letter, for messages from the server. */
export function capitalized(text: string): string {
  return text.charAt(0).toUpperCase() + text.slice(1);
}

/** Formats microseconds, such as `850 µs`, `12 ms` or `1.4 s`. */
export function formatMicros(usec: number): string {
  if (usec < 1000) return `${formatShort(usec)} µs`;
  return usec < 1e6 ? `${formatShort(usec / 1000)} ms` : `${formatShort(usec / 1e6)} s`;
}

/** Formats a duration in its two most significant units, such as `2 d 4 h`. */
export function formatDuration(seconds: number): string {
  const units: readonly [number, string][] = [
    [86_400, "d"],
    [3600, "h"],
    [60, "min"],
    [1, "s"],
  ];
  const first = units.findIndex(([length]) => seconds >= length);
  if (first < 0) return `${Math.max(0, Math.round(seconds * 10) / 10)} s`;
  let left = Math.floor(seconds);
  return units
    .slice(first, first + 2)
    .map(([length, name]) => {
      const whole = Math.floor(left / length);
      left -= whole * length;
      return whole > 0 ? `${whole} ${name}` : "";
    })
    .filter((part) => part !== "")
    .join(" ");
}

/** Formats replication lag, such as `5.3 MiB, 12 s`. A time below one second is omitted. */
export function lagText({
  lagBytes,
  lagMs,
}: {
  readonly lagBytes: number | null;
  readonly lagMs: number | null;
}): string {
  if (lagBytes === null || lagMs === null) return "–";
  const parts = lagBytes > 0 ? [formatSize(lagBytes)] : [];
  if (lagMs >= 1000) parts.push(formatDuration(Math.round(lagMs / 1000)));
  return parts.length > 0 ? parts.join(", ") : "0";
}

/** Formats the time of day, with the date unless it is today. */
export function formatTime(atMs: number): string {
  const at = new Date(atMs);
  const isToday = at.toDateString() === new Date().toDateString();
  const day = isToday
    ? ""
    : `${at.toLocaleDateString(undefined, { month: "short", day: "numeric" })} `;
  return day + at.toLocaleTimeString(undefined, { hour12: false });
}

function formatShort(value: number): string {
  return value >= 100 || Number.isInteger(value) ? String(Math.round(value)) : value.toFixed(1);
}
