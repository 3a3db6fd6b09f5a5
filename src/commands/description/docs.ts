// Implements COMMAND, which describes the entries of the command table to clients, proxies and
// users.
import { limits } from "../../base/limits/limits.ts";
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { matchesArity } from "../arguments.ts";
import { hasKeyArguments } from "../define.ts";
import { CATEGORIES, categoriesOf } from "./categories.ts";
import type { CommandDescription, CommandFlag } from "../command.ts";
import { SYNTAX_ERROR, unknownSubcommand, wrongArity } from "../errors.ts";
import { globMatches, isMatchAll } from "../glob.ts";
import { parseSyntax, type SyntaxArgument } from "./syntax.ts";
import {
  CommandTable,
  countedKeys,
  keysAfterKeyword,
  keywordKeysAt,
  lastKeyIndex,
} from "../table.ts";
import { MODULE_OF_GROUP } from "../modules.ts";

/** Flags in the order in which Redis lists them. */
const FLAG_ORDER: readonly CommandFlag[] = [
  "write",
  "readonly",
  "denyoom",
  "admin",
  "pubsub",
  "noscript",
  "blocking",
  "loading",
  "stale",
  "fast",
  "no_auth",
  "no_multi",
  "movablekeys",
  "allow_busy",
];

/**
 * The arity of each subcommand, including `COMMAND` and the subcommand name. A negative arity is a
 * minimum.
 */
const SUBCOMMANDS = new Map<string, number>([
  ["COUNT", 2],
  ["DOCS", -2],
  ["GETKEYS", -4],
  ["GETKEYSANDFLAGS", -4],
  ["HELP", 2],
  ["INFO", -2],
  ["LIST", -2],
]);

const HELP: readonly string[] = [
  "COMMAND <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
  "(no subcommand)",
  "    Returns the same details as COMMAND INFO, for all commands.",
  "COUNT",
  "    Returns the number of commands.",
  "DOCS [<command-name> ...]",
  "    Returns the summary and arguments of the given commands, or of all commands.",
  "GETKEYS <full-command>",
  "    Returns the keys that the given command would access.",
  "GETKEYSANDFLAGS <full-command>",
  "    Returns the keys that the given command would access, each with its access flags.",
  "INFO [<command-name> ...]",
  "    Returns the arity, flags, keys and categories of the given commands, or of all commands.",
  "LIST [FILTERBY (MODULE <name> | ACLCAT <category> | PATTERN <pattern>)]",
  "    Returns the names of all commands, or of those that match the filter.",
  "HELP",
  "    Prints this help.",
];

/** Replies to `COMMAND` and its subcommands, in the formats of Redis 7. */
export class CommandDocs {
  readonly #table: CommandTable<CommandDescription>;
  /** The top-level commands. */
  readonly #roots: readonly CommandDescription[];
  readonly #children = new Map<string, CommandDescription[]>();

  /** @param commands All commands. Subcommands have names such as `client|list`. */
  constructor(commands: readonly CommandDescription[]) {
    this.#table = new CommandTable(commands);
    this.#roots = commands.filter(({ name }) => !name.includes("|"));
    for (const command of commands) {
      const parent = command.name.slice(0, Math.max(0, command.name.indexOf("|")));
      if (parent === "") continue;
      const siblings = this.#children.get(parent);
      if (siblings === undefined) this.#children.set(parent, [command]);
      else siblings.push(command);
    }
  }

  /** Replies to one `COMMAND ...` request. Argument 0 is `COMMAND` itself. */
  run(args: Args, reply: ReplyWriter): void {
    if (args.count === 1) {
      this.#replyInfos(this.#roots, reply);
      return;
    }
    for (const [word, arity] of SUBCOMMANDS) {
      if (!args.is(1, word)) continue;
      if (matchesArity(arity, args.count)) this.#runSubcommand(word, args, reply);
      else reply.error(wrongArity(`command|${word.toLowerCase()}`));
      return;
    }
    reply.error(unknownSubcommand("command", args));
  }

  #runSubcommand(word: string, args: Args, reply: ReplyWriter): void {
    if (word === "COUNT") reply.integer(this.#roots.length);
    else if (word === "DOCS") this.#docs(args, reply);
    else if (word === "GETKEYS") this.#keys(args, reply, false);
    else if (word === "GETKEYSANDFLAGS") this.#keys(args, reply, true);
    else if (word === "INFO") this.#info(args, reply);
    else if (word === "LIST") this.#list(args, reply);
    else replyLines(HELP, reply);
  }

  #info(args: Args, reply: ReplyWriter): void {
    if (args.count === 2) {
      this.#replyInfos(this.#roots, reply);
      return;
    }
    if (args.count - 2 > limits.commandNamesMax) {
      reply.error(tooManyNames());
      return;
    }
    reply.array(args.count - 2);
    for (let index = 2; index < args.count; index++) {
      const command = this.#table.byName(nameArgument(args, index));
      if (command === undefined) reply.nil();
      else this.#replyInfo(command, reply);
    }
  }

  #replyInfos(commands: readonly CommandDescription[], reply: ReplyWriter): void {
    reply.array(commands.length);
    for (const command of commands) this.#replyInfo(command, reply);
  }

  #replyInfo(command: CommandDescription, reply: ReplyWriter): void {
    const children = this.#children.get(command.name) ?? [];
    reply.array(10);
    reply.bulkText(command.name);
    reply.integer(command.arity);
    replyWords(
      FLAG_ORDER.filter((flag) => command.flags.includes(flag)),
      reply,
    );
    reply.integer(command.keys.first);
    reply.integer(command.keys.last);
    reply.integer(command.keys.step);
    replyWords(
      categoriesOf(command, children.length > 0).map((category) => `@${category}`),
      reply,
    );
    const tips = command.tips ?? [];
    reply.set(tips.length);
    for (const tip of tips) reply.bulkText(tip);
    replyKeySpecifications(command, reply);
    this.#replyInfos(children, reply);
  }

  #docs(args: Args, reply: ReplyWriter): void {
    if (args.count - 2 > limits.commandNamesMax) {
      reply.error(tooManyNames());
      return;
    }
    // The reply is a map, so each command must appear only once.
    const wanted = new Set<CommandDescription>();
    for (let index = 2; index < args.count; index++) {
      const command = this.#table.byName(nameArgument(args, index));
      if (command !== undefined) wanted.add(command);
    }
    this.#replyDocs(args.count === 2 ? this.#roots : [...wanted], reply);
  }

  #replyDocs(commands: readonly CommandDescription[], reply: ReplyWriter): void {
    reply.map(commands.length);
    for (const command of commands) {
      const children = this.#children.get(command.name) ?? [];
      const parts = command.syntax === undefined ? [] : parseSyntax(command.syntax);
      reply.bulkText(command.name);
      reply.map(4 + (parts.length > 0 ? 1 : 0) + (children.length > 0 ? 1 : 0));
      replyPair("summary", command.summary, reply);
      replyPair("since", command.since, reply);
      replyPair("group", command.group, reply);
      replyPair("complexity", command.complexity, reply);
      if (parts.length > 0) {
        reply.bulkText("arguments");
        const keys = { next: 0, last: keySpecificationCount(command) - 1 };
        replyArguments(parts, keys, reply);
      }
      if (children.length > 0) {
        reply.bulkText("subcommands");
        this.#replyDocs(children, reply);
      }
    }
  }

  #list(args: Args, reply: ReplyWriter): void {
    if (args.count === 2) {
      replyNames(this.#table.all, reply);
    } else if (args.count !== 5 || !args.is(2, "FILTERBY")) {
      reply.error(SYNTAX_ERROR);
    } else if (args.is(3, "MODULE")) {
      const wanted = Object.entries(MODULE_OF_GROUP).find(([, { name }]) => name === args.text(4));
      replyNames(
        this.#table.all.filter(({ group }) => group === wanted?.[0]),
        reply,
      );
    } else if (args.is(3, "ACLCAT")) {
      const wanted = CATEGORIES.find((category) => args.is(4, category.toUpperCase()));
      const belongs = (command: CommandDescription): boolean => {
        const isContainer = this.#children.has(command.name);
        return wanted !== undefined && categoriesOf(command, isContainer).includes(wanted);
      };
      replyNames(this.#table.all.filter(belongs), reply);
    } else if (args.is(3, "PATTERN")) {
      replyNames(
        this.#table.all.filter(({ name }) => matchesArgument(args, 4, name)),
        reply,
      );
    } else {
      reply.error(SYNTAX_ERROR);
    }
  }

  #keys(args: Args, reply: ReplyWriter, withFlags: boolean): void {
    const command = this.#lookupLine(args, 2);
    const count = args.count - 2;
    if (command === undefined) {
      reply.error("ERR Invalid command specified");
    } else if (keySpecificationCount(command) === 0) {
      reply.error("ERR The command has no key arguments");
    } else if (!matchesArity(command.arity, count)) {
      reply.error("ERR Invalid number of arguments specified for command");
    } else if (needsMovableKeys(command) && movableKeysOf(command, args).length === 0) {
      // Only a script or a function can be called without keys.
      if (command.group === "scripting") reply.array(0);
      else reply.error("ERR Invalid arguments specified for command");
    } else {
      replyKeysOf(command, args, count, withFlags, reply);
    }
  }

  /**
   * Finds the command whose name is argument `index`. For a container command, it finds the
   * subcommand.
   */
  #lookupLine(args: Args, index: number): CommandDescription | undefined {
    const { bytes } = args;
    const root = this.#table.lookup(bytes, args.offset(index), args.length(index));
    if (root === undefined || !this.#children.has(root.name) || index + 1 === args.count)
      return root;
    const next = index + 1;
    return this.#table.lookupSubcommand(root.name, bytes, args.offset(next), args.length(next));
  }
}

function tooManyNames(): string {
  return (
    `ERR too many command names: the limit is ${limits.commandNamesMax}. Omit the names to get ` +
    "all commands"
  );
}

/** Returns an argument as text, or an empty string if it is too long to be a command name. */
function nameArgument(args: Args, index: number): string {
  return args.length(index) > 64 ? "" : args.text(index);
}

/** Whether a name matches the pattern in argument `index`, ignoring case. */
function matchesArgument(args: Args, index: number, name: string): boolean {
  const text = Buffer.from(name, "latin1");
  const pattern = Buffer.from(args.text(index).toLowerCase(), "latin1");
  if (isMatchAll(pattern, 0, pattern.length)) return true;
  return globMatches(pattern, 0, pattern.length, text, 0, text.length);
}

function replyNames(commands: readonly CommandDescription[], reply: ReplyWriter): void {
  reply.array(commands.length);
  for (const { name } of commands) reply.bulkText(name);
}

function replyLines(lines: readonly string[], reply: ReplyWriter): void {
  reply.array(lines.length);
  for (const line of lines) reply.simple(line);
}

/**
 * Writes the argument descriptions. `keys` tracks the key specification of the next key argument.
 */
function replyArguments(
  parts: readonly SyntaxArgument[],
  keys: { next: number; readonly last: number },
  reply: ReplyWriter,
): void {
  reply.array(parts.length);
  for (const part of parts) {
    const isKey = part.type === "key" && keys.last >= 0;
    const flags = [
      ...(part.optional ? ["optional"] : []),
      ...(part.multiple ? ["multiple"] : []),
      ...(part.repeatsKeyword ? ["multiple_token"] : []),
    ];
    const optionalFields = [
      isKey,
      part.keyword !== undefined,
      flags.length > 0,
      part.parts.length > 0,
    ];
    reply.map(2 + optionalFields.filter(Boolean).length);
    replyPair("name", part.name, reply);
    replyPair("type", part.type, reply);
    if (isKey) {
      reply.bulkText("key_spec_index");
      reply.integer(Math.min(keys.next++, keys.last));
    }
    if (part.keyword !== undefined) replyPair("token", part.keyword, reply);
    if (flags.length > 0) {
      reply.bulkText("flags");
      replyWords(flags, reply);
    }
    if (part.parts.length > 0) {
      reply.bulkText("arguments");
      replyArguments(part.parts, keys, reply);
    }
  }
}

/** Whether the command needs at least one movable key, which is a key at a variable position. */
function needsMovableKeys({ keys }: CommandDescription): boolean {
  return keys.first === 0 || keys.countAt !== undefined;
}

/** Returns the positions of the movable keys, relative to the command name in argument 2. */
function movableKeysOf({ keys }: CommandDescription, args: Args): number[] {
  const { countAt, countStep = 1, keyword, namedBy } = keys;
  if (namedBy !== undefined) {
    const places = namedBy.words.map((word) => keysAfterKeyword(args, word, namedBy.from + 2) - 2);
    return places.filter((place) => place > 0);
  }
  let first = 0;
  let count = 0;
  let step = 1;
  if (countAt !== undefined) {
    first = countAt + 1;
    count = countedKeys(args, countAt + 2, countStep);
    step = countStep;
  } else if (keyword !== undefined) {
    const index = keywordKeysAt(keys, args, 2);
    first = index - 2;
    count = index === 0 ? 0 : Math.floor((args.count - index) / 2);
  }
  return Array.from({ length: count }, (_, place) => first + place * step);
}

/** Writes the keys of a command line whose name is argument 2. */
function replyKeysOf(
  command: CommandDescription,
  args: Args,
  count: number,
  withFlags: boolean,
  reply: ReplyWriter,
): void {
  const { first, step } = command.keys;
  const last = lastKeyIndex(command.keys, count);
  const places: number[] = [];
  for (let index = first; index > 0 && index <= last; index += step) places.push(index);
  const access = keyAccessOf(command);
  places.push(...movableKeysOf(command, args));
  const storeAt = (command.keys.storeAt?.(args, 4) ?? 0) - 2;
  if (storeAt > 0) places.push(storeAt);
  const accessOf = (place: number): string =>
    places[place] === storeAt
      ? (command.derivedKeyAccess?.at(-1) ?? "RW insert")
      : access[Math.min(place, access.length - 1)]!;
  reply.array(places.length);
  places.forEach((index, place) => {
    if (withFlags) reply.array(2);
    reply.bulk(args.bytes, args.view, args.offset(index + 2), args.length(index + 2));
    if (withFlags) replyWords(accessOf(place).split(" "), reply);
  });
}

/** Writes words as a set of simple strings. */
function replyWords(words: readonly string[], reply: ReplyWriter): void {
  reply.set(words.length);
  for (const word of words) reply.simple(word);
}

/** Writes a name and a text as one map entry. */
function replyPair(name: string, text: string, reply: ReplyWriter): void {
  reply.bulkText(name);
  reply.bulkText(text);
}

/** Returns the access flags of a command's keys, or a default if the command declares none. */
export function keyAccessOf(command: CommandDescription): readonly string[] {
  return command.keyAccess ?? [command.flags.includes("write") ? "RW access update" : "RO"];
}

/** Returns the number of key specifications, without those of SORT's BY, GET and STORE keys. */
function keySpecificationCount(command: CommandDescription): number {
  return hasKeyArguments(command.keys) ? keyAccessOf(command).length : 0;
}

/** Writes the key specifications in the format of `COMMAND`. */
function replyKeySpecifications(command: CommandDescription, reply: ReplyWriter): void {
  const { first, last, step, countAt, countStep = 1, keyword, namedBy } = command.keys;
  const count = keySpecificationCount(command);
  const access = keyAccessOf(command);
  const derived = command.derivedKeyAccess ?? [];
  const words = namedBy?.words ?? [];
  reply.set(count + derived.length);
  for (let place = 0; place < count; place++) {
    reply.map(3);
    reply.bulkText("flags");
    replyWords(access[place]!.split(" "), reply);
    const word = words[place - count + words.length];
    if (word !== undefined) {
      const search = { keyword: word, startfrom: namedBy!.from };
      replySearch("begin_search", "keyword", search, reply);
      replySearch("find_keys", "range", { lastkey: 0, keystep: 1, limit: 0 }, reply);
    } else if (keyword !== undefined) {
      const search = { keyword: keyword.word, startfrom: keyword.from };
      replySearch("begin_search", "keyword", search, reply);
      replySearch("find_keys", "range", { lastkey: -1, keystep: 1, limit: 2 }, reply);
    } else if (countAt !== undefined && place === count - 1) {
      replySearch("begin_search", "index", { index: countAt }, reply);
      replySearch("find_keys", "keynum", { keynumidx: 0, firstkey: 1, keystep: countStep }, reply);
    } else {
      // Every specification but the last covers a single key.
      const index = first + place * step;
      const end = place < count - words.length - 1 ? index : last;
      const range = { lastkey: end < 0 ? end : end - index, keystep: step, limit: 0 };
      replySearch("begin_search", "index", { index }, reply);
      replySearch("find_keys", "range", range, reply);
    }
  }
  for (const one of derived) {
    reply.map(3);
    reply.bulkText("flags");
    replyWords(one.split(" "), reply);
    replySearch("begin_search", "unknown", {}, reply);
    replySearch("find_keys", "unknown", {}, reply);
  }
}

/**
 * Writes the `begin_search` or `find_keys` part of a key specification: its type and its
 * parameters.
 */
function replySearch(
  section: string,
  type: string,
  fields: Readonly<Record<string, number | string>>,
  reply: ReplyWriter,
): void {
  reply.bulkText(section);
  reply.map(2);
  replyPair("type", type, reply);
  reply.bulkText("spec");
  const entries = Object.entries(fields);
  reply.map(entries.length);
  for (const [name, field] of entries) {
    reply.bulkText(name);
    if (typeof field === "number") reply.integer(field);
    else reply.bulkText(field);
  }
}
