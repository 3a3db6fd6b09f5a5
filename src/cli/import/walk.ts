// A walk over all keys of a database, with as many under way as their sizes allow.
import { textOf } from "../../client/resp-client.ts";
import { Crew } from "./crew.ts";
import { bytesOf, type Link } from "./link.ts";
import { patiently, type Trip } from "./trip.ts";
import { itemsOf, numberOf } from "../replies.ts";

/** Keys that are asked for at a time. */
const PAGE_KEYS = 1_000;
/** Bytes that may be under way. */
const ROOM_BYTES = 32 * 1024 * 1024;
/** What a key counts for: its own objects at least, and at most what is read of it at a time. */
const KEY_BYTES_MIN = 16 * 1024;
const KEY_BYTES_MAX = 8 * 1024 * 1024;

/** What is done with a key. @param bytes About what it takes in memory; 0 when nobody knows. */
export type Visit = (key: Buffer, bytes: number) => Promise<void>;

/** Visits every key of `link`'s database that is there all the time; a few may come twice. */
export async function walk(trip: Trip, link: Link, visit: Visit): Promise<void> {
  const crew = new Crew(ROOM_BYTES);
  try {
    let cursor = "0";
    do {
      const page = await patiently(trip, () =>
        link.ask("SCAN", cursor, "COUNT", String(PAGE_KEYS)),
      );
      const [next, found] = itemsOf(page);
      const keys = itemsOf(found).map(bytesOf);
      const sizes = await patiently(trip, () => sizesOf(trip, link, keys));
      for (const [at, key] of keys.entries()) {
        trip.signal.throwIfAborted();
        const bytes = sizes[at]!;
        const weight = Math.min(KEY_BYTES_MAX, Math.max(KEY_BYTES_MIN, bytes));
        await crew.start(weight, () => visit(key, bytes));
      }
      cursor = textOf(next);
    } while (cursor !== "0");
  } finally {
    await crew.finish();
  }
}

/** Of keys in Kvorum only names are looked at: 0. */
function sizesOf(trip: Trip, link: Link, keys: readonly Buffer[]): Promise<number[]> {
  const sizeOf = async (key: Buffer): Promise<number> => {
    if (link === trip.target) return 0;
    const reply = await link.askIfThere("MEMORY", "USAGE", key);
    return reply === null || reply.kind === "nil" ? 0 : numberOf(reply);
  };
  return Promise.all(keys.map(sizeOf));
}
