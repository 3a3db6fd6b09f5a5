// Copies the users of a node's configuration into the system data. A record of each definition
// shows whether it has changed, so that a restart does not undo a later ACL SETUSER or ACL DELUSER.
import { limits } from "../../../base/limits/limits.ts";
import type { CommandTable } from "../../../commands/table.ts";
import { catchUp, storeConfiguration } from "../../config/configured-settings.ts";
import type { CommandEntry } from "../../core/command-entry.ts";
import type { RespServer } from "../../core/resp-server.ts";
import { type ConfiguredUser, DEFAULT_USER, type UserConfiguration } from "../../core/users.ts";
import { AclUser, hashPassword, joinSelectors, redactedRule } from "./user.ts";

/** A record's value is the ID of the node that wrote it, a space, and the definition's digest. */
const PREFIX = "configured-user:";
/** CONFIG REWRITE and ACL LIST show these rules for a default user that was never changed. */
export const INITIAL_RULES: readonly string[] = ["on", "nopass", "~*", "&*", "+@all"];
/** Followed by the digest of all records, for each set of definitions that was replaced. */
const REPLACED_PREFIX = "replaced-users:";

/** Replaces all rules of a user, or deletes the user if `rules` is null. */
type ReplaceUser = (name: string, rules: readonly string[] | null) => Promise<unknown>;

/** Returns a message for each invalid definition. The messages contain no passwords. */
export function checkUsers(
  users: readonly ConfiguredUser[],
  commands: CommandTable<CommandEntry>,
  requirepass: string,
): string[] {
  const seen = new Set<string>();
  return users.flatMap(({ name, rules, source }) => {
    if (/^$|^[<>#!]|[\s\0]/.test(name)) return [`${source}: invalid username`];
    if (seen.has(name)) return [`${source}: user ${name} is defined twice`];
    seen.add(name);
    const user = new AclUser(name, commands);
    for (const rule of joinSelectors(rules)) {
      const error = user.apply(rule);
      if (error !== null) return [`${source}: invalid rule '${redactedRule(rule)}': ${error}`];
    }
    const competes = name === DEFAULT_USER && user.isOn && requirepass !== "";
    if (competes && !user.accepts(Buffer.from(requirepass))) {
      return [
        `${source}: the default user does not accept requirepass. Give both the same password`,
      ];
    }
    const isTooLong = JSON.stringify(user.toRules()).length > limits.userRulesBytesMax;
    return isTooLong ? [`${source}: too many ACL rules for one user`] : [];
  });
}

/** Whether a node's configuration has defined the default user. */
export function isDefaultDefined({ systemData }: RespServer): boolean {
  return systemData.get(PREFIX + DEFAULT_USER) !== null;
}

/** Stores what has changed, and retries until the cluster accepts it. */
export function storeUsers(
  server: RespServer,
  { definitions, areChanged, hasNewPassword }: UserConfiguration,
  replace: ReplaceUser,
  storePassword: () => Promise<void>,
): Promise<void> {
  return storeConfiguration(server, "users", async () => {
    if (hasNewPassword || (areChanged ?? Boolean(definitions?.length))) await catchUp(server);
    if (definitions !== null) await storeDefinitions(server, definitions, areChanged, replace);
    if (hasNewPassword) await storePassword();
  });
}

/** Stores the definitions that differ from the cluster's, unless they are outdated. */
async function storeDefinitions(
  server: RespServer,
  users: readonly ConfiguredUser[],
  areChanged: boolean | null,
  replace: ReplaceUser,
): Promise<void> {
  const { systemData, commands } = server;
  const writer = `${server.node.identity.nodeId} `;
  const changes = new Map<string, readonly string[] | null>();
  for (const [key, record] of systemData.entries(PREFIX)) {
    const name = key.slice(PREFIX.length);
    // A node without any definitions may simply rely on those of the other nodes.
    const mayDelete = users.length > 0 || record.startsWith(writer);
    if (mayDelete && name !== DEFAULT_USER) changes.set(name, null);
  }
  for (const { name, rules: words } of users) {
    const rules = joinSelectors(words);
    const initial = name === DEFAULT_USER ? digestOf(INITIAL_RULES, commands) : "";
    const stored = systemData.get(PREFIX + name)?.split(" ")[1] ?? initial;
    if (stored === digestOf(rules, commands)) changes.delete(name);
    else changes.set(name, rules);
  }
  if (changes.size === 0) return;
  const names = [...changes.keys()].join(" ");
  const replacedName = (pending: typeof changes): string => {
    const records = systemData.entries(PREFIX);
    const digests = new Map(records.map(([key, record]) => [key, record.split(" ")[1]]));
    for (const [name, rules] of pending) {
      if (rules === null) digests.delete(PREFIX + name);
      else digests.set(PREFIX + name, digestOf(rules, commands));
    }
    return REPLACED_PREFIX + hashPassword([...digests].map(String).toSorted().join());
  };
  // A new node has outdated definitions if the cluster once had them.
  if (!(areChanged ?? systemData.get(replacedName(changes)) === null)) {
    server.report("warn", "configured users are outdated", { users: names });
    return;
  }
  await systemData.set(replacedName(new Map()), "1");
  for (const [name, rules] of changes) {
    // After a crash, a record without a digest differs from every definition, even the old one.
    await systemData.set(PREFIX + name, writer);
    await replace(name, rules);
  }
  await server.access?.announce("users");
  for (const [name, rules] of changes) {
    await systemData.set(PREFIX + name, rules === null ? null : writer + digestOf(rules, commands));
  }
  server.report("info", "configured users stored", { users: names });
}

function digestOf(rules: readonly string[], commands: CommandTable<CommandEntry>): string {
  const user = new AclUser("", commands);
  for (const rule of rules) user.apply(rule);
  return hashPassword(user.toRules().join(" "));
}
