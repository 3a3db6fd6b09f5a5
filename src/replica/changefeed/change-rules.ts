// Turns the `feed` field of a command's row into the rule that records its changes. The event names
// come from its `events` field.
import { invariant } from "../../base/invariant.ts";
import type { DataCommand } from "../../commands/command.ts";
import { familyOf } from "../../commands/element-expiry/expiring-families.ts";
import type { FeedSpec, NamedFeedSpec } from "../../commands/rules.ts";
import type { Args } from "../../resp/args.ts";
import { EVENT, type EventName } from "./change-format.ts";
import {
  incrementsField,
  expiresElements,
  movesMember,
  receivesMember,
  setsElements,
  getDeleteFields,
  updatesElementTtls,
} from "./element-rules.ts";
import {
  increments,
  flushes,
  movesElement,
  movesElements,
  popsFirst,
  removes,
  storesValue,
  removesFromDocument,
  type ChangeRuleKind,
  sameAs,
  sameSubcommand,
  setsScores,
  setsDocuments,
  setsString,
  setsStrings,
  stores,
  swaps,
  type RecordChanges,
  updatesTtl,
  alreadyRecorded,
  wholeKeys,
} from "./rule-kinds.ts";
import { addsEntry, releasesEntries, trims } from "./stream-rules.ts";

/**
 * A {@link ChangeRuleKind} that is bound to one command, with its event and with defaults filled
 * in.
 */
export interface ChangeRule {
  readonly event: number;
  readonly record: RecordChanges;
  readonly before: NonNullable<ChangeRuleKind["before"]> | null;
  readonly wantsPuts: boolean;
  readonly affectsDatabases: boolean;
}

type RuleSource = ChangeRuleKind | ((command: DataCommand) => ChangeRuleKind);

const byEnd = (args: Args): number => (args.is(3, "LEFT") ? EVENT.lpop : EVENT.rpop);

function sameCommand({ name }: DataCommand): ChangeRuleKind {
  const [container, subcommand] = name.toUpperCase().split("|");
  return subcommand === undefined ? sameAs(container!) : sameSubcommand(container!);
}

const NAMED_KINDS: Readonly<Record<NamedFeedSpec, RuleSource>> = {
  sameCommand,
  stores: stores(),
  wholeKeys,
  alreadyRecorded,
  removes,
  storesValue,
  renames: stores(EVENT.rename_from),
  moves: stores(EVENT.move_from),
  updatesTtl,
  flushesDatabase: flushes(false),
  flushesAll: flushes(true),
  swaps,
  setsStrings: ({ keys }) => setsStrings(keys.countAt !== undefined),
  increments,
  setsDocuments,
  removesFromDocument,
  popsFirst,
  movesElement: movesElement(byEnd),
  movesLastElement: movesElement(() => EVENT.rpop),
  movesElements: movesElements(byEnd),
  movesMember,
  receivesMember,
  setsScores,
  getDeleteFields,
  incrementsField,
  setsElements: (command) => setsElements(familyOf(command)),
  updatesElementTtls: (command) => updatesElementTtls(familyOf(command)),
  addsEntry,
  releasesEntries,
  trims,
};

function kindOf(command: DataCommand, spec: FeedSpec): ChangeRuleKind {
  if (typeof spec === "string") {
    const source = NAMED_KINDS[spec];
    return typeof source === "function" ? source(command) : source;
  }
  switch (spec.kind) {
    case "sameAs":
      return sameAs(spec.name);
    case "setsString":
      return setsString(spec.valueAt);
    case "expiresElements":
      return expiresElements(familyOf(command), spec.unit.ms, spec.unit.isRelative);
  }
}

/**
 * Returns the rule of a command. Returns null if the command records nothing itself, because it
 * only reads, runs other commands, or changes no client data.
 */
export function ruleOf(command: DataCommand): ChangeRule | null {
  const { name, feed, events } = command;
  if (feed === undefined) return null;
  const kind = kindOf(command, feed);
  // Redis has no event for some stream commands, or for `PFDEBUG`, which sets a string.
  const named =
    typeof events === "object" ? events.name : command.group === "stream" ? name : "set";
  const isFixed = typeof named === "string";
  return {
    event: isFixed ? numberOf(named) : 0,
    record: isFixed
      ? kind.record
      : (changes, args, _event, before) =>
          kind.record(changes, args, numberOf(named(args)), before),
    before: kind.before ?? null,
    wantsPuts: kind.wantsPuts ?? false,
    affectsDatabases: kind.affectsDatabases ?? false,
  };
}

function numberOf(event: string): number {
  const number = EVENT[event as EventName] as number | undefined;
  invariant(number !== undefined, "every keyspace notification event has a change feed number");
  return number;
}
