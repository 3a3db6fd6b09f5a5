// Limits SCAN and KEYS to the keys that a user has patterns for. The client's node removes other
// names from the reply, so the shards and the log know nothing of users.
import { CommandId } from "../../../commands/ids.ts";
import { isScanWithType, scanPatternAt } from "../../../commands/keys/scan.ts";
import type { Args } from "../../../resp/args.ts";
import { arrayOfStrings, scanPageOf, scanReply, stringsAt } from "../../../resp/reply-parts.ts";
import type { CommandEntry } from "../../core/command-entry.ts";
import type { ReplyFilter } from "../../core/reply-order.ts";
import { KeyAccess, literalPrefixOf } from "./selector.ts";
import type { AclUser } from "./user.ts";

/** Only this much of a pattern is examined for its prefix. */
const PATTERN_BYTES = 1024;

/** Whether a command is a SCAN or KEYS whose reply can contain keys that the user may not see. */
export function listsOtherKeys(user: AclUser, { data }: CommandEntry, args: Args): boolean {
  if (data?.id !== CommandId.scan && data?.id !== CommandId.keys) return false;
  const at = data.id === CommandId.keys ? 1 : scanPatternAt(args);
  const pattern = at === 0 ? "" : Buffer.from(args.bytesAt(at).subarray(0, PATTERN_BYTES));
  const prefix = literalPrefixOf(pattern.toString("latin1"));
  return !user.selectors.some((selector) => selector.mayUsePrefix(KeyAccess.all, prefix));
}

/** Returns the filter for the reply of a command for which {@link listsOtherKeys} is true. */
export function listingFilterOf(user: AclUser, { data }: CommandEntry, args: Args): ReplyFilter {
  const isVisible = ({ content }: { content: Uint8Array }): boolean => user.maySee(content);
  if (data?.id === CommandId.keys)
    return (reply) => arrayOfStrings(stringsAt(reply).filter(isVisible));
  const withType = isScanWithType(args);
  return (reply) => {
    const { cursor, keys } = scanPageOf(reply, withType);
    return scanReply(cursor, keys.filter(isVisible), withType);
  };
}
