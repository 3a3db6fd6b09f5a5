// Generates data commands from the command table, by filling the arguments of their forms.
import { limits } from "../../src/base/limits/limits.ts";
import type { DataCommand } from "../../src/commands/command.ts";
import { parseSyntax, type SyntaxArgument } from "../../src/commands/description/syntax.ts";
import { dataCommands } from "../../src/commands/table.ts";
import { sourceOf } from "./arguments.ts";
import {
  COMMON_ELEMENTS,
  commonElement,
  type Dialect,
  type Draw,
  type Kind,
  KINDS,
  type Words,
} from "./draw.ts";
import { formsOf, WHOLE_DATABASE } from "./forms.ts";
import { isSharedWithRedis, redisHasCommand } from "./redis-subset.ts";

/** A command to send, with what the comparison needs to know about it. */
export interface Call {
  readonly words: Words;
  /** Whether it may change data. */
  readonly isWrite: boolean;
  /** For EXEC or a script: the calls whose replies are the items of its reply. */
  readonly inner?: readonly Call[];
}

/** Generates one form of a command. */
export interface Generator {
  readonly command: DataCommand;
  readonly kind: Kind;
  readonly parts: readonly SyntaxArgument[];
}

const OPTION_CHANCE = 0.35;
/** The fraction of calls that add data, which keeps the keys from running empty. */
const FILL_CHANCE = 0.2;
const BULK_CHANCE = 0.2;
/** These arguments are repeated as often as the keys before them. */
const ONE_PER_KEY: ReadonlySet<string> = new Set(["weight", "read-id", "group-id"]);
/** Matches the arguments that give the number of the following ones. */
export const ANNOUNCES_COUNT: RegExp = /^num(keys|fields|members|ids)$/;

export const GENERATORS: readonly Generator[] = dataCommands.flatMap((command) =>
  formsOf(command).map(({ kind, syntax }) => ({
    command,
    kind,
    parts: syntax === "" ? [] : parseSyntax(syntax),
  })),
);

/** Fills in the arguments of one call. */
class Expansion {
  readonly words: string[];
  readonly #draw: Draw;
  readonly #kind: Kind;
  /** The count that an argument such as `numkeys` has announced for the next repetition. */
  #announced: number | null = null;
  #lastCount = 1;

  constructor(draw: Draw, { command, kind, parts }: Generator) {
    this.#draw = draw;
    this.#kind = kind;
    this.words = command.name.toUpperCase().split("|");
    for (const part of parts) this.#add(part);
  }

  #add(part: SyntaxArgument): void {
    const chance = part.keyword === undefined && part.multiple ? 0.9 : OPTION_CHANCE;
    if (part.optional && !this.#draw.random.chance(chance)) return;
    const count = part.multiple ? this.#repetitions(part) : 1;
    for (let at = 0; at < count; at++) {
      if (part.keyword !== undefined && (at === 0 || part.repeatsKeyword))
        this.words.push(part.keyword);
      this.#addValue(part);
    }
  }

  #repetitions({ name }: SyntaxArgument): number {
    if (!ONE_PER_KEY.has(name))
      this.#lastCount = this.#announced ?? this.#draw.random.between(1, 3);
    this.#announced = null;
    return this.#lastCount;
  }

  #addValue({ name, type, parts }: SyntaxArgument): void {
    const draw = this.#draw;
    if (type === "pure-token") return;
    if (type === "oneof") this.#add(draw.pick(parts));
    else if (type === "block") for (const part of parts) this.#add(part);
    else if (type === "key")
      this.words.push(draw.key(KINDS.find((kind) => kind === name) ?? this.#kind));
    else if (ANNOUNCES_COUNT.test(name)) {
      this.#announced = draw.random.between(1, 3);
      this.words.push(`${this.#announced}`);
    } else {
      const source = sourceOf(name, this.#kind);
      if (source === undefined) throw new Error(`${this.words[0]} has no values for "${name}"`);
      this.words.push(source(draw));
    }
  }
}

/** Returns a call in the generator's form that the reference understands, if it finds one. */
export function generate(draw: Draw, generator: Generator): Call | null {
  const { words } = new Expansion(draw, generator);
  if (draw.dialect === "redis" && !isSharedWithRedis(words)) return null;
  return { words, isWrite: generator.command.flags.includes("write") };
}

/** The generators by kind, each command with its forms. Commands of several keys count thrice. */
function byKind(dialect: Dialect): Map<Kind, Generator[][]> {
  const commands = dataCommands.filter(
    (command) => dialect === "kvorum" || redisHasCommand(command),
  );
  const entries = KINDS.map((kind): [Kind, Generator[][]] => {
    const ofKind = GENERATORS.filter((generator) => generator.kind === kind);
    const weighted = commands.flatMap((command) => {
      const forms = ofKind.filter((generator) => generator.command === command);
      if (forms.length === 0) return [];
      return hasSeveralKeys(command) ? [forms, forms, forms] : [forms];
    });
    return [kind, weighted];
  });
  return new Map(entries.filter(([, forms]) => forms.length > 0));
}

function hasSeveralKeys({ keys }: DataCommand): boolean {
  const variable = keys.countAt ?? keys.keyword ?? keys.namedBy ?? keys.storeAt;
  return keys.first !== keys.last || variable !== undefined;
}

const BY_KIND = { kvorum: byKind("kvorum"), redis: byKind("redis") };

/** Returns the kinds for which the dialect has commands. */
export function kindsOf(dialect: Dialect): Kind[] {
  const kinds = [...BY_KIND[dialect].keys()];
  return dialect === "redis" ? kinds.filter((kind) => kind !== "json") : kinds;
}

/** Whether a command works on any key. These would otherwise outnumber the commands of a kind. */
function isGeneric({ command }: Generator): boolean {
  return command.group === "generic" || command.group === "server";
}

/** Returns a random data command on the keys of `draw`. */
export function drawCall(draw: Draw, wanted: "read" | "write" | "any" = "any"): Call {
  const kind = draw.pick(draw.keys.kinds);
  if (wanted !== "read" && draw.random.chance(FILL_CHANCE))
    return draw.pick(fillCalls(draw, kind, draw.key(kind)));
  for (;;) {
    const generator = draw.pick(draw.pick(BY_KIND[draw.dialect].get(kind)!));
    // Some kinds have only writes.
    if (wanted === "read" && draw.random.chance(0.05))
      return draw.pick(contentCalls(draw.dialect, kind, draw.key(kind)));
    if (WHOLE_DATABASE.has(generator.command.name) && !draw.isInOwnDatabase) continue;
    if (isGeneric(generator) && draw.random.chance(0.7)) continue;
    // A command without keys involves every shard, which is expensive.
    if (generator.command.keys.first === 0 && isGeneric(generator) && draw.random.chance(0.5))
      continue;
    const call = generate(draw, generator);
    if (call !== null && (wanted === "any" || call.isWrite === (wanted === "write"))) return call;
  }
}

/**
 * Returns writes that give a key data of its kind. Sometimes they add many elements.
 *
 * @param isPaged Whether to add so many that the disk engine divides a collection into pages.
 */
export function fillCalls(draw: Draw, kind: Kind, key: string, isPaged = false): Call[] {
  return fillCommands(draw, kind, key, isPaged).map((words) => ({ words, isWrite: true }));
}

function fillCommands(draw: Draw, kind: Kind, key: string, isPaged: boolean): Words[] {
  const value = (name: string): string => sourceOf(name, kind)!(draw);
  const each = (make: (element: string) => string[]): string[] =>
    (isPaged ? pagedElements(draw) : elementsOf(draw)).flatMap(make);
  const isBulk = (element: string): boolean => element.length > 2;
  const valueFor = (element: string): string => (isBulk(element) ? element : draw.value());
  switch (kind) {
    case "string":
    case "counter":
      return [["SET", key, value("value")]];
    case "bitmap":
      return [["SETBIT", key, value("offset"), "1"]];
    case "hll":
      return [["PFADD", key, ...each(() => [value("element")])]];
    case "hash":
      return [["HSET", key, ...each((field) => [field, valueFor(field)])]];
    case "list":
      return [["RPUSH", key, ...each((element) => [valueFor(element)])]];
    case "numbers":
      return [["RPUSH", key, ...each(() => [value("element")])]];
    case "set":
      return [["SADD", key, ...each((member) => [member])]];
    case "zset":
    case "lex":
      return [["ZADD", key, ...each((member) => [value("score"), member])]];
    case "geo":
      return [
        ["GEOADD", key, ...each((member) => [value("longitude"), value("latitude"), member])],
      ];
    case "stream":
      return [
        ["XGROUP", "CREATE", key, "g0", "0", "MKSTREAM"],
        ...draw.several(2, 4, () => ["XADD", key, "1-*", draw.element(), draw.value()]),
        ["XREADGROUP", "GROUP", "g0", "c0", "COUNT", "2", "STREAMS", key, ">"],
      ];
    case "json":
      return [["JSON.SET", key, "$", value("document")]];
    case "lock":
      return [["KV.LOCK", key, "first", value("lease-ms")]];
    case "dead":
    case "fence":
    case "throttle":
      return [["DEL", key]];
  }
}

/** Returns most of the common elements, or many others: integers, short names or one long name. */
function elementsOf(draw: Draw): string[] {
  const { random } = draw;
  if (!random.chance(BULK_CHANCE)) {
    const common = Array.from({ length: COMMON_ELEMENTS }, (_, at) => commonElement(at));
    return [draw.element(), ...common.filter(() => random.chance(0.6))];
  }
  if (random.chance(0.15)) return ["long".padEnd(draw.size(), "g")];
  const [prefix, first] = [draw.pick(["", "bulk:"]), draw.pick([100, 100, 400])];
  return Array.from({ length: draw.count() }, (_, at) => `${prefix}${first + at}`);
}

function pagedElements(draw: Draw): string[] {
  const length = draw.random.between(20, 100);
  const count = Math.ceil((1.5 * limits.pagedValueBytesMin) / length);
  return Array.from({ length: count }, (_, at) => `paged:${at}:`.padEnd(length, "p"));
}

/** The number of reads in `contentCalls` that precede those of the contents. */
export const KEY_READS = 3;

/** Returns the reads that show a key's type, expiration time and contents. */
export function contentCalls(dialect: Dialect, kind: Kind, key: string): Call[] {
  const common = Array.from({ length: COMMON_ELEMENTS }, (_, at) => commonElement(at));
  const expiries = (type: string, keyword: string): Words[] =>
    ["PTTL", "PEXPIRETIME"].map((name) =>
      [type + name, key, keyword, `${common.length}`].concat(common),
    );
  const scored = ["ZRANGE", key, "0", "-1", "WITHSCORES"];
  const contents: Partial<Record<Kind, Words[]>> = {
    hll: [["PFCOUNT", key]],
    hash: [["HGETALL", key], ...expiries("H", "FIELDS")],
    list: [["LRANGE", key, "0", "-1"]],
    numbers: [["LRANGE", key, "0", "-1"]],
    set: [["SMEMBERS", key], ...expiries("S", "MEMBERS")],
    zset: [scored, ...expiries("Z", "MEMBERS")],
    lex: [scored],
    geo: [scored],
    stream: [
      ["XRANGE", key, "-", "+"],
      ["XINFO", "STREAM", key, "FULL", "COUNT", "0"],
    ],
    dead: [["XLEN", key]],
    json: [["JSON.GET", key]],
    // The values of these kinds contain times.
    lock: [],
    fence: [],
    throttle: [],
  };
  const reads = [
    ["TYPE", key],
    ["PTTL", key],
    ["PEXPIRETIME", key],
    ...(contents[kind] ?? [["GET", key]]),
  ];
  return reads
    .filter((words) => dialect === "kvorum" || isSharedWithRedis(words))
    .map((words) => ({ words, isWrite: false }));
}
