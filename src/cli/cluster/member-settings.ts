// Reads the settings that a new node should share with a member of its cluster.
import { DbError } from "../../base/errors.ts";
import type { RespClient } from "../../client/resp-client.ts";
import { fieldsOf } from "../../client/replies.ts";
import { textOf } from "../../resp/reply-reader.ts";
import { STAYS_ALONE } from "../../server/loopback.ts";
import type { JoinSettings, StatusReport } from "../../server/report/types.ts";
import type { ConnectFlags } from "../connect-flags.ts";

/** @throws DbError `REFUSED` if no node can join the member. */
export async function readMemberSettings(
  client: RespClient,
  { joinSettings, isAlone }: StatusReport,
  { cert }: ConnectFlags,
): Promise<JoinSettings> {
  if (isAlone === true) throw new DbError("REFUSED", STAYS_ALONE);
  if (joinSettings !== undefined) return joinSettings;
  // Releases up to 0.4.0 do not report them. Without access to the parameters either, a client
  // certificate suggests that the member requires one. COMPAT(beside 0.4.0)
  const reply = await client.call("CONFIG", "GET", "tls-auth-clients*");
  const fields = reply.kind === "error" ? [] : [...fieldsOf(reply)];
  if (fields.length === 0) return cert === undefined ? {} : { "tls-auth-clients": "yes" };
  const values = fields.map(([name, value]) => [name, textOf(value)] as const);
  return Object.fromEntries(values.filter(([, value]) => value !== "no"));
}
