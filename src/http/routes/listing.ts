// The endpoint that lists keys in pages, using SCAN.
import * as z from "zod";
import { escapeGlob } from "../../base/escape-glob.ts";
import type { ReplyValue } from "../../resp/reply-reader.ts";
import { causeOf } from "../../server/local-client.ts";
import { bytesSchema, itemsOf, textOf, jsonBytes } from "../json-values.ts";
import { Problem } from "../problem.ts";
import { type HttpRoute, route } from "../route.ts";
import { consistencyOf, consistencySchema } from "./consistency.ts";
import { databaseSchema } from "./key-request.ts";

/**
 * The maximum number of SCAN calls per page. A pattern with few matches can therefore return an
 * empty page with a cursor.
 */
const STEPS_MAX = 64;
const STEP_KEYS_MIN = 100;

const listedKeySchema = z.object({
  key: bytesSchema,
  type: z.string(),
  ttl: z
    .number()
    .nullable()
    .describe("The remaining TTL in seconds, or null if the key does not expire"),
});

/** GET /v1/keys, which lists keys with their types and TTLs. */
export const listKeys: HttpRoute = route({
  method: "GET",
  path: "/v1/keys",
  group: "Keys",
  summary: "List keys by prefix, pattern and type",
  notes:
    "Repeat the request with the returned `cursor` until it is null. A page has about " +
    "`limit` keys, but it can have a few more, fewer or none. If a key equals `prefix`, it " +
    "is listed first. A key that exists during the whole scan is listed at least once. " +
    "Keys that the user may not access are omitted.",
  query: z.object({
    db: databaseSchema,
    consistency: consistencySchema,
    prefix: z.string().default(""),
    match: z
      .string()
      .default("")
      .describe("A glob pattern as in SCAN. It cannot be combined with `prefix`"),
    type: z.enum(["string", "list", "set", "hash", "zset", "stream", "ReJSON-RL"]).optional(),
    limit: z.number().int().min(1).max(10_000).default(100),
    cursor: z.string().regex(/^\d+$/).default("0"),
  }),
  response: z.object({ keys: z.array(listedKeySchema), cursor: z.string().nullable() }),
  example: '"$URL/v1/keys?prefix=user:&limit=10"',
  run: async (call) => {
    const { context, user, query } = call;
    const { db, prefix, type, limit } = query;
    if (prefix !== "" && query.match !== "")
      throw new Problem("ERR", "`prefix` and `match` cannot be combined: send only one of them");
    const consistency = consistencyOf(call, query.consistency);
    const client = context.sessionPool.reader(user, db, consistency);
    const pattern = query.match === "" ? `${escapeGlob(prefix)}*` : query.match;
    const options = ["MATCH", pattern, "COUNT", String(Math.max(limit, STEP_KEYS_MIN))];
    if (type !== undefined) options.push("TYPE", type);
    const keys: ReplyValue[] = [];
    let { cursor } = query;
    // List a key that equals the prefix first, because the user probably means that key.
    const exact = cursor === "0" ? prefix : "";
    for (let step = 0; step < STEPS_MAX; step++) {
      const reply = await client.call("SCAN", cursor, ...options);
      const [next, found] = itemsOf(reply);
      cursor = textOf(next);
      keys.push(...itemsOf(found));
      if (cursor === "0" || keys.length >= limit) break;
    }
    const found = keys.map((key) => (key.kind === "bulk" ? key.bytes : Buffer.alloc(0)));
    const whole = Buffer.from(exact);
    const names = exact === "" ? found : [whole, ...found.filter((name) => !whole.equals(name))];
    const details = await client.callAll(
      names.flatMap((name) => [
        ["TYPE", name],
        ["PTTL", name],
      ]),
    );
    const rows = names.flatMap((name, at) => {
      const kind = details[2 * at]!;
      if (causeOf(kind)?.kind === "keyRefused") return [];
      const ttlMs = Number(textOf(details[2 * at + 1]));
      const key = jsonBytes(name);
      return [{ key, type: textOf(kind), ttl: ttlMs < 0 ? null : ttlMs / 1000 }];
    });
    // Omit keys that were deleted since the scan, and the exact match if it does not exist or has
    // another type.
    const isWanted = (kind: string): boolean => kind !== "none" && kind === (type ?? kind);
    const existingKeys = rows.filter((row) => isWanted(row.type));
    return { keys: existingKeys, cursor: cursor === "0" ? null : cursor };
  },
});
