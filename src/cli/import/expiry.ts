// When a key expires, whatever the release of the server.
import type { Link } from "./link.ts";
import { itemsOf, numberOf } from "../replies.ts";

/** Two clocks and two replies lie between the times of a server without PEXPIRETIME. */
const SPREAD_MS = 1_000;

/** Unix ms; 0: never. Null: there is no key. */
export async function expiryOf(link: Link, key: Buffer): Promise<number | null> {
  const reply = await link.askIfThere("PEXPIRETIME", key);
  if (reply !== null) return timeOf(numberOf(reply), 0);
  const [time, left] = await Promise.all([link.ask("TIME"), link.ask("PTTL", key)]);
  const [seconds, microseconds] = itemsOf(time).map(numberOf);
  return timeOf(numberOf(left), Math.floor(seconds! * 1000 + microseconds! / 1000));
}

/** Whether two keys expire at the same time, as far as servers can tell. */
export function isSameExpiry(left: number | null, right: number | null): boolean {
  if (left === null || right === null || left === 0 || right === 0) return left === right;
  return Math.abs(left - right) <= SPREAD_MS;
}

function timeOf(ms: number, baseMs: number): number | null {
  if (ms === -2) return null;
  return ms === -1 ? 0 : Math.min(Number.MAX_SAFE_INTEGER, baseMs + ms);
}
