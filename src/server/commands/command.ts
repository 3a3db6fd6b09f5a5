// The COMMAND command, which describes the server's commands to clients. `CommandDocs` builds the
// replies from the command table.
import { CommandDocs } from "../../commands/description/docs.ts";
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { RespWriter } from "../../resp/writer.ts";
import type { SessionCommand } from "../core/feature.ts";
import type { Session } from "../core/session.ts";
import { argumentText, family, type SessionCommandRow } from "./family.ts";

/**
 * The `CommandDocs` of each server and its encoded replies, created on first use. They depend only
 * on the command table, and not on the user or the feature level.
 */
const docsByServer = new WeakMap<Session["server"], readonly [CommandDocs, Map<string, Buffer>]>();

function run({ server }: Session, args: Args, reply: ReplyWriter): void {
  const [docs, replies] = docsByServer.getOrInsertComputed(server, () => [
    new CommandDocs(server.commands.all.map(({ description }) => description)),
    new Map(),
  ]);
  const topic = reply instanceof RespWriter ? topicOf(server, args) : null;
  if (topic === null) return docs.run(args, reply);
  const encoded = replies.getOrInsertComputed(`${reply.protocol} ${topic}`, () => {
    const writer = new RespWriter(1024);
    writer.protocol = reply.protocol;
    docs.run(args, writer);
    return writer.take();
  });
  reply.raw(encoded);
}

/** Names a request for all commands or for a known one, so that the number of names is bounded. */
function topicOf({ commands }: Session["server"], args: Args): string | null {
  const kind = args.count === 1 || args.is(1, "INFO") ? "info" : args.is(1, "DOCS") ? "docs" : null;
  if (kind === null) return args.count === 2 && args.is(1, "LIST") ? "list" : null;
  if (args.count <= 2) return kind;
  const entry = args.count === 3 ? commands.byName(argumentText(args, 2)) : undefined;
  return entry === undefined ? null : `${kind} ${entry.name}`;
}

type SubcommandSummary = readonly [name: string, syntax: string, summary: string];

const subcommands: readonly SubcommandSummary[] = [
  ["count", "", "Returns the number of commands."],
  ["docs", "[command-name [command-name ...]]", "Returns the summaries and arguments of commands."],
  ["getkeys", "command [arg [arg ...]]", "Extracts the key names from a command."],
  [
    "getkeysandflags",
    "command [arg [arg ...]]",
    "Extracts the key names and their access flags from a command.",
  ],
  ["help", "", "Prints this help."],
  [
    "info",
    "[command-name [command-name ...]]",
    "Returns the arity, flags, key positions and ACL categories of commands.",
  ],
  [
    "list",
    "[FILTERBY (MODULE module-name | ACLCAT category | PATTERN pattern:pattern)]",
    "Lists the names of all commands, or of those that match a filter.",
  ],
];

const rows = subcommands.map(([name, syntax, summary]): SessionCommandRow => ({
  name: `command|${name}`,
  // Redis 7.0 requires at least one argument after the command name.
  arity: name.startsWith("getkeys") ? -4 : undefined,
  flags: ["loading", "stale"],
  categories: ["connection"],
  tips: ["nondeterministic_output_order"],
  complexity: "O(N) where N is the number of commands",
  since: name === "docs" || name === "list" || name === "getkeysandflags" ? "7.0.0" : "2.8.13",
  summary,
  syntax,
  run,
}));

const [parent] = family("server", [
  {
    name: "command",
    arity: -1,
    flags: ["loading", "stale"],
    categories: ["connection"],
    tips: ["nondeterministic_output_order"],
    complexity: "O(N) where N is the number of commands",
    summary: "Returns the arity, flags, key positions and ACL categories of all commands.",
    since: "2.8.13",
    run,
  },
]);

/** COMMAND and its subcommands. */
export const commandCommands: readonly SessionCommand[] = [
  { ...parent!, isContainer: true },
  ...family("server", rows),
];
