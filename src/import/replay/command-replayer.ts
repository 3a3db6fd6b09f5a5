// Applies batches of source commands exactly once, as one concurrent transaction per lane (a
// connection to one shard). Lanes share a transaction if a command has keys in several of them.
// `import-journal.ts` stores their positions.
import { viewOf } from "../../base/bytes.ts";
import { DbError } from "../../base/errors.ts";
import { DATABASE_COUNT } from "../../storage/keyspace.ts";
import { Args } from "../../resp/args.ts";
import { CommandParser, embeddedLimits } from "../../resp/parser.ts";
import { type ReplyValue, textOf } from "../../resp/reply-reader.ts";
import { CommandBuffer } from "../command-buffer.ts";
import { isRejection, isDatabaseSelected, withRetries, type TargetPlan } from "../context.ts";
import { ScriptLoader } from "../script-loader.ts";
import { ServerLink, ServerRejection } from "../server-link.ts";
import type { ImportReport } from "../import-report.ts";
import { ALL_SLOTS, type ReplayBatch } from "./replay-batch.ts";
import type { ImportJournal } from "./import-journal.ts";
import { commandText } from "./command-translator.ts";

const LANE_CHECK_MS = 10_000;

/** A source command that failed in Kvorum. */
export interface ReplayFailure {
  /** The command as text, such as `INCR "visits"`. */
  readonly command: string;
  readonly error: DbError;
  /** Whether the stored position is already past the command, so that it cannot be retried. */
  readonly isBeforePosition: boolean;
}

/** The transaction of one group of lanes. */
interface LaneTransaction {
  readonly lanes: readonly number[];
  readonly commands: CommandBuffer;
  /** For each reply, the index of its command in the batch, or -1 for an inserted command. */
  readonly indexes: number[];
  database: number;
}

/** Applies batches to Kvorum, one at a time. */
export class CommandReplayer {
  readonly #journal: ImportJournal;
  readonly #plan: TargetPlan;
  readonly #report: ImportReport;
  readonly #onFailure: (failure: ReplayFailure) => Promise<void> | void;
  #scripts = new ScriptLoader();
  #lanesCheckedMs = performance.now();

  /** @param onFailure Throws to stop the replay. Otherwise the replay continues. */
  constructor(
    journal: ImportJournal,
    plan: TargetPlan,
    report: ImportReport,
    onFailure: (failure: ReplayFailure) => Promise<void> | void,
  ) {
    this.#journal = journal;
    this.#plan = plan;
    this.#report = report;
    this.#onFailure = onFailure;
  }

  async apply(batch: ReplayBatch): Promise<void> {
    const journal = this.#journal;
    this.#report.signal.throwIfAborted();
    if (performance.now() - this.#lanesCheckedMs > LANE_CHECK_MS) {
      this.#lanesCheckedMs = performance.now();
      await journal.reassignLanes();
    }
    const { standalone } = batch;
    for (const code of batch.scripts) await this.#scripts.load(code, journal.link(0), this.#report);
    if (standalone?.name === "SCRIPT FLUSH") this.#scripts = new ScriptLoader();
    if (standalone === null || batch.count > 0) await this.#applyRange(batch, 0, batch.count);
    if (
      standalone !== null &&
      !journal.lanes.all.some((lane) => journal.offsetOf(lane) >= standalone.end.offset)
    ) {
      using link = new ServerLink(
        "Kvorum",
        journal.target,
        this.#targetDatabaseOf(standalone.end.database),
      );
      try {
        await withRetries(this.#report, () => standalone.run(link));
        this.#report.counts.commands++;
      } catch (error) {
        if (!isRejection(error)) throw error;
        await this.#onFailure({ command: standalone.name, error, isBeforePosition: false });
      }
      await journal.store(standalone.end);
    }
    this.#report.line.clearWait();
  }

  /** If Kvorum rejects a transaction, the range is halved until it fits or one command remains. */
  async #applyRange(batch: ReplayBatch, from: number, end: number): Promise<void> {
    const journal = this.#journal;
    const last = batch.pointAt(end);
    const transactions = this.#transactionsOf(batch, from, end);
    if (transactions.length === 0) return journal.store(last);
    const point = transactions.length === 1 ? last : batch.pointAt(from);
    const results = await Promise.allSettled(
      transactions.map((transaction) =>
        journal.commit(transaction.lanes, transaction.commands, point, last.offset),
      ),
    );
    let rejection: DbError | null = null;
    for (const [at, result] of results.entries()) {
      if (result.status === "rejected") continue;
      const { indexes } = transactions[at]!;
      for (let place = 0; place < indexes.length; place++) {
        const error = errorOf(result.value[place], batch, indexes[place]!);
        if (error !== null) {
          await this.#onFailure({
            command: textAt(batch, indexes[place]!),
            error,
            isBeforePosition: true,
          });
        } else if (indexes[place] !== -1) this.#report.counts.commands++;
      }
    }
    for (const result of results) {
      if (result.status === "fulfilled") continue;
      if (!isRejection(result.reason)) throw result.reason;
      rejection = result.reason;
    }
    if (rejection === null) journal.point = last;
    else if (end - from > 1) {
      const middle = (from + end) >>> 1;
      await this.#applyRange(batch, from, middle);
      await this.#applyRange(batch, middle, end);
    } else if (await this.#reassignLaneOf(batch, from)) await this.#applyRange(batch, from, end);
    else {
      await this.#onFailure({
        command: textAt(batch, from),
        error: rejection,
        isBeforePosition: false,
      });
      await journal.store(last);
    }
  }

  #reassignLaneOf(batch: ReplayBatch, index: number): Promise<boolean> {
    const slot = batch.slots[batch.slotStart(index)]!;
    return slot === ALL_SLOTS ? this.#journal.reassignLanes() : this.#journal.reassignLaneOf(slot);
  }

  #transactionsOf(batch: ReplayBatch, from: number, end: number): LaneTransaction[] {
    const journal = this.#journal;
    const { lanes, database: journalDatabase } = journal;
    const groups = this.#groupsOf(batch, from, end);
    const transactions = new Map<number, LaneTransaction>();
    const select = (transaction: LaneTransaction, database: number): void => {
      if (transaction.database === database) return;
      transaction.commands.add("SELECT", String(database));
      transaction.indexes.push(-1);
      transaction.database = database;
    };
    for (let index = from; index < end; index++) {
      const lane = this.#pendingLaneOf(batch, index);
      if (lane === null) continue;
      const group = groups[lane]!;
      let transaction = transactions.get(group);
      if (transaction === undefined) {
        const own = lanes.all.filter((each) => groups[each] === group);
        transaction = {
          lanes: own,
          commands: new CommandBuffer().add("MULTI"),
          indexes: [],
          database: journalDatabase,
        };
        transactions.set(group, transaction);
      }
      if (batch.slots[batch.slotStart(index)] === ALL_SLOTS) {
        // Delete the position keys first, because SWAPDB would move them to another database.
        select(transaction, journalDatabase);
        transaction.commands.addArgs(["DEL", ...lanes.all.map((each) => lanes.keyOf(each))]);
        transaction.indexes.push(-1);
      }
      select(transaction, this.#targetDatabaseOf(batch.databases[index]!));
      transaction.commands.addFrom(batch.commands, index);
      transaction.indexes.push(index);
    }
    for (const transaction of transactions.values()) select(transaction, journalDatabase);
    return [...transactions.values()];
  }

  /** Returns a group number for each lane. Lanes that share a command are in the same group. */
  #groupsOf(batch: ReplayBatch, from: number, end: number): number[] {
    const { lanes } = this.#journal;
    let groups = lanes.all;
    for (let index = from; index < end && lanes.count > 1; index++) {
      const lane = this.#pendingLaneOf(batch, index);
      if (lane === null) continue;
      const start = batch.slotStart(index);
      if (batch.slots[start] === ALL_SLOTS) return groups.fill(0);
      for (let at = start + 1; at < batch.slotEnds[index]!; at++) {
        const [own, other] = [groups[lane]!, groups[lanes.of(batch.slots[at]!)]!];
        if (own !== other) groups = groups.map((group) => (group === other ? own : group));
      }
    }
    return groups;
  }

  /** Returns the lane of a command's first key, or null if that lane has already applied it. */
  #pendingLaneOf(batch: ReplayBatch, index: number): number | null {
    const slot = batch.slots[batch.slotStart(index)]!;
    const lane = slot === ALL_SLOTS ? 0 : this.#journal.lanes.of(slot);
    return batch.offsets[index]! < this.#journal.offsetOf(lane) ? null : lane;
  }

  /**
   * Returns the database to run a command in. A command that the source ran in an excluded database
   * gets here only if it affects others, so it runs in the journal's database.
   */
  #targetDatabaseOf(database: number): number {
    return isDatabaseSelected(this.#plan, database) && database < DATABASE_COUNT
      ? database
      : this.#journal.database;
  }
}

/** The failure that a reply reports, if any. */
function errorOf(reply: ReplyValue | undefined, batch: ReplayBatch, index: number): DbError | null {
  if (reply?.kind === "error") return new ServerRejection("Kvorum", textOf(reply));
  // RedisJSON replicates these commands only if they took effect, and null means that they did not.
  if (reply?.kind !== "nil" || !/^JSON\.(SET|MERGE) /.test(textAt(batch, index))) return null;
  return new DbError("REFUSED", "its path or its condition does not match the document in Kvorum");
}

function textAt(batch: ReplayBatch, index: number): string {
  if (index === -1) return "SELECT";
  const bytes = batch.commands.at(index);
  const args = new Args();
  args.setMemory(bytes, viewOf(bytes));
  new CommandParser(embeddedLimits()).parse(bytes, 0, bytes.length, args);
  const database = batch.databases[index]!;
  return `${commandText(args)}${database === 0 ? "" : ` in database ${database}`}`;
}
