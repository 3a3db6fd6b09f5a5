// ACL: users and their rights, which all nodes share. Changes go through the log.
import { viewOf } from "../../../base/bytes.ts";
import { integerArgument } from "../../../commands/arguments.ts";
import { CATEGORIES } from "../../../commands/description/categories.ts";
import { NOT_AN_INTEGER } from "../../../commands/errors.ts";
import type { Args } from "../../../resp/args.ts";
import type { Reply } from "../../../resp/reply.ts";
import type { AccessLogEntry } from "./access-log.ts";
import { DEFAULT_USER, randomHex, shownRule, type User } from "./user.ts";
import { refusalOf } from "./refusal.ts";
import { commandsIn, type Selector } from "./selector.ts";
import { argsFrom } from "../../../resp/argument-words.ts";
import { reportAct } from "../../core/audit.ts";
import type { SessionCommand } from "../../core/command-entry.ts";
import type { RespServer } from "../../core/resp-server.ts";
import { actLater } from "../../core/late-replies.ts";
import type { Session } from "../../core/session.ts";
import { withOtherWorkers } from "../../core/workers.ts";
import { container, echoed, type Row } from "../../commands/family.ts";

const GENPASS_BITS = 256;
const GENPASS_BITS_MAX = 4096;
const BAD_GENPASS =
  "ERR ACL GENPASS argument must be the number of bits for the output password, a positive " +
  "number up to 4096";
const BAD_CAT = "ERR unknown subcommand or wrong number of arguments for 'CAT'. Try ACL HELP.";
const BAD_NAME = "ERR Usernames can't contain spaces or null characters";
const KEPT = "ERR users are kept in the replicated log of all nodes: there is no ACL file to";
const LOG_ENTRIES = 10;

/** A text of one character per byte. */
function replyText(text: string, reply: Reply): void {
  const bytes = Buffer.from(text, "latin1");
  reply.bulk(bytes, viewOf(bytes), 0, bytes.length);
}

function replyTexts(texts: readonly string[], reply: Reply): void {
  reply.array(texts.length);
  for (const text of texts) replyText(text, reply);
}

function setUser(session: Session, args: Args, reply: Reply): void {
  const name = args.text(2);
  if (name === "" || /[\s\0]/.test(name)) {
    reply.error(BAD_NAME);
    return;
  }
  // A password in the place of the name would be shown in logs.
  if (/^[<>#!]/.test(name)) {
    reply.error("ERR a username cannot begin with <, >, # or !: the name comes first, then rules");
    return;
  }
  const rules = joinSelectors(
    Array.from({ length: args.count - 3 }, (_, place) => args.text(place + 3)),
  );
  const open = rules.find((rule) => rule.startsWith("(") && !rule.endsWith(")"));
  if (open !== undefined) {
    reply.error(`ERR Unmatched parenthesis in acl selector starting at '${shownRule(open)}'.`);
    return;
  }
  actLater(session, name, async () => {
    await session.server.access.setUser(name, rules);
    return (late) => late.ok();
  });
}

/** Puts selectors together that came as several arguments: `(+get`, `~a*)`. */
function joinSelectors(words: readonly string[]): string[] {
  const rules: string[] = [];
  for (const word of words) {
    const last = rules.at(-1);
    if (last?.startsWith("(") === true && !last.endsWith(")")) rules.push(`${rules.pop()} ${word}`);
    else rules.push(word);
  }
  return rules;
}

function deleteUsers(session: Session, args: Args, reply: Reply): void {
  const names = Array.from({ length: args.count - 2 }, (_, place) => args.text(place + 2));
  if (names.includes(DEFAULT_USER)) {
    reply.error("ERR The 'default' user cannot be removed");
    return;
  }
  actLater(session, names.join(" "), async () => {
    let removed = 0;
    for (const name of names) if (await session.server.access.removeUser(name)) removed++;
    return (late) => late.integer(removed);
  });
}

function getUser(session: Session, args: Args, reply: Reply): void {
  const user = session.server.access.find(args.text(2));
  if (user === undefined) {
    reply.nil();
    return;
  }
  const [own, ...more] = user.selectors;
  reply.map(6);
  reply.bulkText("flags");
  reply.set(user.flags.length);
  for (const flag of user.flags) reply.bulkText(flag);
  reply.bulkText("passwords");
  replyTexts(user.passwords, reply);
  replySelector(own!, reply);
  reply.bulkText("selectors");
  reply.array(more.length);
  for (const selector of more) {
    reply.map(3);
    replySelector(selector, reply);
  }
}

function replySelector(selector: Selector, reply: Reply): void {
  reply.bulkText("commands");
  replyText(selector.describeCommands(), reply);
  reply.bulkText("keys");
  replyText(selector.describeKeys(), reply);
  reply.bulkText("channels");
  replyText(selector.describeChannels(), reply);
}

function list(session: Session, _args: Args, reply: Reply): void {
  const line = (user: User): string => ["user", user.name, ...user.toRules()].join(" ");
  replyTexts(session.server.access.users.map(line), reply);
}

function categories(session: Session, args: Args, reply: Reply): void {
  if (args.count === 2) {
    replyTexts(CATEGORIES, reply);
    return;
  }
  const category = args.text(2).toLowerCase();
  if (args.count > 3) reply.error(BAD_CAT);
  else if (!CATEGORIES.includes(category)) reply.error(`ERR Unknown category '${echoed(args, 2)}'`);
  else {
    const found = commandsIn(session.server.commands, category);
    replyTexts(
      found.map(({ name }) => name),
      reply,
    );
  }
}

function generatePassword(session: Session, args: Args, reply: Reply): void {
  const bits = args.count === 2 ? GENPASS_BITS : integerArgument(args, 2);
  if (Number.isNaN(bits)) reply.error(NOT_AN_INTEGER);
  else if (bits <= 0 || bits > GENPASS_BITS_MAX) reply.error(BAD_GENPASS);
  else {
    const digits = Math.ceil(bits / 4);
    reply.bulkText(randomHex(session.server.random, Math.ceil(digits / 2)).slice(0, digits));
  }
}

function dryRun(session: Session, args: Args, reply: Reply): void {
  const { access } = session.server;
  const user = access.find(args.text(2));
  if (user === undefined) {
    reply.error(`ERR User '${echoed(args, 2)}' not found`);
    return;
  }
  const line = argsFrom(args, 3);
  const entry = session.server.findCommand(line);
  if (entry === undefined) reply.error(`ERR Command '${echoed(args, 3)}' not found`);
  else if (line.count < entry.argumentsMin || line.count > entry.argumentsMax) {
    reply.error(`ERR wrong number of arguments for '${entry.name}' command`);
  } else {
    const refusal = refusalOf(user, entry, line);
    if (refusal === null) reply.ok();
    else {
      const { reason, object } = refusal;
      const what =
        reason === "command" ? `run the '${object}' command` : `access the '${object}' ${reason}`;
      replyText(`User ${user.name} has no permissions to ${what}`, reply);
    }
  }
}

function log(session: Session, args: Args, reply: Reply): void {
  const { access } = session.server;
  if (args.count === 3 && args.is(2, "RESET")) {
    access.log.clear();
    const user = session.state.user.name;
    reportAct(session, { command: "acl|log", subject: "reset", user, outcome: "done" });
    withOtherWorkers(session, "refusalsReset", args, reply, (_answers, to) => to.ok());
    return;
  }
  const count = logCountOf(args);
  if (Number.isNaN(count)) {
    reply.error(NOT_AN_INTEGER);
    return;
  }
  const own = refusalsHere(session.server, args);
  withOtherWorkers(session, "refusals", args, reply, (others, to) => {
    const all = [own, ...others].flat();
    // One log has its order, whatever the clock did.
    if (others.length > 0) all.sort((left, right) => right.updatedMs - left.updatedMs);
    const entries = all.slice(0, Math.min(count, access.log.lengthMax));
    to.array(entries.length);
    for (const entry of entries) replyLogEntry(entry, session.server.nowMs(), to);
  });
}

function logCountOf(args: Args): number {
  return args.count === 2 ? LOG_ENTRIES : integerArgument(args, 2);
}

/** This node's part of an ACL LOG with words that are right. */
export function refusalsHere({ access }: RespServer, args: Args): AccessLogEntry[] {
  return access.log.newest(logCountOf(args));
}

function replyLogEntry(entry: AccessLogEntry, nowMs: number, reply: Reply): void {
  reply.map(10);
  reply.bulkText("count");
  reply.integer(entry.count);
  for (const name of ["reason", "context", "object", "username"] as const) {
    reply.bulkText(name);
    replyText(entry[name], reply);
  }
  reply.bulkText("age-seconds");
  reply.double(String((nowMs - entry.createdMs) / 1000));
  reply.bulkText("client-info");
  replyText(entry.client, reply);
  reply.bulkText("entry-id");
  reply.integer(entry.id);
  reply.bulkText("timestamp-created");
  reply.integer(entry.createdMs);
  reply.bulkText("timestamp-last-updated");
  reply.integer(entry.updatedMs);
}

const looking = { flags: ["noscript", "loading", "stale"], since: "6.0.0" } as const;
const ruling = { flags: ["admin", "noscript", "loading", "stale"], since: "6.0.0" } as const;
const changing = { flags: [...ruling.flags, "no_multi"], since: "6.0.0" } as const;

const rows: readonly Row[] = [
  {
    ...looking,
    name: "cat",
    summary: "The categories of commands, or the commands of one.",
    syntax: "[category]",
    complexity: "O(N) in the commands",
    run: categories,
  },
  {
    ...changing,
    name: "deluser",
    summary: "Removes users on all nodes and closes their connections.",
    syntax: "username [username ...]",
    complexity: "O(N) in the connections",
    run: deleteUsers,
  },
  {
    ...ruling,
    name: "dryrun",
    hidesArguments: true,
    summary: "Whether a user may run a command, without running it.",
    syntax: "username command [arg [arg ...]]",
    since: "7.0.0",
    run: dryRun,
  },
  {
    ...looking,
    name: "genpass",
    summary: "A random password.",
    syntax: "[bits:integer]",
    run: generatePassword,
  },
  {
    ...ruling,
    name: "getuser",
    summary: "The rules of a user.",
    syntax: "username",
    complexity: "O(N) in the rules",
    run: getUser,
  },
  {
    ...ruling,
    name: "list",
    summary: "The rules of all users.",
    complexity: "O(N) in the users",
    run: list,
  },
  {
    ...ruling,
    name: "load",
    summary: "Refused: users are replicated and durable without a file.",
    run: (_session, _args, reply) => reply.error(`${KEPT} load`),
  },
  {
    ...ruling,
    name: "log",
    summary: "What this node refused lately: commands, keys and logins.",
    syntax: "[count:integer|RESET]",
    complexity: "O(N) in the entries shown",
    run: log,
  },
  {
    ...ruling,
    name: "save",
    summary: "Refused: users are replicated and durable without a file.",
    run: (_session, _args, reply) => reply.error(`${KEPT} save`),
  },
  {
    ...changing,
    name: "setuser",
    hidesArguments: true,
    summary: "Makes a user or changes his rules, on all nodes.",
    syntax: "username [rule [rule ...]]",
    complexity: "O(N) in the rules",
    run: setUser,
  },
  {
    ...ruling,
    name: "users",
    summary: "The names of all users.",
    complexity: "O(N) in the users",
    run: ({ server }, _args, reply) =>
      replyTexts(
        server.access.users.map(({ name }) => name),
        reply,
      ),
  },
  {
    ...looking,
    name: "whoami",
    summary: "The user of this connection.",
    run: ({ state }, _args, reply) => replyText(state.user.name, reply),
  },
];

/** ACL and its subcommands. */
export const aclCommands: readonly SessionCommand[] = container(
  {
    name: "acl",
    group: "server",
    summary: "A container for commands on users and their rights.",
    since: "6.0.0",
  },
  rows,
);
