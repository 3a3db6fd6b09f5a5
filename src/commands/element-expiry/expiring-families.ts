// Finds the data type of a command that sets or removes the TTL of fields or members.
import { invariant } from "../../base/invariant.ts";
import type { DataCommand } from "../command.ts";
import { EXPIRING_HASHES } from "../hashes/hash-expiry.ts";
import { EXPIRING_SETS } from "../sets/set-expiry.ts";
import { EXPIRING_SORTED_SETS } from "../sorted-sets/member-expiry.ts";
import type { ExpiringFamily } from "./expiry-commands.ts";

export function familyOf({ group }: DataCommand): ExpiringFamily {
  if (group === "hash") return EXPIRING_HASHES;
  if (group === "set") return EXPIRING_SETS;
  invariant(group === "sorted-set", "only hashes, sets and sorted sets have expiring elements");
  return EXPIRING_SORTED_SETS;
}
