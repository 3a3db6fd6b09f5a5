// Loads the keys of an RDB file into Kvorum. Small keys are pipelined over one lane (connection)
// per shard while the next keys are read. Large keys are written in parts.
import { slotOf } from "../../base/slot.ts";
import { ByteRange } from "../../commands/rdb/byte-range.ts";
import { RdbType } from "../../commands/rdb/rdb-format.ts";
import { RdbReader } from "../../commands/rdb/rdb-reader.ts";
import { tokenOf } from "../../commands/locks/held-locks.ts";
import { DATABASE_COUNT } from "../../storage/keyspace.ts";
import { errorCodeOf } from "../../resp/error-replies.ts";
import { itemsOf, ReplyReader } from "../../resp/reply-reader.ts";
import { CommandBuffer } from "../command-buffer.ts";
import {
  UNSUPPORTED_DATABASE,
  isTransient,
  rejectionText,
  isDatabaseSelected,
  keyText,
  withRetries,
  type TargetPlan,
} from "../context.ts";
import { hasNewerLock, NEWER_LOCK } from "../held-lock.ts";
import { loadLibrary } from "../libraries.ts";
import { bytesOf, ServerLink, ServerRejection } from "../server-link.ts";
import { hasTimedFields, deferExpiry, withDeferredFields } from "../replay/deferred-expiries.ts";
import { ImportLanes } from "../replay/lanes.ts";
import type { ExpiryFlags } from "../replay/rewrites.ts";
import type { ImportReport } from "../import-report.ts";
import { ScriptLoader } from "../script-loader.ts";
import { LargeValue } from "./large-value.ts";
import { payloadOf, withTypeByte } from "./payload.ts";
import type { RdbFile, RdbKey, RdbSink } from "./rdb-file.ts";
import { bytesIn, rangeOf } from "./rdb-input.ts";
import type { ValuePart } from "./rdb-values.ts";

const PIPELINE_BYTES = 1024 * 1024;
const PIPELINE_KEYS = 4_000;
const SET = rangeOf(Buffer.from("SET"));

/** The unsent commands for one lane, one per key. */
interface KeyPipeline {
  readonly commands: CommandBuffer;
  /**
   * By command, the fencing token of each key that has the format of a lock and may replace an
   * existing key. See `held-lock.ts`.
   */
  readonly tokens: Map<number, number>;
}

/**
 * Loads the keys and libraries of a file whose header has been read.
 * @param defersExpiries Whether to move expiration times far into the future, because commands are
 *   replayed afterward. See `replay/deferred-expiries.ts`.
 * @returns Whether anything can expire, and whether any fields or members can.
 */
export async function loadKeys(
  file: RdbFile,
  plan: TargetPlan,
  report: ImportReport,
  defersExpiries: boolean,
): Promise<Omit<ExpiryFlags, "hasLateExpiries">> {
  await using loader = new KeyLoader(plan, report, defersExpiries);
  await file.read(loader);
  const { hasTimedKeys, hasTimedFields: hasFields } = loader;
  return { hasExpiries: hasTimedKeys || hasFields, hasTimedFields: hasFields };
}

class KeyLoader implements RdbSink {
  hasTimedKeys = false;
  hasTimedFields = false;
  readonly #plan: TargetPlan;
  readonly #report: ImportReport;
  readonly #scripts = new ScriptLoader();
  readonly #defersExpiries: boolean;
  readonly #keepsExisting: boolean;
  readonly #reader = new RdbReader();
  readonly #string = new ByteRange();
  #database = -1;
  #lanes = new ImportLanes([]);
  #links: ServerLink[] = [];
  #pipelines: KeyPipeline[] = [];
  #bytes = 0;
  #keys = 0;
  /** The pipelines in flight. Resolves with their first error, or null. */
  #sending: Promise<{ error: unknown } | null> = Promise.resolve(null);
  #large: LargeValue | null = null;
  /** The key that is being read, and whether its remaining parts are skipped. */
  #key: RdbKey | null = null;
  #isSkipped = false;

  constructor(plan: TargetPlan, report: ImportReport, defersExpiries: boolean) {
    this.#plan = plan;
    this.#report = report;
    this.#defersExpiries = defersExpiries;
    this.#keepsExisting = plan.existing === "keep";
  }

  part(key: RdbKey, part: ValuePart): Promise<void> | void {
    if (key !== this.#key) {
      this.#key = key;
      this.#isSkipped = !this.#shouldLoad(key);
      if (!this.#isSkipped && key.database !== this.#database)
        return this.#select(key.database).then(() => this.part(key, part));
    }
    if (this.#isSkipped) return;
    this.hasTimedFields ||= hasTimedFields(key.type, key.version);
    if (part.kind === "whole") this.#addWhole(key, part.body);
    else if (part.kind === "refused") this.#fail(key, part.reason);
    else if (part.kind === "corrupt") this.#fail(key, "its value is corrupt");
    else return this.#tryLarge(key, () => this.#addPart(key, part));
  }

  endKey(key: RdbKey): Promise<void> | void {
    if (this.#large !== null) return this.#endLarge(key, this.#large);
    if (this.#bytes >= PIPELINE_BYTES || this.#keys >= PIPELINE_KEYS) return this.#flush();
  }

  async library(code: Buffer): Promise<void> {
    using link = new ServerLink("Kvorum", this.#plan.target, 0);
    await loadLibrary(link, this.#report, code, this.#plan.existing);
  }

  async script(code: Buffer): Promise<void> {
    // Only commands that are replayed afterward need the script.
    if (!this.#defersExpiries) return;
    if (this.#links.length === 0) await this.#select(0);
    await this.#drain();
    await this.#scripts.load(code, this.#links[0]!, this.#report);
  }

  moduleData(name: string): void {
    this.#report.leftBehind(`auxiliary module data: ${name}`, `module ${name}`);
  }

  /** Sends the completely read keys, even if the file turned out to be corrupt, and disconnects. */
  async [Symbol.asyncDispose](): Promise<void> {
    try {
      await this.#drain();
      await this.#large?.discard();
    } finally {
      await this.#sending;
      for (const link of this.#links) link.close();
    }
  }

  #shouldLoad({ database, expireAtMs }: RdbKey): boolean {
    const report = this.#report;
    if (!isDatabaseSelected(this.#plan, database)) return false;
    if (database >= DATABASE_COUNT) {
      report.counts.failed++;
      report.notCopied(
        `the keys of database ${database}: ${UNSUPPORTED_DATABASE}`,
        `database ${database}`,
      );
      return false;
    }
    if (this.#defersExpiries || expireAtMs === 0 || expireAtMs > Date.now()) return true;
    report.counts.expired++;
    return false;
  }

  async #select(database: number): Promise<void> {
    await this.#drain();
    for (const link of this.#links) link.close();
    const open = (): ServerLink => new ServerLink("Kvorum", this.#plan.target, database);
    const first = open();
    this.#links = [first];
    this.#lanes = await withRetries(this.#report, () => ImportLanes.read(first));
    this.#links.push(...this.#lanes.slots.map(open));
    this.#database = database;
  }

  readonly #timeOf = (timeMs: number): number => {
    this.hasTimedKeys ||= timeMs !== 0;
    return this.#defersExpiries ? deferExpiry(timeMs) : timeMs;
  };

  #addWhole(key: RdbKey, body: ByteRange): void {
    const { name, type, version } = key;
    const isTimed = this.#defersExpiries && hasTimedFields(type, version);
    const string = this.#string;
    let payload: Buffer | null = null;
    if (type === RdbType.string) {
      this.#reader.open(body.bytes, body.view, body.offset, body.offset + body.length);
      if (!this.#reader.string(string)) return this.#fail(key, "its value is corrupt");
    } else {
      payload = isTimed
        ? withDeferredFields(withTypeByte(type, bytesIn(body)), version)
        : payloadOf(type, bytesIn(body), version);
      if (payload === null) return this.#fail(key, "its value is corrupt");
    }
    const lanes = this.#lanes;
    const lane = lanes.count === 1 ? 0 : lanes.of(slotOf(name.view, name.offset, name.length));
    const { commands, tokens } = (this.#pipelines[lane] ??= {
      commands: new CommandBuffer(Math.ceil(PIPELINE_BYTES / lanes.count)),
      tokens: new Map(),
    });
    const before = commands.byteCount;
    const time = this.#timeOf(key.expireAtMs);
    if (payload === null) {
      // SET is cheaper for Kvorum than RESTORE.
      commands.begin(3 + (time === 0 ? 0 : 2) + (this.#keepsExisting ? 1 : 0));
      commands.range(SET).range(name).range(string);
      if (time !== 0) commands.arg("PXAT").arg(String(time));
      if (this.#keepsExisting) commands.arg("NX");
      else if (time !== 0) {
        const token = tokenOf(bytesIn(string));
        if (token !== 0) tokens.set(commands.count - 1, token);
      }
    } else {
      commands.begin(this.#keepsExisting ? 5 : 6);
      commands.arg("RESTORE").range(name).arg(String(time)).arg(payload).arg("ABSTTL");
      if (!this.#keepsExisting) commands.arg("REPLACE");
    }
    this.#keys++;
    this.#bytes += commands.byteCount - before;
  }

  async #addPart(key: RdbKey, part: ValuePart): Promise<void> {
    this.#report.signal.throwIfAborted();
    if (this.#large === null) {
      this.#large = new LargeValue(this.#links[0]!, this.#report, key, this.#timeOf);
      await this.#large.discard();
    }
    if (part.kind === "text") await this.#large.addText(part.bytes);
    else if (part.kind === "elements") await this.#large.addElements(part.body);
    else if (part.kind === "nodes") this.#large.addNodes(part.bytes);
    else if (part.kind === "groups") await this.#large.addGroups(part.body, part.setIdArgs);
    this.#report.line.clearWait();
  }

  async #endLarge(key: RdbKey, large: LargeValue): Promise<void> {
    if (!this.#isSkipped) {
      await this.#tryLarge(key, async () => {
        this.#report.counts[(await large.publish(this.#keepsExisting)) ? "copied" : "kept"]++;
      });
    }
    this.#large = null;
    await large.discard();
  }

  async #tryLarge(key: RdbKey, step: () => Promise<void>): Promise<void> {
    try {
      await step();
    } catch (error) {
      this.#fail(key, rejectionText(error));
    }
  }

  #fail(key: RdbKey, reason: string): void {
    this.#isSkipped = true;
    this.#failName(bytesIn(key.name), reason);
  }

  #failName(name: Uint8Array, reason: string): void {
    this.#report.counts.failed++;
    this.#report.notCopied(`${keyText(this.#database, name)}: ${reason}`);
  }

  /** Waits for the pipelines in flight, and then sends the queued ones. */
  async #flush(): Promise<void> {
    const failure = await this.#sending;
    if (failure !== null) throw failure.error;
    this.#report.signal.throwIfAborted();
    const sent = this.#pipelines.flatMap((pipeline, lane) =>
      this.#send(this.#links[lane]!, pipeline),
    );
    this.#sending = Promise.allSettled(sent).then((results) => {
      const failed = results.find((result) => result.status === "rejected");
      return failed === undefined ? null : { error: failed.reason };
    });
    this.#pipelines = [];
    this.#bytes = 0;
    this.#keys = 0;
  }

  async #drain(): Promise<void> {
    await this.#flush();
    await this.#flush();
  }

  /** Rejects the locks that would replace newer ones, and returns the other commands. */
  async #withoutOldLocks(link: ServerLink, pipeline: KeyPipeline): Promise<CommandBuffer> {
    const { commands, tokens } = pipeline;
    const rejected = new Set<number>();
    const check = async ([at, token]: [number, number]): Promise<void> => {
      const name = keyOf(commands.at(at));
      try {
        if (!(await withRetries(this.#report, () => hasNewerLock(link, name, token)))) return;
        this.#failName(name, NEWER_LOCK);
      } catch (error) {
        this.#failName(name, rejectionText(error));
      }
      rejected.add(at);
    };
    await Promise.all([...tokens].map(check));
    if (rejected.size === 0) return commands;
    const rest = new CommandBuffer();
    for (let at = 0; at < commands.count; at++) if (!rejected.has(at)) rest.addFrom(commands, at);
    return rest;
  }

  /** Sends a pipeline with retries, so each command may run more than once. */
  async #send(link: ServerLink, pipeline: KeyPipeline): Promise<void> {
    const { counts, line } = this.#report;
    let left = await this.#withoutOldLocks(link, pipeline);
    await withRetries(this.#report, async () => {
      const commands = left;
      const replies = await (await link.pipeline())(commands);
      left = new CommandBuffer();
      let transientError: ServerRejection | null = null;
      for (let at = 0; at < replies.length; at++) {
        const reply = replies[at]!;
        if (reply.kind !== "error") counts[reply.kind === "nil" ? "kept" : "copied"]++;
        else if (errorCodeOf(reply.text) === "BUSYKEY") counts.kept++;
        else {
          const rejection = new ServerRejection(link.name, reply.text);
          if (isTransient(rejection)) {
            transientError = rejection;
            left.addFrom(commands, at);
          } else this.#failName(keyOf(commands.at(at)), rejection.message);
        }
      }
      if (transientError !== null) throw transientError;
    });
    line.clearWait();
  }
}

/** Returns the first argument of an encoded command. */
function keyOf(command: Buffer): Buffer {
  const reader = new ReplyReader();
  reader.push(command);
  return bytesOf(itemsOf(reader.next()!)[1]);
}
