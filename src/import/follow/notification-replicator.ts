// Continuous import from a Redis that rejects PSYNC: subscribes to keyspace notifications and
// copies each changed key again. A full copy covers the changes that cause no notification or were
// missed while disconnected.
import { setTimeout as pause } from "node:timers/promises";
import { DbError } from "../../base/errors.ts";
import { DATABASE_COUNT } from "../../storage/keyspace.ts";
import { itemsOf, ReplyReader, type ReplyValue, textOf } from "../../resp/reply-reader.ts";
import { infoFieldsOf } from "../../client/replies.ts";
import {
  type ImportContext,
  type ImportPlan,
  isDatabaseSelected,
  keyText,
  withRetries,
} from "../context.ts";
import { copyKey } from "../copy-key.ts";
import { countText, keysText } from "../import-progress.ts";
import { requireSameRun, transfer } from "../import.ts";
import { librariesIfListed, loadLibrary } from "../libraries.ts";
import { bytesOf, ServerLink, ServerRejection } from "../server-link.ts";
import type { ImportReport } from "../import-report.ts";
import { type ServerSurvey, surveySource, surveyTarget } from "../survey.ts";
import { PAGE_KEYS, visitAll } from "../walk.ts";
import { SourceBackoff } from "./backoff.ts";
import type { SourceReplicator, SourceWrites } from "./source-replicator.ts";
import { SourceLost, SourceSocket } from "./source-socket.ts";

/** If the queued key names take more memory than this, a full copy is made instead. */
const CHANGED_BYTES_MAX = 128 * 1024 * 1024;
/** The memory overhead of a queued key name. */
const NAME_BYTES = 64;
const PING_MS = 10_000;
const POLL_MS = 10;
const RECONNECT_MS = 200;
const CHANNEL = /^__key(space|event)@(\d+)__:/;
/** The events that Redis causes without a client write. */
const AUTOMATIC_EVENTS = new Set(["expired", "evicted", "hexpired", "sexpired", "zexpired"]);
const SETTING = "notify-keyspace-events";
const PERMISSIONS = "+psubscribe +ping &*";
const COPY_ADVICE =
  "Notifications are lost when Redis drops the subscriber (see its log and " +
  "client-output-buffer-limit), or when keys change faster than they can be copied";

/** A {@link SourceReplicator} that uses keyspace notifications. */
export class NotificationReplicator implements SourceReplicator {
  readonly hasDeferredExpiries = false;
  readonly unverifiedReason = "Not all changes cause a keyspace notification";
  writes: SourceWrites = { count: 0, last: "" };
  readonly #plan: ImportPlan;
  readonly #report: ImportReport;
  readonly #source: ServerSurvey;
  readonly #contexts = new Map<number, ImportContext>();
  #pattern = "__key*@*__:*";
  #socket: SourceSocket | null = null;
  /** The queued key names by database, when the oldest was queued, and their memory usage. */
  #changed = new Map<number, Set<string>>();
  #changedMs: number | null = null;
  #changedBytes = 0;
  /** When the oldest key of the current copy round was queued. Null between rounds. */
  #copyingMs: number | null = null;
  #needsFullCopy = true;
  #hasFullCopy = false;
  /** The numbers of copy rounds that have started and finished. */
  #roundsStarted = 0;
  #roundsFinished = 0;
  #pings = 0;
  #pongs = 0;
  /** When the last full copy ended. Null before the first, or if the next one needs no backoff. */
  #copiedMs: number | null = null;
  readonly #stopped = new AbortController();
  readonly #copyBackoff: SourceBackoff;

  constructor(plan: ImportPlan, report: ImportReport, source: ServerSurvey) {
    this.#plan = { ...plan, existing: "replace", deletes: true };
    this.#report = report;
    this.#source = source;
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

  get lag(): string | null {
    if (!this.#hasFullCopy) return null;
    const nowMs = performance.now();
    const seconds = (nowMs - (this.#copyingMs ?? this.#changedMs ?? nowMs)) / 1000;
    const keys = [...this.#changed.values()].reduce((sum, { size }) => sum + size, 0);
    return `${seconds.toFixed(1)} s behind${keys === 0 ? "" : ` (${keysText(keys)})`}`;
  }

  /** @throws DbError `REFUSED` if the configuration shows that Redis sends no notifications. */
  async requireNotifications(): Promise<void> {
    const reply = await this.#contextOf(0).source.callIfAvailable("CONFIG", "GET", SETTING);
    const [, setting] = reply === null ? [] : itemsOf(reply);
    if (setting === undefined) {
      this.#report.line.print(`cannot read ${SETTING} from Redis: make sure that it is set to EA`);
      return;
    }
    const letters = textOf(setting);
    if (!letters.includes("A") || !/[KE]/.test(letters)) {
      const advice = `set ${SETTING} to EA (it is "${letters}"), or allow PSYNC and REPLCONF`;
      throw new DbError(
        "REFUSED",
        "Redis rejects replication and does not send the required keyspace notifications: " +
          advice,
      );
    }
    this.#pattern = letters.includes("E") ? "__keyevent@*__:*" : "__keyspace@*__:*";
  }

  async run(): Promise<void> {
    const pinging = setInterval(() => this.#ping(), PING_MS);
    const tasks = [this.#listen(), this.#copy()];
    try {
      await Promise.race(tasks);
    } finally {
      clearInterval(pinging);
      this.stop();
      await Promise.allSettled(tasks);
      for (const { source, target } of this.#contexts.values())
        for (const link of [source, target]) link.close();
    }
  }

  async catchUp(): Promise<void> {
    const until = async (isDone: () => boolean): Promise<void> => {
      while (!isDone()) await pause(POLL_MS, undefined, { signal: this.#plan.signal });
    };
    await until(() => this.#socket !== null);
    // The reply to PING arrives after all earlier notifications.
    const ping = this.#ping();
    await until(() => this.#pongs >= ping && this.#socket !== null);
    const round = this.#roundsStarted + 1;
    await until(() => this.#roundsFinished >= round && this.#hasFullCopy);
  }

  async complete(): Promise<void> {
    const { source, target } = this.#contextOf(0);
    const libraries = await withRetries(this.#report, () => librariesIfListed(source));
    if (libraries === null) return this.#reportUnreadLibraries(source, target);
    for (const code of libraries.values()) await loadLibrary(target, this.#report, code, "replace");
  }

  /** Without FUNCTION LIST, only the number of libraries is known. Redis 6 has none. */
  async #reportUnreadLibraries(source: ServerLink, target: ServerLink): Promise<void> {
    const report = this.#report;
    const countAt = async (link: ServerLink): Promise<number> => {
      const fields = infoFieldsOf(await withRetries(report, () => link.call("INFO")));
      const hasFunctions = Number.parseInt(fields.get("redis_version") ?? "", 10) >= 7;
      return Number(fields.get("number_of_libraries") ?? (hasFunctions ? NaN : 0));
    };
    const wanted = await countAt(source);
    if (wanted === 0) return;
    const advice = "allow it with +function|list, or load the libraries into Kvorum yourself";
    const text = `function libraries, because Redis rejects FUNCTION LIST: ${advice}`;
    if ((await countAt(target)) < wanted) report.notCopied(text, "libraries");
    else report.printOnce(`not checked: ${text}`, "libraries");
  }

  async repair(): Promise<boolean> {
    this.#report.line.print(
      "some changes do not cause a keyspace notification: copying all keys again",
    );
    this.#copiedMs = null;
    this.#needsFullCopy = true;
    await this.catchUp();
    return true;
  }

  stop(): void {
    this.#stopped.abort();
    this.#socket?.close();
  }

  #ping(): number {
    if (this.#socket === null) return this.#pings;
    this.#socket.send("PING");
    return ++this.#pings;
  }

  async #listen(): Promise<void> {
    while (!this.#isStopped) {
      const socket = await withRetries(this.#report, async () =>
        this.#isStopped ? null : SourceSocket.open(this.#plan.source),
      );
      if (socket === null) return;
      try {
        if (this.#isStopped) return;
        socket.send("PSUBSCRIBE", this.#pattern);
        const reader = new ReplyReader();
        for (const { input } = socket; await input.ensure(1); input.at = input.end) {
          reader.push(Buffer.from(input.bytes.subarray(input.at, input.end)));
          for (let reply = reader.next(); reply !== null; reply = reader.next())
            this.#onReply(socket, reply);
        }
      } catch (error) {
        if (!(error instanceof SourceLost)) throw error;
        if (this.#isStopped) return;
        this.#report.onWait(error.message);
        await pause(RECONNECT_MS, undefined, { signal: this.#plan.signal });
      } finally {
        socket.close();
        this.#socket = null;
        this.#pongs = this.#pings;
      }
    }
  }

  #onReply(socket: SourceSocket, reply: ReplyValue): void {
    if (reply.kind === "error") {
      const rejection = new ServerRejection("Redis", reply.text);
      if (rejection.replyCode !== "NOPERM") throw rejection;
      const advice = `To follow keyspace notifications, its user also needs ${PERMISSIONS}`;
      throw new DbError("REFUSED", `${rejection.message}. ${advice}`);
    }
    const [kind, , channel, message] = itemsOf(reply);
    if (textOf(kind) === "psubscribe") {
      this.#socket = socket;
      this.#needsFullCopy = true;
      this.writes = {
        count: this.writes.count + 1,
        last: "possibly while the import was disconnected",
      };
    } else if (message === undefined) this.#pongs++;
    else
      this.#onNotification(
        bytesOf(channel).toString("latin1"),
        bytesOf(message).toString("latin1"),
      );
  }

  #onNotification(channel: string, message: string): void {
    const [start, kind, digits] = CHANNEL.exec(channel) ?? [];
    const database = Number(digits);
    if (
      start === undefined ||
      !isDatabaseSelected(this.#plan, database) ||
      database >= DATABASE_COUNT
    )
      return;
    const rest = channel.slice(start.length);
    const [name, event] = kind === "space" ? [rest, message] : [message, rest];
    if (event === "keymiss") return;
    if (!AUTOMATIC_EVENTS.has(event))
      this.writes = { count: this.writes.count + 1, last: event.toUpperCase() };
    const names = this.#changed.get(database) ?? new Set();
    if (this.#needsFullCopy || names.has(name)) return;
    this.#changed.set(database, names.add(name));
    this.#changedMs ??= performance.now();
    this.#changedBytes += name.length + NAME_BYTES;
    this.#needsFullCopy = this.#changedBytes > CHANGED_BYTES_MAX;
  }

  async #copy(): Promise<void> {
    while (!this.#isStopped) {
      if (this.#socket !== null && this.#needsFullCopy) await this.#pauseBeforeCopy();
      if (this.#socket !== null) {
        const [changed, needsFullCopy] = [this.#changed, this.#needsFullCopy];
        this.#copyingMs = this.#changedMs;
        [this.#changed, this.#changedMs, this.#changedBytes, this.#needsFullCopy] = [
          new Map(),
          null,
          0,
          false,
        ];
        this.#roundsStarted++;
        if (needsFullCopy) await this.#copyAll();
        else for (const [database, names] of changed) await this.#copyChanged(database, names);
        this.#copyingMs = null;
        this.#roundsFinished++;
        this.#report.line.clearWait();
      }
      if (this.#changed.size === 0 || this.#socket === null) {
        await pause(POLL_MS, undefined, { signal: this.#plan.signal });
      }
    }
  }

  async #pauseBeforeCopy(): Promise<void> {
    if (this.#copiedMs === null) return;
    this.#copyBackoff.recordUptime(performance.now() - this.#copiedMs);
    [this.#copiedMs, this.#hasFullCopy] = [null, false];
    this.#report.status = () => ({ details: [], fraction: null });
    await this.#copyBackoff.wait("notifications were missed, so all keys must be copied again");
  }

  async #copyAll(): Promise<void> {
    const plan = this.#plan;
    const report = this.#report;
    this.#hasFullCopy = false;
    report.status = () => ({ details: [], fraction: null });
    const source = await withRetries(report, () => surveySource(plan.source));
    requireSameRun(source.runId, this.#source);
    report.clear();
    const target = await withRetries(report, () => surveyTarget(plan.target));
    report.isComplete = await transfer(plan, source, target, false);
    await this.complete();
    this.#hasFullCopy = true;
    this.#copiedMs = performance.now();
    report.status = () => ({
      details: [`following: ${this.lag}`, `${countText(report.counts.copied)} key copies`],
      fraction: null,
    });
  }

  async #copyChanged(database: number, names: ReadonlySet<string>): Promise<void> {
    const context = this.#contextOf(database);
    await visitAll(context, context.source, namesOf(names), async (key, bytes) => {
      const outcome = await copyKey(context, key, bytes, false);
      if (outcome.kind === "gone")
        await withRetries(context, () => context.target.call("UNLINK", key));
      if (outcome.kind !== "failed") this.#report.counts.copied++;
      else {
        const text = keyText(database, key);
        // The key's next change may copy it after all, so leave the verdict to the comparison.
        this.#report.printOnce(`not copied: ${text}: ${outcome.reason}`, text);
      }
    });
  }

  #contextOf(database: number): ImportContext {
    const { source, target, signal } = this.#plan;
    const context = this.#contexts.get(database) ?? {
      source: new ServerLink("Redis", source, database),
      target: new ServerLink("Kvorum", target, database),
      signal,
      onWait: this.#report.onWait,
      onPage: () => {},
    };
    this.#contexts.set(database, context);
    return context;
  }
}

function* namesOf(names: ReadonlySet<string>): Generator<Buffer[], void> {
  let page: Buffer[] = [];
  for (const name of names) {
    if (page.push(Buffer.from(name, "latin1")) < PAGE_KEYS) continue;
    yield page;
    page = [];
  }
  yield page;
}
