// Helpers for defining server commands: building a family of commands from table rows, container
// commands with HELP, and reading arguments and writing replies.
import { viewOf } from "../../base/bytes.ts";
import { introducedBy } from "../../commands/command.ts";
import { NO_KEYS } from "../../commands/arguments.ts";
import { derivedFrom, type RowOf } from "../../commands/define.ts";
import { unknownSubcommand } from "../../commands/errors.ts";
import { displaySyntax } from "../../commands/description/syntax.ts";
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import type { SessionCommand } from "../core/feature.ts";
import type { RespServer } from "../core/resp-server.ts";
import { CLUSTER_DISABLED, rejectsClusterCommands } from "../core/standalone.ts";

/** The definition of one command. Its family supplies the group. */
export type SessionCommandRow = Omit<RowOf<SessionCommand>, "group">;

/** Creates the commands of one documentation group from their rows. */
export function family(group: string, rows: readonly SessionCommandRow[]): SessionCommand[] {
  return rows.map((row) => commandOf(row, group, row.name));
}

function commandOf(row: SessionCommandRow, group: string, name: string): SessionCommand {
  return { ...row, ...derivedFrom({ ...row, name }), name, group };
}

/** Makes a command of Redis Cluster fail for clients that see a standalone server. */
export function unlessStandalone(command: SessionCommand): SessionCommand {
  return {
    ...command,
    run: (session, args, reply) => {
      if (rejectsClusterCommands(session)) reply.error(CLUSTER_DISABLED);
      else command.run(session, args, reply);
    },
  };
}

/** Describes a container command, which is a command that has subcommands. */
export interface ContainerInfo {
  /** The lowercase name, such as `client`. */
  readonly name: string;
  readonly group: string;
  readonly summary: string;
  readonly since: string;
}

/**
 * Creates a container command and its subcommands, including HELP. HELP lists every subcommand in
 * the server's table, including data commands (`object|encoding`) and those of other features.
 *
 * @param rows The subcommands, named without the container, such as `list`.
 */
export function container(
  info: ContainerInfo,
  rows: readonly SessionCommandRow[],
): SessionCommand[] {
  const help: SessionCommandRow = {
    name: "help",
    flags: ["loading", "stale"],
    summary: "Prints this help.",
    since: introducedBy(info) === "Kvorum" ? info.since : "5.0.0",
    run: ({ server }, _args, reply) => writeHelp(info.name, topicsOf(server, info.name), reply),
  };
  const parent: SessionCommand = {
    ...info,
    arity: -2,
    flags: [],
    keys: NO_KEYS,
    complexity: "Depends on the subcommand",
    isContainer: true,
    run: (_session, args, reply) => reply.error(unknownSubcommand(info.name, args)),
  };
  return [parent, ...subcommands(info.name, info.group, [...rows, help])];
}

/** Creates subcommands of the container `name` from rows whose names omit the container. */
export function subcommands(
  name: string,
  group: string,
  rows: readonly SessionCommandRow[],
): SessionCommand[] {
  return rows.map((row) => commandOf(row, group, `${name}|${row.name}`));
}

/** The HELP entry of a subcommand. `syntax` includes its name. */
interface HelpTopic {
  readonly syntax: string;
  readonly summary: string;
}

function topicsOf({ commands }: RespServer, parent: string): HelpTopic[] {
  return commands.all.flatMap(({ description: { name, syntax = "", summary } }) => {
    const [first, own = "help"] = name.split("|");
    if (first !== parent || own === "help") return [];
    return { syntax: `${own.toUpperCase()} ${displaySyntax(syntax)}`.trimEnd(), summary };
  });
}

/** Writes the reply to a command's HELP subcommand. */
export function writeHelp(name: string, topics: readonly HelpTopic[], reply: ReplyWriter): void {
  const lines = [
    `${name.toUpperCase()} <subcommand> [<arg> [value] [opt] ...]. Subcommands are:`,
    ...topics.flatMap(({ syntax, summary }) => [syntax, `    ${summary}`]),
    ...["HELP", "    Prints this help."],
  ];
  reply.array(lines.length);
  for (const line of lines) reply.simple(line);
}

/** Parses an `ON` or `OFF` argument. */
export function onOrOff(args: Args, index: number): "on" | "off" | "invalid" {
  if (args.is(index, "ON")) return "on";
  return args.is(index, "OFF") ? "off" : "invalid";
}

/** The most bytes of a client's argument that an error reply repeats. */
const ECHO_BYTES_MAX = 128;

/**
 * Returns the start of an argument for use in an error reply, with one character per byte, up to
 * the first NUL.
 */
export function echoed(args: Args, index: number): string {
  const text = Buffer.from(args.bytesAt(index).subarray(0, ECHO_BYTES_MAX)).toString("latin1");
  const nul = text.indexOf("\0");
  return nul < 0 ? text : text.slice(0, nul);
}

/** Longer than any meaningful keyword or name. */
const WORD_BYTES_MAX = 4096;

/** Returns an argument as text with one character per byte, truncated to `WORD_BYTES_MAX`. */
export function argumentText(args: Args, index: number): string {
  if (args.length(index) <= WORD_BYTES_MAX) return args.text(index);
  return Buffer.from(args.bytesAt(index).subarray(0, WORD_BYTES_MAX)).toString("latin1");
}

/** Writes latin1 text as a bulk string. */
export function writeBytes(text: string, reply: ReplyWriter): void {
  if (Buffer.byteLength(text) === text.length) return reply.bulkText(text);
  const bytes = Buffer.from(text, "latin1");
  reply.bulk(bytes, viewOf(bytes), 0, bytes.length);
}

/** Writes an array of latin1 texts. */
export function writeTexts(texts: readonly string[], reply: ReplyWriter): void {
  reply.array(texts.length);
  for (const text of texts) writeBytes(text, reply);
}

/** Writes flag names as a set. */
export function writeFlags(flags: readonly string[], reply: ReplyWriter): void {
  reply.set(flags.length);
  for (const flag of flags) reply.bulkText(flag);
}

/**
 * A map in a reply. Numbers are written as integers and strings as bulk strings. A function writes
 * its own value.
 */
export interface ReplyFields {
  readonly [name: string]: ReplyFieldValue;
}
type ReplyFieldValue = number | string | (() => void) | readonly (number | ReplyFields)[];

export function writeMap(reply: ReplyWriter, fields: ReplyFields): void {
  reply.map(Object.keys(fields).length);
  for (const name in fields) {
    const value = fields[name]!;
    reply.bulkText(name);
    if (typeof value === "number") reply.integer(value);
    else if (typeof value === "string") reply.bulkText(value);
    else if (typeof value === "function") value();
    else writeList(reply, value);
  }
}

function writeList(reply: ReplyWriter, items: readonly (number | ReplyFields)[]): void {
  reply.array(items.length);
  for (const item of items) {
    if (typeof item === "number") reply.integer(item);
    else writeMap(reply, item);
  }
}

const FIRST_GRAPHIC = 0x21;
const LAST_GRAPHIC = 0x7e;

/**
 * Returns true if an argument has only printable ASCII characters and no spaces, as client names
 * must.
 */
export function isPlainName(args: Args, index: number): boolean {
  const end = args.offset(index) + args.length(index);
  for (let at = args.offset(index); at < end; at++) {
    const byte = args.bytes[at]!;
    if (byte < FIRST_GRAPHIC || byte > LAST_GRAPHIC) return false;
  }
  return true;
}
