// Copies the users of a node's configuration into the system data. A record of each definition
// shows whether it has changed, so that a restart does not undo a later ACL SETUSER or ACL DELUSER.
import { DbError } from "../../../base/errors.ts";
import { limits } from "../../../base/limits/limits.ts";
import type { CommandTable } from "../../../commands/table.ts";
import type { CommandEntry } from "../../core/command-entry.ts";
import type { RespServer } from "../../core/resp-server.ts";
import { type ConfiguredUser, DEFAULT_USER } from "../../core/users.ts";
import { AclUser, hashPassword, joinSelectors, redactedRule } from "./user.ts";

/** A record's value is the ID of the node that wrote it, a space, and the definition's digest. */
const PREFIX = "configured-user:";
/** CONFIG REWRITE and ACL LIST show these rules for a default user that was never changed. */
const INITIAL_RULES = ["on", "nopass", "~*", "&*", "+@all"];
const RETRY_MS = 1_000;

/** Replaces all rules of a user, or deletes the user if `rules` is null. */
type ReplaceUser = (name: string, rules: readonly string[] | null) => Promise<unknown>;

/** Returns a message for each invalid definition. The messages contain no passwords. */
export function checkUsers(
  users: readonly ConfiguredUser[],
  commands: CommandTable<CommandEntry>,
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
    const isTooLong = JSON.stringify(user.toRules()).length > limits.userRulesBytesMax;
    return isTooLong ? [`${source}: too many ACL rules for one user`] : [];
  });
}

/** Stores the definitions that have changed, and retries until the cluster accepts them. */
export async function storeUsers(
  server: RespServer,
  users: readonly ConfiguredUser[],
  replace: ReplaceUser,
): Promise<void> {
  for (;;) {
    try {
      await storeChanges(server, users, replace);
      return;
    } catch (error) {
      if (!(error instanceof DbError) || error.code === "BAD_RULE") throw error;
      server.report("warn", "configured users not stored yet", { reason: error.message });
      await new Promise<void>((resolve) => {
        server.scheduler.after(RETRY_MS, resolve);
      });
    }
  }
}

async function storeChanges(
  server: RespServer,
  users: readonly ConfiguredUser[],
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
  for (const [name, rules] of changes) {
    // After a crash, a record without a digest differs from every definition, even the old one.
    await systemData.set(PREFIX + name, writer);
    await replace(name, rules);
  }
  await server.access?.announce("users");
  for (const [name, rules] of changes) {
    await systemData.set(PREFIX + name, rules === null ? null : writer + digestOf(rules, commands));
  }
  server.report("info", "configured users stored", { users: [...changes.keys()].join(" ") });
}

function digestOf(rules: readonly string[], commands: CommandTable<CommandEntry>): string {
  const user = new AclUser("", commands);
  for (const rule of rules) user.apply(rule);
  return hashPassword(user.toRules().join(" "));
}
