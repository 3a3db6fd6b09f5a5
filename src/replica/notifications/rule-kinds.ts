// The kinds of keyspace notification rules, each shared by similar commands. A rule derives events
// from the state of keys before and after a command. event-rules.ts binds the rules to commands.
import { integerArgument } from "../../commands/arguments.ts";
import type { CommandContext } from "../../commands/command.ts";
import { eventRanks } from "../../commands/internal/event-ranks.ts";
import { delayedCount } from "../../commands/rdb/delayed-payload.ts";
import { storedEventOf } from "../../commands/internal/value-transfer.ts";
import { lastMultiSet } from "../../commands/json/last-multi-set.ts";
import { ConsumerGroup } from "../../commands/streams/consumer-group.ts";
import { StreamCursor } from "../../commands/streams/stream-cursor.ts";
import { xreadgroupCommand } from "../../commands/streams/xreadgroup.ts";
import { countedKeys, keywordKeysAt } from "../../commands/table.ts";
import { lastWrite } from "../../commands/streams/last-write.ts";
import { parseTimedOptions } from "../../commands/element-expiry/element-options.ts";
import type { ExpiringFamily } from "../../commands/element-expiry/expiry-commands.ts";
import { DATABASE_COUNT, NO_EXPIRY, RecordType } from "../../storage/keyspace.ts";
import type { Args } from "../../resp/args.ts";
import type { EventClass } from "./event-classes.ts";
import type { KeyEvents } from "./key-events.ts";
import type { FindFields } from "./observed-fields.ts";
import { elements, type Measure, ObservedKey } from "./observed-key.ts";

/** Determines the keyspace notifications of a command. */
export interface EventRule {
  /**
   * The event for the key that the command writes, or for the keys that it removes if it writes
   * none.
   */
  readonly name: EventNameSource;
  /** Captures the keys that the command may change, before it runs. */
  readonly keys: (context: CommandContext, args: Args) => readonly ObservedKey[];
  /** For a hash command, finds the fields that its events list. */
  readonly fields?: FindFields;
  /**
   * Emits the events after the command has run. `hasWritten` is true if any key has a new version.
   */
  readonly emit: (
    events: KeyEvents,
    keys: readonly ObservedKey[],
    hasWritten: boolean,
    args: Args,
  ) => void;
}

type KeySelector = EventRule["keys"];
type EmitEvents = EventRule["emit"];
/** An event name, or a function that derives it from the arguments. */
type EventNameSource = string | ((args: Args) => string);

const stream = new StreamCursor();
const group = new ConsumerGroup(stream);

// ---- finding the keys

/** Captures the keys in the given arguments. Repeated keys share one object. */
function captureKeys(
  context: CommandContext,
  args: Args,
  indexes: Iterable<number>,
  measure: Measure | null = null,
): ObservedKey[] {
  const seen = new Map<string, ObservedKey>();
  return Array.from(indexes, (index) => {
    const { buffer, byteOffset, length } = args.bytesAt(index);
    const name = Buffer.from(buffer, byteOffset, length).toString("latin1");
    const key = seen.get(name) ?? new ObservedKey(context, args, index, context.database, measure);
    seen.set(name, key);
    return key;
  });
}

function* range(first: number, end: number, step = 1): Generator<number> {
  for (let index = first; index < end; index += step) yield index;
}

/**
 * Returns the database in an argument, or the current database if the argument is not a valid one.
 */
export function databaseAt(context: CommandContext, args: Args, index: number): number {
  const database = index < args.count ? integerArgument(args, index) : -1;
  return database >= 0 && database < DATABASE_COUNT ? database : context.database;
}

/** Selects the key in one argument. An index of 0, or beyond the last argument, selects none. */
export function at(
  find: number | ((args: Args) => number),
  measure: Measure | null = null,
): KeySelector {
  return (context, args) => {
    const index = typeof find === "number" ? find : find(args);
    return index === 0 || index >= args.count
      ? []
      : [new ObservedKey(context, args, index, context.database, measure)];
  };
}

/** Selects the keys from index `first` on, except for the last `trailing` arguments. */
export function from(first: number, step = 1, trailing = 0): KeySelector {
  return (context, args) => captureKeys(context, args, range(first, args.count - trailing, step));
}

/** Selects the keys from index `first` to index `last`. */
export function between(first: number, last: number, step = 1): KeySelector {
  return (context, args) => captureKeys(context, args, range(first, last + 1, step));
}

/** Selects the keys that follow a count argument. */
export function counted(countAt: number, step = 1): KeySelector {
  return (context, args) => {
    const end = countAt + 1 + countedKeys(args, countAt, step) * step;
    return captureKeys(context, args, range(countAt + 1, end, step));
  };
}

/** Returns the index of the first argument that matches one of the keywords, or 0 if none does. */
export function indexOfKeyword(args: Args, words: readonly string[], first: number): number {
  for (const index of range(first, args.count)) {
    if (words.some((word) => args.is(index, word))) return index;
  }
  return 0;
}

// ---- emitting the events

function nameOf(name: EventNameSource, args: Args): string {
  return typeof name === "string" ? name : name(args);
}

/** Whether a command has written or removed its key. */
export function hasChanged(key: ObservedKey, hasWritten: boolean): boolean {
  return hasWritten || (key.was === "live" && !key.isLive);
}

/** Emits one event if the key changed, followed by `del` if its last element was removed. */
export function changes(
  eventClass: EventClass,
  name: EventNameSource,
  keys: KeySelector = at(1),
): EventRule {
  const emit: EmitEvents = (events, all, hasWritten, args) => {
    // A command with several keys acts on the first one that exists.
    const key = all.find(({ was }) => was === "live") ?? all[0];
    if (key === undefined || !hasChanged(key, hasWritten)) return;
    events.emitWrite(key, eventClass, nameOf(name, args));
  };
  return { name, keys, emit };
}

/** Emits one event for each key that `JSON.MSET` has written. */
export const setsDocuments: EventRule = {
  name: "json.mset",
  keys: from(1, 3),
  emit(events, keys, hasWritten) {
    if (!hasWritten) return;
    const indexes = [...lastMultiSet.triples, ...lastMultiSet.wholeKeys];
    const written = new Set(indexes.map((index) => keys[(index - 1) / 3]!));
    for (const key of keys) {
      if (written.delete(key)) events.emitWrite(key, "d", "json.mset");
      eventRanks.advance();
    }
  },
};

/** Emits one event if a result was stored, or only `del` if the key was removed instead. */
export function stores(
  eventClass: EventClass,
  name: EventNameSource,
  keys: KeySelector = at(1),
): EventRule {
  const emit: EmitEvents = (events, [key], hasWritten, args) => {
    if (key === undefined) return;
    // Generic commands (class `g`) do not replace the value.
    if (hasWritten && eventClass !== "g") events.emitOverwrite(key);
    if (hasWritten) events.emitWrite(key, eventClass, nameOf(name, args));
    else if (!key.isLive) events.emitRemoval(key);
  };
  return { name, keys, emit };
}

/** Emits `del` for each removed key that existed. */
export const removes: EventRule = {
  name: "del",
  keys: from(1),
  emit(events, keys) {
    for (const key of keys) {
      if (!key.isLive) events.emitRemoval(key);
      eventRanks.advance();
    }
  },
};

/**
 * Emits the event `name` for each key, and `expire` if a TTL is given.
 *
 * @param name Any name other than `set` means that the value is modified rather than overwritten.
 */
export function sets(
  keys: KeySelector,
  isTimed: (args: Args) => boolean,
  name: EventNameSource = "set",
): EventRule {
  const emit: EmitEvents = (events, all, hasWritten, args) => {
    const getsExpiry = hasWritten && isTimed(args);
    for (const key of all) {
      if (hasWritten) {
        if (name === "set") events.emitOverwrite(key);
        events.emitIfNew(key);
        events.emit(key, "$", nameOf(name, args));
        if (getsExpiry && key.hasExpiry) events.emit(key, "g", "expire");
      } else if (!key.isLive) events.emitRemoval(key);
      eventRanks.advance();
    }
  };
  return { name, keys, emit };
}

const EXPIRY_WORDS = ["EX", "PX", "EXAT", "PXAT"];
/** For {@link sets}: the command always sets a TTL. */
export const always = (): boolean => true;
/**
 * For {@link sets}: the command sets a TTL if it has an option such as `EX` from index `first` on.
 */
export const timedFrom =
  (first: number) =>
  (args: Args): boolean =>
    indexOfKeyword(args, EXPIRY_WORDS, first) > 0;

/** Emits `new` for a key, even if it replaced an existing one. */
function replaced(events: KeyEvents, key: ObservedKey): void {
  if (key.was === "live") key.was = "missing";
  events.emitIfNew(key);
}

/** Returns the rule for a command that copies or restores a value into a key. */
export function receivesValue(name: string, keys: KeySelector): EventRule {
  const emit: EmitEvents = (events, [key], hasWritten) => {
    if (!hasWritten) {
      if (!key!.isLive) events.emitRemoval(key!);
      return;
    }
    const { was } = key!;
    replaced(events, key!);
    eventRanks.advance();
    events.emit(key!, "g", name);
    events.emitOverwrite(key!, was);
  };
  return { name, keys, emit };
}

/** Returns the rule for a command that moves a value from one key to another. */
export function moves(name: string, keys: KeySelector): EventRule {
  const emit: EmitEvents = (events, [source, target], hasWritten) => {
    if (!hasWritten) return;
    const { was } = target!;
    replaced(events, target!);
    events.emit(source!, "g", `${name}_from`);
    events.emit(target!, "g", `${name}_to`);
    events.emitOverwrite(target!, was);
  };
  return { name: `${name}_to`, keys, emit };
}

/** Returns the rule for a command that moves an element between lists, or within one list. */
export function movesElement(pop: EventNameSource, push: EventNameSource): EventRule {
  const emit: EmitEvents = (events, [source, target], hasWritten, args) => {
    if (!hasWritten) return;
    events.emitWrite(target!, "l", nameOf(push, args));
    events.emitWrite(source!, "l", nameOf(pop, args));
  };
  return { name: push, keys: between(1, 2), emit };
}

/** The rule for `SMOVE`. The destination may already have had the member. */
export const movesMember: EventRule = {
  name: "sadd",
  keys: (context, args) => [
    new ObservedKey(context, args, 1, context.database, elements),
    new ObservedKey(context, args, 2, context.database, elements),
  ],
  emit(events, [source, target]) {
    if (source!.growth < 0) events.emitWrite(source!, "s", "srem");
    if (target!.growth > 0) events.emitWrite(target!, "s", "sadd");
  },
};

/** The rule for the destination's half of `SMOVE`. */
export const receivesMember: EventRule = {
  name: "sadd",
  keys: at(2, elements),
  emit(events, [target]) {
    if (target!.growth > 0) events.emitWrite(target!, "s", "sadd");
  },
};

/** The rule for `kvorum.store-value`, whose arguments describe the event. */
export const storesValue: EventRule = {
  name: (args) => storedEventOf(args).name,
  keys: at(1),
  emit(events, keys, hasWritten, args) {
    const { kind, class: eventClass, name } = storedEventOf(args);
    if (kind === "leaves") events.emit(keys[0]!, eventClass, name);
    else if (kind === "arrives") receivesValue(name, at(1)).emit(events, keys, hasWritten, args);
    else ({ changes, stores })[kind](eventClass, name).emit(events, keys, hasWritten, args);
  },
};

/**
 * Returns the rule for setting the TTL of elements, which deletes them if it has already passed.
 */
export function updatesElementTtls(letter: "h" | "s" | "z", name: string): EventRule {
  const emit: EmitEvents = (events, [key], hasWritten) => {
    if (!hasChanged(key!, hasWritten)) return;
    const removal = letter === "h" ? "hdel" : `${letter}rem`;
    events.emitWrite(key!, letter, key!.growth < 0 ? removal : name);
  };
  return { name, keys: at(1, elements), emit };
}

/**
 * Returns the rule for adding members with an optional TTL, which deletes them if it has passed.
 */
export function addsTimed({ letter, setter }: ExpiringFamily): EventRule {
  const name = `${letter}add`;
  const emit: EmitEvents = (events, [key], hasWritten, args) => {
    if (!hasChanged(key!, hasWritten)) return;
    const hasLost = key!.growth < 0;
    events.emitWrite(key!, letter, hasLost ? `${letter}rem` : name);
    const options = parseTimedOptions(args, setter, key!.context);
    const isTimed = typeof options !== "string" && options.expireAtMs > NO_EXPIRY;
    if (isTimed && !hasLost) events.emit(key!, letter, `${letter}expire`);
  };
  return { name, keys: at(1, elements), emit };
}

/** The rule for `XADD`, which may also trim the stream. */
export const addsEntry: EventRule = {
  name: "xadd",
  keys: at(1, elements),
  emit(events, [key], hasWritten) {
    if (!hasWritten || lastWrite.isRepeated) return;
    const isVisible = lastWrite.delayedId.isZero;
    events.emitWrite(key!, "t", isVisible ? "xadd" : "xdelay");
    if (key!.growth < (isVisible ? 1 : 0)) events.emit(key!, "t", "xtrim");
  },
};

/** The rule for commands that delete stream entries. */
export const deletesEntries: EventRule = {
  name: "xdel",
  keys: at(1, (context, args, index) => {
    const ref = context.keyspace.peek(context.database, args.view, args.offset(1), args.length(1));
    return elements(context, args, index) + (ref === 0 ? 0 : delayedCount(context, args, ref));
  }),
  emit(events, [key]) {
    if (key!.growth < 0) events.emit(key!, "t", "xdel");
  },
};

/** Measures the number of consumers in the group that the argument at `groupAt` names. */
export function consumers(groupAt: number): Measure {
  return (context, args, index) => {
    const { keyspace, database } = context;
    const ref = keyspace.peek(database, args.view, args.offset(index), args.length(index));
    if (ref === 0 || keyspace.typeOf(ref) !== RecordType.stream) return 0;
    stream.open(context, args, index, ref);
    return group.find(args, groupAt) ? group.consumerCount : 0;
  };
}

/** Returns the rule for a command that implicitly creates a consumer on its first read or claim. */
export function mayCreateConsumer(keys: KeySelector): EventRule {
  const emit: EmitEvents = (events, all) => {
    eventRanks.advance();
    for (const key of all) {
      if (key.growth > 0) events.emit(key, "t", "xgroup-createconsumer");
    }
  };
  return { name: "xgroup-createconsumer", keys, emit };
}

/** Captures the streams of `XREADGROUP`, with the number of consumers in its group. */
export function readStreams(context: CommandContext, args: Args): ObservedKey[] {
  const first = keywordKeysAt(xreadgroupCommand.keys, args);
  if (first === 0) return [];
  const end = first + Math.floor((args.count - first) / 2);
  return [...new Set(captureKeys(context, args, range(first, end), consumers(2)))];
}

/** The rule for the leader's internal command that removes expired keys and elements. */
export const expires: EventRule = {
  name: "expired",
  keys: (context, args) =>
    Array.from(
      range(1, args.count),
      (index) => new ObservedKey(context, args, index, context.database, elements),
    ),
  emit(events, keys) {
    for (const key of keys) {
      if (key.was !== "live") events.emitRemoval(key);
      else if (key.growth < 0) events.emitElementsExpired(key);
      else events.emitIfSwept(key);
    }
  },
};

/** The rule for the leader's internal command that evicts keys. */
export const evicts: EventRule = {
  name: "evicted",
  keys: from(1, 2),
  emit(events, keys) {
    for (const key of keys) if (!key.isLive) events.emitRemoval(key, "e", "evicted");
  },
};
