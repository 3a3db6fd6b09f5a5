// Turns the `events` field of each command's row into the rule that produces its keyspace
// notifications, with Redis's event names.
import type { DataCommand } from "../../commands/command.ts";
import { familyOf } from "../../commands/element-expiry/expiring-families.ts";
import { appliedCommands } from "../../commands/internal/applied-commands.ts";
import type { EventKeys, NamedEventSpec } from "../../commands/rules.ts";
import type { Args } from "../../resp/args.ts";
import {
  changesField,
  expiresFields,
  getsFields,
  persistsFields,
  removesFields,
  setsFields,
  setsPairs,
} from "./hash-rules.ts";
import {
  addsEntry,
  addsTimed,
  always,
  receivesValue,
  at,
  between,
  changes,
  consumers,
  counted,
  databaseAt,
  deletesEntries,
  type EventRule,
  evicts,
  expires,
  from,
  indexOfKeyword,
  mayCreateConsumer,
  moves,
  movesElement,
  movesMember,
  receivesMember,
  readStreams,
  removes,
  storesValue,
  sets,
  setsDocuments,
  stores,
  timedFrom,
  updatesElementTtls,
} from "./rule-kinds.ts";
import { ObservedKey } from "./observed-key.ts";

const hasKeyword = (args: Args, word: string, first: number): boolean =>
  indexOfKeyword(args, [word], first) > 0;

/** Returns the index of an option's value, or 0 if it is absent. The last occurrence wins. */
function lastOptionValueAt(args: Args, words: readonly string[], first: number): number {
  let found = 0;
  for (
    let word = indexOfKeyword(args, words, first);
    word > 0;
    word = indexOfKeyword(args, words, word + 2)
  ) {
    found = word + 1;
  }
  return found;
}

const counterOfLock = (args: Args): number => lastOptionValueAt(args, ["COUNTER"], 4);

/** Derives an event name, such as `lpop` or `rpop`, from a `LEFT` or `RIGHT` argument. */
const byEnd =
  (verb: string, index: number) =>
  (args: Args): string =>
    (args.is(index, "LEFT") ? "l" : "r") + verb;

const expiryOrPersist = (args: Args): string => (args.is(2, "PERSIST") ? "persist" : "expire");

/** Returns the event of `ZADD`, whose options precede the first score. */
function zaddName(args: Args): string {
  let index = 2;
  while (["NX", "XX", "GT", "LT", "CH"].some((word) => args.is(index, word))) index++;
  return args.is(index, "INCR") ? "zincr" : "zadd";
}

const moved: EventRule = moves("move", (context, args) => [
  new ObservedKey(context, args, 1),
  new ObservedKey(context, args, 1, databaseAt(context, args, 2)),
]);

const copied: EventRule = receivesValue("copy_to", (context, args) => {
  const index = lastOptionValueAt(args, ["DB"], 3);
  const database = index === 0 ? context.database : databaseAt(context, args, index);
  return [new ObservedKey(context, args, 2, database)];
});

function selectorOf({ keys }: DataCommand, which: EventKeys = "first"): EventRule["keys"] {
  const { first, last, step, countAt, countStep, namedBy, storeAt } = keys;
  if (which === "first") return at(first);
  if (which === "destination") {
    return at(
      (args) => storeAt?.(args, 2) ?? lastOptionValueAt(args, namedBy!.words, namedBy!.from),
    );
  }
  if (countAt !== undefined) return counted(countAt, countStep);
  return last < 0 ? from(first, step, -1 - last) : between(first, last, step);
}

/** Returns the side to pop from, such as `left` or `min`, which follows the counted keys. */
function sideOf({ keys }: DataCommand, args: Args): string {
  return args.text(keys.countAt! + 1 + Number(args.text(keys.countAt!))).toLowerCase();
}

type RuleSource = EventRule | ((command: DataCommand) => EventRule) | null;

const NAMED_RULES: Readonly<Record<NamedEventSpec, RuleSource>> = {
  none: null,
  invalidatesKey: null,
  invalidatesAll: null,
  removes,
  storesValue,
  renames: moves("rename", from(1)),
  moves: moved,
  copies: copied,
  restores: receivesValue("restore", at(1)),
  expires,
  evicts,
  expiresOrPersists: stores("g", expiryOrPersist),
  incrementsTimed: sets(at(1), timedFrom(2), (args) =>
    hasKeyword(args, "BYFLOAT", 2) ? "incrbyfloat" : "incrby",
  ),
  locks: sets(
    (context, args) => [at(1), at(counterOfLock)].flatMap((keys) => keys(context, args)),
    always,
  ),
  setsDocuments,
  popsLeftOrRight: (command) =>
    changes(
      "l",
      (args) => (sideOf(command, args) === "left" ? "lpop" : "rpop"),
      selectorOf(command, "all"),
    ),
  popsMinOrMax: (command) =>
    changes("z", (args) => `zpop${sideOf(command, args)}`, selectorOf(command, "all")),
  movesElement: movesElement(byEnd("pop", 3), byEnd("push", 4)),
  movesLastElement: movesElement("rpop", "lpush"),
  movesMember,
  receivesMember,
  setsScores: changes("z", zaddName),
  addsTimed: (command) => addsTimed(familyOf(command)),
  persistsElements(command) {
    const { letter } = familyOf(command);
    return letter === "h" ? persistsFields : changes(letter, `${letter}persist`);
  },
  setsPairs,
  setsFields,
  getsFields,
  addsEntry,
  deletesEntries,
  readsGroup: mayCreateConsumer(readStreams),
  claims: mayCreateConsumer(at(1, consumers(2))),
};

function eventRuleOf(command: DataCommand): EventRule | null {
  const { events: spec = "none" } = command;
  if (typeof spec === "string") {
    const source = NAMED_RULES[spec];
    return typeof source === "function" ? source(command) : source;
  }
  switch (spec.kind) {
    case "changes":
      return changes(spec.class, spec.name, selectorOf(command, spec.keys));
    case "stores":
      return stores(spec.class, spec.name, selectorOf(command, spec.keys));
    case "sets": {
      const { ttl } = spec;
      const isTimed = typeof ttl === "boolean" ? () => ttl : timedFrom(ttl.optionsAt);
      return sets(selectorOf(command, spec.keys), isTimed);
    }
    case "changesField":
      return changesField(spec.name);
    case "removesFields":
      return removesFields(spec.fieldsAt);
    case "expiresElements": {
      const { letter } = familyOf(command);
      return letter === "h"
        ? expiresFields(spec.unit.ms, spec.unit.isRelative)
        : updatesElementTtls(letter, `${letter}expire`);
    }
  }
}

/** The rule of each command that has events, by command ID. */
export const eventRules: ReadonlyMap<number, EventRule> = new Map(
  appliedCommands.all.flatMap((command) => {
    const rule = eventRuleOf(command);
    return rule === null ? [] : [[command.id, rule] as const];
  }),
);
