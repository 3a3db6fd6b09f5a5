// Determines the read consistency of a request from its query and its `Consistency` header.
import * as z from "zod";
import type { Consistency, ReadConsistency } from "../../replica/reads/read-consistency.ts";
import { Problem } from "../problem.ts";
import type { HttpCall } from "../route.ts";

const schema = z.enum(["linearizable", "quorum", "stale"]);
/** The syntax of the header. As in `Cache-Control`, `max-age` is in seconds. */
const HEADER = /^(\w+)(?:\s*;\s*max-age=(\d{1,9}))?$/;
/**
 * `max-age` is rounded down to one of these values in seconds, because only requests with the same
 * value can share a session.
 */
const AGES_S = [0, 1, 2, 5, 10, 30, 60, 300, 3600];

/** The `consistency` query parameter. The `Consistency` header overrides it. */
export const consistencySchema: z.ZodDefault<z.ZodType<Consistency>> = schema
  .default("linearizable")
  .describe(
    "The read mode. The `Consistency` header overrides it and can also bound staleness in " +
      "seconds, as in `stale; max-age=2`",
  );

/** Returns the read mode of an endpoint that never reads stale data, such as a transaction. */
export function latestConsistencyOf(call: HttpCall): ReadConsistency {
  const isQuorum = consistencyOf(call, "linearizable").consistency === "quorum";
  return { consistency: isQuorum ? "quorum" : "linearizable", ageMsMax: Infinity };
}

/**
 * Returns the read mode and staleness bound of a request.
 * @throws Problem if the header is invalid.
 */
export function consistencyOf(call: HttpCall, fromQuery: Consistency): ReadConsistency {
  const header = call.request.headers["consistency"];
  if (header === undefined) return { consistency: fromQuery, ageMsMax: Infinity };
  const [, kind, age] = HEADER.exec(String(header)) ?? [];
  const result = schema.safeParse(kind);
  if (!result.success || (age !== undefined && result.data !== "stale")) {
    const modes = schema.options.join(", ");
    throw new Problem(
      "ERR",
      `the Consistency header must be one of ${modes}. Only stale can be followed by "; ` +
        'max-age=SECONDS"',
    );
  }
  const ageMsMax = age === undefined ? Infinity : 1000 * AGES_S.findLast((s) => s <= Number(age))!;
  return { consistency: result.data, ageMsMax };
}
