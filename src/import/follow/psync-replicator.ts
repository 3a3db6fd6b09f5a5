// Continuous import with PSYNC: acts as a Redis replica, which loads a full copy and then replays
// the command stream. After an interruption, it resumes from the offset that is stored in Kvorum.
import { setTimeout as pause } from "node:timers/promises";
import { DbError } from "../../base/errors.ts";
import { bytesText } from "../../base/sizes.ts";
import { RDB_END_MARK_BYTES } from "../../commands/rdb/rdb-file-format.ts";
import { numberOf } from "../../client/replies.ts";
import { type ImportPlan, isTransient, withRetries } from "../context.ts";
import { loadKeys } from "../files/key-loader.ts";
import { RdbFile } from "../files/rdb-file.ts";
import { countText, keysText } from "../import-progress.ts";
import { librariesAt, requireLibraries } from "../libraries.ts";
import { ServerLink, ServerRejection } from "../server-link.ts";
import type { ReplayBatch } from "../replay/replay-batch.ts";
import { CommandReader } from "../replay/command-reader.ts";
import { type ImportJournal, newReplayState } from "../replay/import-journal.ts";
import { type ReplayFailure, CommandReplayer } from "../replay/command-replayer.ts";
import { CommandTranslator } from "../replay/command-translator.ts";
import type { ImportReport } from "../import-report.ts";
import { SourceBackoff } from "./backoff.ts";
import type { SourceReplicator, SourceWrites } from "./source-replicator.ts";
import { LagMeter } from "./lag-meter.ts";
import { resyncExpiries } from "./late-expiries.ts";
import { SourceLost, SourceSocket } from "./source-socket.ts";
import { type SourceState, sourceStateOf } from "./source-state.ts";

const ACKNOWLEDGE_MS = 100;
const POLL_MS = 5;
/**
 * After this time without a command, the journal (the position stored in Kvorum) records that all
 * replies were seen.
 */
const IDLE_MS = 200;
const RECONNECT_MS = 200;
/** The version announced to Valkey, which sends the newest RDB format that this version reads. */
const VALKEY_RELEASE = "9.0.0";
const RESTART_ADVICE = "use --replace --delete to start over with a full copy";
const COPY_ADVICE =
  "Check the Redis log for the cause, such as a failed save, or a client-output-buffer-limit " +
  "or repl-backlog-size that is too small";
const NEWER_ADVICE =
  "import without --follow, or follow keyspace notifications by connecting as a user without " +
  "permission to run PSYNC";
const STUCK_FAILOVER =
  "FAILOVER has paused all writes at Redis, but the import is its only replica and cannot " +
  "become the master: send FAILOVER ABORT to Redis";

/** A connection on which Redis has accepted PSYNC. */
interface PsyncSession {
  readonly socket: SourceSocket;
  /** The replication ID. */
  readonly replicationId: string;
  /** The offset at which the stream continues after a full resync. Null for a partial resync. */
  readonly copyOffset: number | null;
}

/** What is known about the source and the journal when replication starts. */
export interface PsyncStart {
  /** Whether the journal has a position in a stream. */
  readonly hasPosition: boolean;
  /** The approximate number of keys in the source. */
  readonly keys: number;
  /** Whether the source is a Kvorum cluster. */
  readonly isKvorum: boolean;
}

/** A {@link SourceReplicator} that uses PSYNC. */
export class PsyncReplicator implements SourceReplicator {
  readonly hasDeferredExpiries = true;
  readonly #plan: ImportPlan;
  readonly #journal: ImportJournal;
  readonly #report: ImportReport;
  readonly #source: ServerLink;
  readonly #keys: number;
  readonly #isKvorum: boolean;
  #hasPosition: boolean;
  #session: PsyncSession | null = null;
  #meter: LagMeter | null = null;
  #translator: CommandTranslator | null = null;
  #writesBefore = 0;
  /** Whether the last PSYNC may have made Redis fork, and why its connection ended. */
  #mayHaveForked = false;
  #disconnectReason = "";
  #isFailoverStuck = false;
  readonly #stopped = new AbortController();
  readonly #copyBackoff: SourceBackoff;

  constructor(plan: ImportPlan, journal: ImportJournal, report: ImportReport, start: PsyncStart) {
    this.#plan = plan;
    this.#journal = journal;
    this.#report = report;
    this.#source = new ServerLink("Redis", plan.source, 0);
    this.#hasPosition = start.hasPosition;
    this.#keys = start.keys;
    this.#isKvorum = start.isKvorum;
    this.#copyBackoff = new SourceBackoff({
      work: "full copies",
      advice: COPY_ADVICE,
      signal: AbortSignal.any([plan.signal, this.#stopped.signal]),
      print: (line) => report.line.print(line),
    });
  }

  get #isStopped(): boolean {
    return this.#stopped.signal.aborted;
  }

  get writes(): SourceWrites {
    const translator = this.#translator;
    const last = translator?.lastWrite.toUpperCase() ?? "";
    return { count: this.#writesBefore + (translator?.writes ?? 0), last };
  }

  get unverifiedReason(): string | null {
    return this.#journal.state.isInDoubt ? "Keys or commands may have failed" : null;
  }

  get lag(): string | null {
    return this.#translator === null
      ? null
      : (this.#meter?.textAt(this.#journal.point.offset) ?? null);
  }

  /** Sends PSYNC. @returns The reason why Redis rejected it, or null if it was accepted. */
  async connect(): Promise<string | null> {
    try {
      await withRetries(this.#report, async () => {
        // Proxies close the connection when they receive an unknown command.
        await this.#requestSync().catch((error: unknown) => {
          const wasClosed = error instanceof SourceLost && !this.#hasPosition;
          throw wasClosed
            ? new ServerRejection("Redis", "nothing (it closed the connection)")
            : error;
        });
      });
      return null;
    } catch (error) {
      if (error instanceof ServerRejection && !isTransient(error)) return error.message;
      throw error;
    }
  }

  async run(): Promise<void> {
    for (let isFirst = true; !this.#isStopped; isFirst = false) {
      try {
        const session =
          this.#session ?? (await withRetries(this.#report, () => this.#requestSync()));
        if (this.#isStopped) return session.socket.close();
        await this.#replicate(session, isFirst);
      } catch (error) {
        if (this.#isStopped) return;
        if (!(error instanceof SourceLost)) throw error;
        this.#disconnectReason = error.message;
        if (this.#mayHaveForked) continue;
        this.#report.onWait(error.message);
        await pause(RECONNECT_MS, undefined, { signal: this.#plan.signal });
      }
    }
  }

  async catchUp(): Promise<void> {
    const { signal } = this.#plan;
    for (;;) {
      const { stream, offset } = await withRetries(this.#report, () => this.#sourceState());
      const translator = this.#translator;
      const isFollowed = (): boolean =>
        translator !== null &&
        translator === this.#translator &&
        stream === this.#journal.state.stream;
      while (isFollowed() && this.#journal.point.offset < offset)
        await pause(POLL_MS, undefined, { signal });
      if (isFollowed()) return;
      await pause(RECONNECT_MS, undefined, { signal });
    }
  }

  async complete(): Promise<void> {
    if (this.#journal.state.hasLateExpiries) await resyncExpiries(this.#plan, this.#report);
    // The comparison covers only keys, so check the function libraries here.
    const { source, target } = this.#plan;
    const report = this.#report;
    const wanted = await librariesAt("Redis", source, report);
    if (wanted !== null) return requireLibraries(wanted, target, report);
    const { missingLibraries } = this.#journal.state;
    if (missingLibraries.length === 0) return;
    const present = await librariesAt("Kvorum", target, report);
    for (const name of missingLibraries) {
      if (present?.has(name) !== true)
        report.notCopied(`library ${name}: Kvorum rejected it`, name);
    }
  }

  async repair(): Promise<boolean> {
    return false;
  }

  stop(): void {
    this.#stopped.abort();
    this.#session?.socket.close();
    this.#source.close();
  }

  async #sourceState(): Promise<SourceState> {
    const state = await sourceStateOf(this.#source);
    if (this.#isKvorum) {
      // A Kvorum has a separate stream for each of its replicas.
      const { stream } = this.#journal.state;
      const offset = numberOf(await this.#source.call("REPLCONF", "OFFSET", stream));
      return { ...state, stream, offset };
    }
    if (Number.isNaN(state.offset))
      throw new DbError("NO_STATUS", "Redis does not report a replication offset in INFO");
    return state;
  }

  /** Queries the source for the lag meter, and keeps the import from blocking the source. */
  async #watchSource(socket: SourceSocket): Promise<SourceState> {
    const state = await this.#sourceState();
    if (state.isFailoverStuck && !this.#isFailoverStuck) this.#report.line.print(STUCK_FAILOVER);
    this.#isFailoverStuck = state.isFailoverStuck;
    // SHUTDOWN waits until each replica has acknowledged the last byte, or has disconnected.
    const hasAll = this.#translator !== null && this.#journal.point.offset >= state.offset;
    if (state.isShuttingDown && hasAll) socket.close("Redis is shutting down");
    return state;
  }

  /**
   * FAILOVER promotes the first replica whose acknowledged offset equals that of the master. To a
   * Redis source, the import therefore reports one byte less than it has applied, and never 0.
   */
  #acknowledgment(): string[] {
    const applied = this.#translator === null ? 0 : this.#journal.point.offset;
    return ["REPLCONF", "ACK", String(this.#isKvorum ? applied : Math.max(1, applied - 1))];
  }

  async #requestSync(): Promise<PsyncSession> {
    if (this.#mayHaveForked) await this.#copyBackoff.wait(this.#disconnectReason);
    this.#mayHaveForked = false;
    if (this.#isStopped) throw new DbError("CLOSED", "the import has stopped");
    const socket = await SourceSocket.open(this.#plan.source);
    const closeSocket = (): void => socket.close();
    this.#plan.signal.addEventListener("abort", closeSocket);
    try {
      // Errors are ignored, because these options are not required.
      await socket.call("REPLCONF", "capa", "eof", "capa", "psync2", "capa", "kvorum");
      await socket.call("REPLCONF", "version", VALKEY_RELEASE);
      const { state, point } = this.#journal;
      const continues = this.#hasPosition && state.stage === "following";
      const psync = [
        "PSYNC",
        ...(continues ? [state.stream, String(point.offset + 1)] : ["?", "-1"]),
      ];
      // Send an acknowledgment along with PSYNC. Until then a replica is at offset 0, which equals
      // the offset of a new master, so FAILOVER could choose the import.
      socket.sendAll(this.#isKvorum ? [psync] : [psync, this.#acknowledgment()]);
      this.#mayHaveForked = true;
      const line = await socket.line();
      const [word, replicationId = state.stream, offset] = line.split(" ");
      this.#mayHaveForked = word === "+FULLRESYNC";
      if (word !== "+FULLRESYNC" && !(continues && word === "+CONTINUE"))
        throw new ServerRejection("Redis", line.slice(1));
      this.#session = {
        socket,
        replicationId,
        copyOffset: word === "+CONTINUE" ? null : Number(offset),
      };
      return this.#session;
    } catch (error) {
      if (error instanceof SourceLost) this.#disconnectReason = error.message;
      socket.close();
      throw error;
    } finally {
      this.#plan.signal.removeEventListener("abort", closeSocket);
    }
  }

  /** Replicates until the connection ends. */
  async #replicate(
    { socket, replicationId, copyOffset }: PsyncSession,
    isFirst: boolean,
  ): Promise<void> {
    const journal = this.#journal;
    const report = this.#report;
    const meter = new LagMeter(() => this.#watchSource(socket));
    this.#meter = meter;
    // After a diskless full resync, Redis waits for an acknowledgment before it sends commands.
    const acknowledging = setInterval(() => socket.send(...this.#acknowledgment()), ACKNOWLEDGE_MS);
    let followingSinceMs = Infinity;
    try {
      if (copyOffset === null) this.#resume(replicationId);
      else await this.#fullResync(socket, replicationId, copyOffset, isFirst);
      followingSinceMs = performance.now();
      const replay = new CommandReplayer(journal, this.#plan, report, (failure) =>
        this.#fail(failure),
      );
      const reader = new CommandReader(socket.input);
      const translator = new CommandTranslator(
        reader,
        journal.point,
        this.#plan,
        report,
        journal.state,
      );
      translator.copiesIndexes = true;
      this.#translator = translator;
      report.line.clearWait();
      report.status = () => ({
        details: [`following: ${this.lag}`, `${countText(report.counts.commands)} commands`],
        fraction: null,
      });
      for (let batch; (batch = await this.#next(translator)) !== null;) {
        journal.state.isInDoubt ||= !report.isComplete;
        if (journal.state.hasExpiries) await journal.setReadable(false);
        await replay.apply(batch);
      }
    } finally {
      clearInterval(acknowledging);
      this.#copyBackoff.recordUptime(performance.now() - followingSinceMs);
      meter.close();
      socket.close();
      this.#writesBefore = this.writes.count;
      this.#session = null;
      this.#translator = null;
    }
  }

  /**
   * Returns the next batch. If the stream is idle or ending, the journal first records that all
   * replies were seen.
   */
  async #next(translator: CommandTranslator): Promise<ReplayBatch | null> {
    const next = translator.next();
    const continues = await Promise.race([
      next.then(
        () => !this.#plan.signal.aborted,
        () => false,
      ),
      pause(IDLE_MS, false, { ref: false }),
    ]);
    if (!continues) await this.#journal.settle();
    return next;
  }

  #resume(stream: string): void {
    const journal = this.#journal;
    // A new master confirms the history only up to the position that all lanes (connections to one
    // shard each) have reached. A lane that is ahead may have applied commands that it lacks.
    if (stream !== journal.state.stream && journal.hasUnevenLanes) {
      throw new DbError(
        "REFUSED",
        "cannot resume, because Redis has failed over to another master since the import was " +
          `killed: ${RESTART_ADVICE}`,
      );
    }
    journal.state.stream = stream;
    this.#report.line.print(`resuming at offset ${countText(journal.point.offset)}`);
  }

  async #fullResync(
    socket: SourceSocket,
    stream: string,
    offset: number,
    isFirst: boolean,
  ): Promise<void> {
    const journal = this.#journal;
    const report = this.#report;
    const { input } = socket;
    this.#requireResyncAllowed(stream, isFirst);
    report.status = () => ({ details: ["waiting for Redis to save its data"], fraction: null });
    const head = await socket.line();
    const endMarker = head.startsWith("$EOF:") ? head.slice(5) : null;
    if (endMarker === null && !/^\$\d+$/.test(head)) throw new SourceLost(head);
    const start = input.offset;
    const file = await RdbFile.open(input, NEWER_ADVICE);
    journal.state = { ...newReplayState(stream, "loading"), hasTimedFields: true };
    const database = Math.max(0, Number(file.auxFields.get("repl-stream-db") ?? 0));
    await journal.setReadable(false);
    await journal.restart({ offset, database }, this.#hasPosition || this.#plan.deletes);
    this.#hasPosition = true;
    report.clear();
    this.#showCopy(() => input.offset - start);
    const expiries = await loadKeys(file, { ...this.#plan, existing: "replace" }, report, true);
    const isWhole =
      endMarker === null
        ? input.offset - start === Number(head.slice(1))
        : (await input.parse(() => input.text(RDB_END_MARK_BYTES))) === endMarker;
    if (!isWhole) throw input.corruptError("the RDB data does not end at the expected position");
    journal.state = {
      ...journal.state,
      stage: "following",
      ...expiries,
      isInDoubt: !report.isComplete,
      missingLibraries: [...report.missingLibraries],
    };
    await journal.store();
    await journal.setReadable(!expiries.hasExpiries);
    report.line.print(report.summary);
  }

  /**
   * A full resync replaces all data in Kvorum. Without `--delete`, it is allowed only from the same
   * replication stream.
   */
  #requireResyncAllowed(stream: string, isFirst: boolean): void {
    const { state } = this.#journal;
    if (!this.#hasPosition || state.stage !== "following") return;
    if (stream === state.stream) {
      const advice = "a larger repl-backlog-size in Redis covers longer interruptions";
      this.#report.line.print(
        `Redis no longer has the writes since the interruption (${advice}): starting a new ` +
          "full copy",
      );
    } else if (!isFirst || !this.#plan.deletes) {
      const why = "it has restarted, is a different server, or has had no replica for too long";
      const detach = "run kvorum import --detach to keep the imported data";
      const choice = `Either ${RESTART_ADVICE}, or ${detach}`;
      throw new DbError(
        "REFUSED",
        `Redis cannot resume replication from Kvorum's position, because ${why}. Nothing was ` +
          `deleted. ${choice}`,
      );
    }
  }

  #showCopy(bytes: () => number): void {
    const { counts, line } = this.#report;
    const sinceSeconds = line.seconds;
    this.#report.status = () => {
      const all = Math.max(1, this.#keys, counts.copied);
      const fraction = counts.copied / all;
      const done = `copied ${countText(counts.copied)} of ${keysText(all)}`;
      return {
        details: [done, ...line.timeLeft(fraction, sinceSeconds), bytesText(bytes())],
        fraction,
      };
    };
  }

  async #fail({ command, error, isBeforePosition }: ReplayFailure): Promise<never> {
    let advice = "Kvorum has all earlier writes. Run the import again to resume at this command";
    if (isBeforePosition) {
      this.#journal.state.stage = "broken";
      await this.#journal.store();
      advice = `Redis and Kvorum have diverged: ${RESTART_ADVICE}`;
    }
    throw new DbError(
      "DIVERGED",
      `${command} succeeded in Redis but failed in Kvorum: ${error.message}. ${advice}`,
    );
  }
}
