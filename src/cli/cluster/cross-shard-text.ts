// The part of `kvorum status` about cross-shard operations. Key prefixes are not in the status
// report, because they need a further permission.
import { fieldsOf, numberOf } from "../../client/replies.ts";
import { type ClientAddress, withAddress } from "../../client/resp-client.ts";
import { itemsOf, textOf } from "../../resp/reply-reader.ts";
import { PREFIXES_SHOWN } from "../../server/report/health/problem-text.ts";
import type { CrossShardPrefix, CrossShardReport } from "../../server/report/types.ts";

/** Returns the key prefixes of cross-shard operations, or null if the node does not reveal them. */
export async function readPrefixes(seed: ClientAddress): Promise<CrossShardPrefix[] | null> {
  const reply = await withAddress(seed, (client) => client.call("KV.SHARD", "PREFIXES"));
  if (reply.kind === "error") return null;
  return itemsOf(reply)
    .map(fieldsOf)
    .map((row) => ({ prefix: textOf(row.get("prefix")), permille: numberOf(row.get("permille")) }));
}

/** Returns no lines if no operations cross shards. */
export function crossShardLines(
  report: CrossShardReport | undefined,
  prefixes: readonly CrossShardPrefix[] | null,
): string[] {
  if (report === undefined) return [];
  const { permille, perSecond, remedy, gatherFailure } = report;
  const warnings = gatherFailure === "" ? [] : [`warning: ${gatherFailure}`];
  if (remedy === "") return warnings;
  const shown = (prefixes ?? [])
    .slice(0, PREFIXES_SHOWN)
    .map((each) => `${each.prefix} (${Math.round(each.permille / 10)}%)`);
  const keys = shown.length === 0 ? "" : `, with the keys ${shown.join(", ")}`;
  const share = `${permille / 10}% of operations cross shards (${perSecond} per second)`;
  return [`${share}${keys}. ${remedy}`, ...warnings];
}
