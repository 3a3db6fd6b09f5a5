// Finds the keys that make a slot too large to migrate. The queries run with the user's
// permissions, not a node's.
import { bytesText } from "../../base/sizes.ts";
import { type ClientAddress, type RespClient, withAddress } from "../../client/resp-client.ts";
import { itemsOf, textOf } from "../../resp/reply-reader.ts";
import { numberOf } from "../../client/replies.ts";
import { enableClusterCommands, type QueriedNode } from "./cluster-status.ts";

const SLOTS_SHOWN = 5;
/** The maximum number of keys that are measured per slot. */
const KEYS_MAX = 1_000;

/** Returns one line for each of the first slots that are too large to migrate, and advice. */
export async function largeKeyLines(
  seed: ClientAddress,
  nodes: readonly QueriedNode[],
): Promise<string[]> {
  const up = nodes.filter(({ report }) => report !== null);
  const slots = [...new Set(up.flatMap(({ report }) => report!.sharing.largeSlots))];
  const lines: string[] = [];
  for (const slot of slots.slice(0, SLOTS_SHOWN)) {
    let largest = "";
    // Try each node, because a node lists only the keys that it stores.
    for (const { host, port } of up) {
      largest ||= await withAddress({ ...seed, host, port }, (client) => largestIn(client, slot));
    }
    lines.push(`slot ${slot} is too large to migrate${largest}`);
  }
  const more = slots.length - SLOTS_SHOWN;
  if (more > 0) lines.push(`more slots are too large (${more}): see kvorum shard list --json`);
  if (slots.length > 0)
    lines.push("to give a slot of any size its own shard, run kvorum shard split");
  return lines;
}

/** Returns a line suffix that names the slot's largest key, or "" if this node has no key there. */
async function largestIn(client: RespClient, slot: number): Promise<string> {
  await enableClusterCommands(client);
  const listed = await client.call("CLUSTER", "GETKEYSINSLOT", `${slot}`, `${KEYS_MAX}`);
  if (listed.kind === "error") return `; could not list its keys: ${listed.text}`;
  const keys = itemsOf(listed);
  const sizes = await Promise.all(
    keys.map(async (key) => {
      const usage = await client.call("MEMORY", "USAGE", "bytes" in key ? key.bytes : textOf(key));
      return usage.kind === "integer" ? numberOf(usage) : 0;
    }),
  );
  const most = Math.max(0, ...sizes);
  if (most === 0) return "";
  const name = JSON.stringify(textOf(keys[sizes.indexOf(most)]));
  const which = keys.length === KEYS_MAX ? `the largest of ${KEYS_MAX} keys` : "its largest key";
  return `: ${which} is ${name} (${bytesText(most)})`;
}
