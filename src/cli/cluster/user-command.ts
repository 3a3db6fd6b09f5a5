// `kvorum user`: manages ACL users, with the rule syntax of ACL SETUSER.
import { isUtf8 } from "node:buffer";
import { buffer } from "node:stream/consumers";
import type { Command } from "commander";
import { DbError } from "../../base/errors.ts";
import { itemsOf, textOf } from "../../resp/reply-reader.ts";
import { type ConfirmFlags, addConfirmFlags, confirm, printResult } from "../confirm.ts";
import { addConnectFlags, type ConnectFlags, withClient } from "../connect-flags.ts";
import type { RespClient } from "../../client/resp-client.ts";
import { rulesToApply, USER_PRESETS } from "../../server/core/user-presets.ts";
import { isDisplayedRule } from "../../server/core/users.ts";
import { textTable } from "../../terminal/text-table.ts";
import { callOrThrow } from "../../client/replies.ts";

const SET_EXAMPLES = `
The rules are the same as for ACL SETUSER: on, off, ~KEYS, &CHANNELS, +COMMAND,
-COMMAND, +@CATEGORY and reset. Put flags before the user name, because rules
can also start with a hyphen. Users are replicated to all nodes.

A preset replaces the user's permissions, and the rules are applied after it.

Examples:
  echo -n "$PASSWORD" |
    kvorum user set --password-stdin --preset prefix --prefix app: app on
  kvorum user set app off`;

interface ListedUser {
  readonly name: string;
  readonly rules: string;
}

interface SetFlags extends ConnectFlags {
  readonly preset?: string;
  readonly prefix?: string;
  readonly passwordStdin: boolean;
  readonly json: boolean;
}

/** Adds `kvorum user` with its subcommands. */
export function addUserCommand(program: Command): void {
  const user = program.command("user").summary("list, create, update and delete ACL users");
  addConnectFlags(user.command("list"))
    .summary("list users and their ACL rules, without passwords")
    .option("--json", "print the result as JSON", false)
    .action(async (flags: ConnectFlags & { readonly json: boolean }) => {
      const users = await withClient(flags, readUsers);
      const rows = users.map(({ name, rules }) => [name, rules]);
      printResult(
        flags,
        users,
        textTable([{ heading: "USER" }, { heading: "RULES" }], rows).join("\n"),
      );
    });
  addConnectFlags(user.command("set"))
    .summary("create or update a user")
    .argument("<name>", "user name")
    .argument("[rule...]", "ACL rules to apply")
    .option("--preset <name>", `permissions: ${USER_PRESETS.map(({ name }) => name).join(", ")}`)
    .option("--prefix <text>", "key prefix to which the preset is limited")
    .option("--password-stdin", "read a new password from standard input", false)
    .option("--json", "print the result as JSON", false)
    .addHelpText("after", SET_EXAMPLES)
    .passThroughOptions()
    .action(setUser);
  addConnectFlags(addConfirmFlags(user.command("delete")))
    .summary("delete a user and close its connections")
    .argument("<name>", "user name")
    .action(async (name: string, flags: ConnectFlags & ConfirmFlags) => {
      if (!(await confirm(`user ${name} will be deleted and its connections closed`, flags)))
        return;
      const reply = await withClient(flags, (client) =>
        callOrThrow(client, "ACL", "DELUSER", name),
      );
      if (textOf(reply) === "0") throw new DbError("NO_SUCH_USER", `there is no user ${name}`);
      printResult(flags, { deleted: name }, `deleted: ${name}`);
    });
}

async function setUser(name: string, rules: readonly string[], flags: SetFlags): Promise<void> {
  const late = rules.find((rule) => rule.startsWith("--"));
  if (late !== undefined) throw new DbError("BAD_CONFIG", `${late} must come before the user name`);
  const args = [...rulesToApply(flags.preset, flags.prefix), ...rules];
  if (flags.passwordStdin) args.push("resetpass", `>${await readPassword()}`);
  await withClient(flags, async (client) => {
    await callOrThrow(client, "ACL", "SETUSER", name, ...args);
    const found = (await readUsers(client)).find((user) => user.name === name);
    printResult(flags, found, `${name}: ${found?.rules ?? ""}`);
  });
}

/** Reads one line of text. A byte order mark and the line ending are not part of the password. */
async function readPassword(): Promise<string> {
  const bytes = await buffer(process.stdin);
  const password = bytes.toString().replaceAll(/^\uFEFF|\r?\n$/g, "");
  if (password === "")
    throw new DbError("BAD_CONFIG", "--password-stdin was given, but standard input is empty");
  if (!isUtf8(bytes) || bytes.includes(0))
    throw new DbError("BAD_CONFIG", "the password on standard input is not text in UTF-8");
  return password;
}

/** Returns the users from ACL LIST, without their password hashes. */
async function readUsers(client: RespClient): Promise<ListedUser[]> {
  const lines = itemsOf(await callOrThrow(client, "ACL", "LIST")).map(textOf);
  return lines.map((line) => {
    const [, name = "", ...rules] = line.split(" ");
    return { name, rules: rules.filter(isDisplayedRule).join(" ") };
  });
}
