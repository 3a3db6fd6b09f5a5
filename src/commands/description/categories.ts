// Derives the ACL categories of a command from its flags and its group, by the same rules as Redis.
import type { CommandDescription, CommandFlag } from "../command.ts";

/** All ACL categories, in the order in which Redis lists them. */
export const CATEGORIES: readonly string[] = [
  "keyspace",
  "read",
  "write",
  "set",
  "sortedset",
  "list",
  "hash",
  "string",
  "bitmap",
  "hyperloglog",
  "geo",
  "stream",
  "pubsub",
  "admin",
  "fast",
  "slow",
  "blocking",
  "dangerous",
  "connection",
  "transaction",
  "scripting",
  "json",
  "search",
];

/** The category that each documentation group implies. Other groups imply none. */
const BY_GROUP = new Map<string, string>([
  ["generic", "keyspace"],
  ["string", "string"],
  ["list", "list"],
  ["set", "set"],
  ["sorted-set", "sortedset"],
  ["hash", "hash"],
  ["bitmap", "bitmap"],
  ["hyperloglog", "hyperloglog"],
  ["geo", "geo"],
  ["stream", "stream"],
  ["json", "json"],
  ["search", "search"],
  ["pubsub", "pubsub"],
  ["connection", "connection"],
  ["transactions", "transaction"],
  ["scripting", "scripting"],
]);

/** Commands that do not get the category of their group. */
const OUTSIDE_GROUP = new Set(["sort", "sort_ro", "pubsub|help"]);

const BY_FLAG = new Map<CommandFlag, readonly string[]>([
  ["write", ["write"]],
  ["readonly", ["read"]],
  ["admin", ["admin", "dangerous"]],
  ["pubsub", ["pubsub"]],
  ["fast", ["fast"]],
  ["blocking", ["blocking"]],
]);

/**
 * Returns the ACL categories of a command, without `@`, in Redis's order.
 *
 * @param isContainer Whether the command only has subcommands. If so, its group implies no
 *   category.
 */
export function categoriesOf(command: CommandDescription, isContainer = false): string[] {
  const found = new Set(command.categories);
  const isOutside = isContainer || OUTSIDE_GROUP.has(command.name);
  const byGroup = isOutside ? undefined : BY_GROUP.get(command.group);
  if (byGroup !== undefined) found.add(byGroup);
  for (const flag of command.flags) {
    for (const category of BY_FLAG.get(flag) ?? []) found.add(category);
  }
  if (found.has("scripting")) found.delete("read");
  if (!found.has("fast")) found.add("slow");
  return CATEGORIES.filter((category) => found.has(category));
}
