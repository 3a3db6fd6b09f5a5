// Formats durations and replication lag for display.
import { bytesText } from "./sizes.ts";

/** Formats a duration, such as `80 s`, `12 min` or `3.5 h`. */
export function durationText(ms: number): string {
  const seconds = Math.round(ms / 1000);
  if (seconds < 120) return `${seconds} s`;
  if (seconds < 7200) return `${Math.round(seconds / 60)} min`;
  return `${(seconds / 3600).toFixed(1)} h`;
}

/** Formats a node's replication lag, such as `5.3 MiB, 12 s`, or `0` if it is caught up. */
export function lagText(bytes: number, ms: number): string {
  const parts = bytes > 0 ? [bytesText(bytes)] : [];
  if (ms >= 1000) parts.push(`${Math.round(ms / 1000)} s`);
  return parts.length > 0 ? parts.join(", ") : "0";
}
