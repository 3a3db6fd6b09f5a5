// Turns a source's command stream into batches for Kvorum: filters the commands by database,
// rewrites them, and determines their hash slots.
import { slotOf } from "../../base/slot.ts";
import type { DataCommand, KeySpecification } from "../../commands/command.ts";
import { usesUndeclaredKeys } from "../../commands/internal/operation-keys.ts";
import { CommandTable, dataCommands, visitKeys } from "../../commands/table.ts";
import { DATABASE_COUNT } from "../../storage/keyspace.ts";
import type { Args } from "../../resp/args.ts";
import { defaultLimits } from "../../resp/parser.ts";
import { quoted } from "../../terminal/reply-format.ts";
import { UNSUPPORTED_DATABASE, isDatabaseSelected, type TargetPlan } from "../context.ts";
import type { ImportReport } from "../import-report.ts";
import { ALL_SLOTS, ReplayBatch, type StandaloneStep, type StreamPoint } from "./replay-batch.ts";
import type { CommandReader } from "./command-reader.ts";
import { skipSearchCommand } from "./search-commands.ts";
import { failingStep, longSetStep, scriptingStep } from "./standalone-steps.ts";
import { type ExpiryFlags, expiryOfSet, isDuplicateXadd, rewrites } from "./rewrites.ts";

const BATCH_COMMANDS = 4_000;
const BATCH_BYTES = 1024 * 1024;
/** A source transaction stays in one batch up to this multiple of the batch limits. */
const TRANSACTION_BATCHES_MAX = 16;

const table = new CommandTable(dataCommands);
const FIRST_KEY: KeySpecification = { first: 1, last: 1, step: 1 };
/** These commands change no data. PFCOUNT is replicated only for the count that Redis caches. */
const IGNORED_COMMANDS = new Set([
  "multi",
  "exec",
  "ping",
  "replconf",
  "publish",
  "spublish",
  "pfcount",
]);
const SCRIPTS = new Set(["eval", "evalsha"]);
const DATABASE_COMMANDS = new Set(["flushall", "flushdb", "swapdb", "move", "copy"]);
/** A server also sends these commands without a client write, for expired or evicted data. */
const REMOVALS = new Set(["del", "unlink", "hdel"]);

/** Reads a command stream from a given position, and produces batches. */
export class CommandTranslator {
  /** The number of commands so far that only a client can have caused. */
  writes = 0;
  /** The name of the last such command. */
  lastWrite = "";
  /** Whether the import ends by creating the search indexes that the source has then. */
  copiesIndexes = false;
  readonly #reader: CommandReader;
  readonly #plan: TargetPlan;
  readonly #report: ImportReport;
  readonly #expiryFlags: ExpiryFlags;
  /** Added to an offset of the input to get the offset in the source's stream. */
  readonly #shift: number;
  #database: number;
  #batch = new ReplayBatch();
  /** The source offset before the current command. */
  #offset = 0;

  /** @param start The stream position that the reader is at. */
  constructor(
    reader: CommandReader,
    start: StreamPoint,
    plan: TargetPlan,
    report: ImportReport,
    expiryFlags: ExpiryFlags,
  ) {
    this.#reader = reader;
    this.#plan = plan;
    this.#report = report;
    this.#expiryFlags = expiryFlags;
    this.#shift = start.offset - reader.input.offset;
    this.#database = start.database;
  }

  /** Waits for a command, and returns the buffered ones up to the batch limits. Null at the end. */
  async next(): Promise<ReplayBatch | null> {
    const reader = this.#reader;
    const batch = new ReplayBatch();
    this.#batch = batch;
    const first = reader.input.offset;
    for (;;) {
      this.#offset = reader.input.offset + this.#shift;
      const limitFactor = reader.isInTransaction ? TRANSACTION_BATCHES_MAX : 1;
      const isFull =
        batch.count >= limitFactor * BATCH_COMMANDS ||
        reader.input.offset - first >= limitFactor * BATCH_BYTES;
      if (isFull) break;
      if (reader.next()) {
        const standalone = this.#add(reader.args);
        if (standalone === null) continue;
        const end = { offset: reader.input.offset + this.#shift, database: this.#database };
        batch.standalone = { ...standalone, end };
        break;
      }
      if (reader.input.offset > first && !reader.isInTransaction) break;
      if (!(await reader.waitForMore())) return null;
    }
    batch.addPoint(this.#offset, this.#database);
    return batch;
  }

  /**
   * Adds a command to the batch, or skips it. If it cannot be part of a transaction, returns the
   * standalone step that replaces it.
   */
  #add(args: Args): StandaloneStep | null {
    const known = table.lookup(args.bytes, args.offset(0), args.length(0));
    const name = known?.name ?? args.text(0).toLowerCase();
    if (name === "select" && args.count === 2) this.#database = Number(args.text(1));
    if (name === "select" || IGNORED_COMMANDS.has(name)) return null;
    if (name === "function") this.#recordWrite(name);
    if (name === "function" || name === "script") return scriptingStep(args);
    if (name === "eval" && args.count > 1) this.#batch.scripts.push(Buffer.from(args.bytesAt(1)));
    if (DATABASE_COMMANDS.has(name) && this.#involvesExcludedDatabase(name, args)) {
      return this.#addDatabaseCommand(name, args);
    }
    if (!this.#isImported(this.#database)) return null;
    if (!REMOVALS.has(name)) this.#recordWrite(name);
    if (known === undefined && skipSearchCommand(name, args, this.#report, this.copiesIndexes))
      return null;
    if (name === "xadd" && isDuplicateXadd(args)) return null;
    if (name === "set" && args.count > 2 && args.length(2) > defaultLimits.argumentBytesMax) {
      return longSetStep(args, expiryOfSet(args, this.#expiryFlags));
    }
    const command = known ?? subcommandOf(name, args);
    const { commands } = this.#batch;
    if (rewrites.get(name)?.(args, commands, this.#expiryFlags) !== true) {
      if (command === undefined && !SCRIPTS.has(name)) {
        return failingStep(commandText(args), "Kvorum does not support this command", name);
      }
      commands.addEncoded(args.bytes, args.view, this.#reader.start, this.#reader.input.at);
    }
    const mayAccessAnyKey =
      SCRIPTS.has(name) || (command !== undefined && usesUndeclaredKeys(command, args));
    this.#addSlots(mayAccessAnyKey ? null : (command?.keys ?? FIRST_KEY));
    return null;
  }

  #recordWrite(name: string): void {
    this.writes++;
    this.lastWrite = name;
  }

  /** Records the slots and position of a command. @param keys Null if it may access any key. */
  #addSlots(keys: KeySpecification | null): void {
    const batch = this.#batch;
    const before = batch.slots.length;
    if (keys !== null) visitKeys(keys, this.#reader.args, this.#addSlot);
    if (batch.slots.length === before) batch.slots.push(ALL_SLOTS);
    batch.slotEnds.push(batch.slots.length);
    batch.addPoint(this.#offset, this.#database);
  }

  readonly #addSlot = (index: number): boolean => {
    const { args } = this.#reader;
    this.#batch.slots.push(slotOf(args.view, args.offset(index), args.length(index)));
    return true;
  };

  /** Whether a database is imported. Reports a selected database that Kvorum does not support. */
  #isImported(database: number): boolean {
    if (!isDatabaseSelected(this.#plan, database)) return false;
    if (database < DATABASE_COUNT) return true;
    this.#report.notCopied(
      `the keys of database ${database}: ${UNSUPPORTED_DATABASE}`,
      `database ${database}`,
    );
    return false;
  }

  #involvesExcludedDatabase(name: string, args: Args): boolean {
    if (name === "flushall")
      return this.#plan.database !== null || this.#database >= DATABASE_COUNT;
    const named = [this.#database, ...databasesOf(name, args)];
    return named.some((each) => !isDatabaseSelected(this.#plan, each) || each >= DATABASE_COUNT);
  }

  /** Handles a command that names an excluded database, or was sent in one. */
  #addDatabaseCommand(name: string, args: Args): StandaloneStep | null {
    const [first = this.#database, second = this.#database] = databasesOf(name, args);
    const [to, from] = [this.#isImported(first), this.#isImported(second)];
    const key = Buffer.from(args.bytesAt(Math.min(1, args.count - 1)));
    const onlyDatabase = this.#plan.database;
    if (name === "flushall" || (name === "swapdb" && to && from)) {
      this.#recordWrite(name);
      if (name === "flushall" && onlyDatabase !== null) this.#batch.commands.add("FLUSHDB");
      else
        this.#batch.commands.addEncoded(
          args.bytes,
          args.view,
          this.#reader.start,
          this.#reader.input.at,
        );
      this.#addSlots(null);
    } else if (to || (name === "swapdb" && from)) {
      return failingStep(
        commandText(args),
        "it brings in keys from a database that is not being imported",
      );
    } else if (name === "move" && from) {
      this.#recordWrite(name);
      this.#batch.commands.add("DEL", key);
      this.#addSlots(FIRST_KEY);
    }
    return null;
  }
}

function subcommandOf(name: string, args: Args): DataCommand | undefined {
  if (args.count < 2) return undefined;
  return table.lookupSubcommand(name, args.bytes, args.offset(1), args.length(1));
}

/** Returns the databases that a command names: a key's destination, or the two to swap. */
function databasesOf(name: string, args: Args): number[] {
  const numberAt = (index: number): number => (index < args.count ? Number(args.text(index)) : 0);
  if (name === "swapdb") return [numberAt(1), numberAt(2)];
  if (name === "move") return [numberAt(2)];
  if (name !== "copy") return [];
  for (let at = 3; at < args.count; at++) {
    if (args.is(at, "DB")) return [numberAt(at + 1)];
  }
  return [];
}

/** Formats a command for messages, without its values: `INCR "visits"`. */
export function commandText(args: Args): string {
  const name = quoted(args.bytesAt(0).subarray(0, 40)).slice(1, -1).toUpperCase();
  if (args.count < 2) return name;
  const keyAt = name === "XGROUP" && args.count > 2 ? 2 : 1;
  return `${name} ${quoted(args.bytesAt(keyAt).subarray(0, 200))}`;
}
