// Stores an import's position in the source's stream in Kvorum itself, in one key per lane (a
// connection to one shard). It is written in the same transaction as the commands, so none runs
// twice after a crash or a lost reply. Only the import that last wrote the keys may write.
import { randomUUID } from "node:crypto";
import { DbError } from "../../base/errors.ts";
import { DATABASE_COUNT } from "../../storage/keyspace.ts";
import { itemsOf, type ReplyValue, textOf } from "../../resp/reply-reader.ts";
import { CommandBuffer } from "../command-buffer.ts";
import { type RetryContext, withRetries, type TargetPlan } from "../context.ts";
import { ServerLink, type LinkAddress, ServerRejection } from "../server-link.ts";
import type { StreamPoint } from "./replay-batch.ts";
import { ImportLanes, POSITION_KEY } from "./lanes.ts";
import { ImportLease } from "./import-lease.ts";
import type { ExpiryFlags } from "./rewrites.ts";

/** The state that all lanes share. It is stored as JSON, so the field names are fixed. */
export interface ReplayState extends ExpiryFlags {
  /** The replication ID of the source, or empty for a file. */
  stream: string;
  /**
   * `loading` is the full copy, and `following` the replay after it. In `copying`, there is no
   * position to resume from. In `broken`, a command has failed.
   */
  stage: "copying" | "loading" | "following" | "broken";
  /**
   * Whether the real expiration times are being restored (see `deferred-expiries.ts`). No command
   * may be replayed then.
   */
  isEnding: boolean;
  /** Whether the result is unverified: a key was skipped, or some replies were never seen. */
  isInDoubt: boolean;
  /** The names of the function libraries that Kvorum rejected. */
  missingLibraries: readonly string[];
}

/** The JSON in a lane's key. It is followed by import IDs, of which the last one owns the key. */
interface LanePosition extends ReplayState {
  readonly format: typeof FORMAT;
  /** The only database that is imported, or null for all databases. */
  readonly database: number | null;
  /**
   * Whether this position was written together with commands, whose replies may never have been
   * seen.
   */
  readonly isOpen: boolean;
  /** All lanes have applied all commands before this point. */
  readonly point: StreamPoint;
  /** This lane has applied its own commands up to this offset. */
  readonly laneOffset: number;
  /** Only in the first lane's key: the slots of the other lanes. See `ImportLanes`. */
  readonly slots?: readonly string[];
}

/** Values by key. Null if the key does not exist. */
type KeyValues = ReadonlyMap<string, string | null>;

const FORMAT = 1;
const START: StreamPoint = { offset: 0, database: 0 };

/** Returns the initial state of an import. */
export function newReplayState(stream: string, stage: ReplayState["stage"]): ReplayState {
  const expiries = { hasExpiries: false, hasTimedFields: false, hasLateExpiries: false };
  return { stream, stage, isEnding: false, isInDoubt: false, missingLibraries: [], ...expiries };
}

/** Reads and writes the position of an import. Its methods retry while Kvorum is unavailable. */
export class ImportJournal {
  /** Changes are stored with the next transaction. */
  state: ReplayState = newReplayState("", "loading");
  /** All commands before this point are applied. */
  point: StreamPoint = START;
  lanes: ImportLanes = new ImportLanes([]);
  /** The database that contains the position keys. */
  readonly database: number;
  /** The address for all other writes of this import. They fail after another import takes over. */
  readonly target: LinkAddress;
  readonly #id = ` ${randomUUID()}`;
  readonly #lease = new ImportLease(async () => {
    const [text] = await this.#read([POSITION_KEY]);
    if (text?.endsWith(this.#id) !== true) throw takenOver();
  });
  readonly #plan: TargetPlan;
  readonly #retry: RetryContext;
  readonly #links: ServerLink[] = [];
  /** The last known values of the position keys. */
  readonly #texts = new Map<string, string | null>();
  #laneOffsets: number[] = [0];
  #isOpen = false;
  #isLocked = false;
  /** Whether other clients can read, or null if this import has not decided that. */
  #isReadable: boolean | null = null;

  constructor(plan: TargetPlan, retry: RetryContext) {
    this.#plan = { ...plan, target: { ...plan.target, isImportTarget: true } };
    this.#retry = retry;
    this.database = plan.database ?? 0;
    this.target = { ...this.#plan.target, fence: this.#lease.ensureValid };
  }

  /** Whether some lanes have applied commands beyond {@link point}, as after a crash. */
  get hasUnevenLanes(): boolean {
    return this.#laneOffsets.some((offset) => offset > this.point.offset);
  }

  /** The offset up to which a lane has applied its commands. */
  offsetOf(lane: number): number {
    return this.#laneOffsets[lane]!;
  }

  link(lane: number): ServerLink {
    return (this.#links[lane] ??= new ServerLink("Kvorum", this.#plan.target, this.database));
  }

  /** Whether any import has stored a position. */
  async hasPosition(): Promise<boolean> {
    return (await this.#read([POSITION_KEY]))[0] !== null;
  }

  /**
   * Reads the stored state without taking ownership of it.
   *
   * @returns Null if there is no position.
   * @throws DbError `REFUSED` if an unfinished import with a different `--db` overlaps.
   */
  async peek(): Promise<ReplayState | null> {
    const own = this.#plan.database;
    const reads = new CommandBuffer();
    for (let database = 0; database < DATABASE_COUNT; database++)
      reads.add("SELECT", String(database)).add("MGET", POSITION_KEY);
    reads.add("SELECT", String(this.database));
    const replies = await withRetries(this.#retry, () => this.link(0).sendAll(reads));
    const texts = replies.filter(({ kind }) => kind === "array").flatMap(textsOf);
    for (const { database } of texts.flatMap((text) => positionOf(text) ?? [])) {
      if (database === own || (database !== null && own !== null)) continue;
      const [what, flag] =
        database === null ? ["all databases", ""] : [`database ${database}`, ` --db ${database}`];
      const choice = `resume that import, or end it with kvorum import --detach${flag}`;
      throw new DbError("REFUSED", `Kvorum has an unfinished import of ${what}: ${choice}`);
    }
    const text = texts[this.database] ?? null;
    return text === null ? null : (positionOf(text) ?? newReplayState("", "copying"));
  }

  /**
   * Takes ownership of the stored position. This fences off the previous import, including any
   * transactions that it sent before it was killed.
   *
   * @returns False if the position is missing or incomplete.
   */
  async takeOver(): Promise<boolean> {
    const first = await this.#takeOwnership(POSITION_KEY);
    if (first === null) return false;
    const lanes = new ImportLanes(first.slots ?? []);
    const positions = [first];
    for (const lane of lanes.all.slice(1)) {
      const position = await this.#takeOwnership(lanes.keyOf(lane));
      if (position === null) return false;
      positions.push(position);
    }
    const { stream, point } = positions.reduce((a, b) => (b.point.offset > a.point.offset ? b : a));
    const isOpen = first.isOpen || positions.some((each) => each.laneOffset > first.point.offset);
    this.state = {
      stream,
      stage: first.stage,
      isEnding: first.isEnding,
      isInDoubt: isOpen || positions.some((each) => each.isInDoubt),
      missingLibraries: first.missingLibraries,
      hasExpiries: positions.some((each) => each.hasExpiries),
      hasTimedFields: positions.some((each) => each.hasTimedFields),
      hasLateExpiries: positions.some((each) => each.hasLateExpiries),
    };
    this.point = point;
    this.lanes = lanes;
    this.#laneOffsets = positions.map((each) => each.laneOffset);
    return true;
  }

  /** Stores a position from which no import can resume, replacing any that was taken over. */
  async claim(): Promise<void> {
    // An earlier import may have deferred the expiration times of fields, so they must be restored
    // too.
    this.state = { ...newReplayState("", "copying"), hasTimedFields: true };
    await this.store();
  }

  /**
   * Assigns the lanes to the current shards, and stores `point` for all of them.
   *
   * @param wipes Whether the same transaction deletes all keys in the selected databases.
   */
  async restart(point: StreamPoint, wipes = false): Promise<void> {
    const lanes = await withRetries(this.#retry, () => ImportLanes.read(this.link(0)));
    const keys = lanes.all.map((lane) => lanes.keyOf(lane));
    for (const key of keys.slice(1)) await this.#adopt(key);
    const next = new Map<string, string | null>([...this.#texts.keys()].map((key) => [key, null]));
    for (const [lane, key] of keys.entries()) {
      next.set(key, this.#textOf(point, point.offset, lane === 0 ? lanes : null, false));
    }
    const commands = new CommandBuffer().add("MULTI");
    if (wipes) {
      await this.#lease.ensureValid();
      commands.add(this.#plan.database === null ? "FLUSHALL" : "FLUSHDB");
    }
    this.link(0).requireSuccess((await this.#compareAndCommit(0, commands, next)) ?? []);
    this.point = point;
    this.lanes = lanes;
    this.#laneOffsets = keys.map(() => point.offset);
  }

  /** Reassigns the lanes if the shards have changed. @returns True if it reassigned them. */
  async reassignLanes(): Promise<boolean> {
    if (this.hasUnevenLanes || !(await this.#haveShardsChanged())) return false;
    await this.restart(this.point);
    return true;
  }

  /**
   * Like {@link reassignLanes}, for a rejected command whose slot may have left the shard that has
   * its lane's key. Lanes at different offsets cannot be reassigned, so the slot then gets its own
   * lane.
   *
   * @returns True if the lanes have changed.
   */
  async reassignLaneOf(slot: number): Promise<boolean> {
    if (!this.hasUnevenLanes) return this.reassignLanes();
    const lanes = this.lanes.withLaneFor(slot);
    if (lanes === null || !(await this.#haveShardsChanged())) return false;
    const offset = this.offsetOf(this.lanes.of(slot));
    const key = lanes.keyOf(lanes.of(slot));
    await this.#adopt(key);
    const next = new Map([
      [POSITION_KEY, this.#textOf(this.point, this.offsetOf(0), lanes, this.#isOpen)],
      [key, this.#textOf(this.point, offset, null, this.#isOpen)],
    ]);
    await this.#compareAndCommit(0, new CommandBuffer().add("MULTI"), next);
    this.lanes = lanes;
    this.#laneOffsets.push(offset);
    return true;
  }

  /**
   * Runs a transaction exactly once, together with the update of its lanes' positions.
   * @param commands Must start with MULTI, and end with the journal's database selected.
   * @param point After the transaction, all lanes have applied everything before this point.
   * @param offset After the transaction, `lanes` have applied their commands up to this offset.
   * @returns The replies. If they were lost, it is empty and the import is marked as unverified.
   * @throws `ServerRejection` if the transaction did not run, or DbError `TAKEN_OVER`.
   */
  async commit(
    lanes: readonly number[],
    commands: CommandBuffer,
    point: StreamPoint,
    offset: number,
  ): Promise<readonly ReplyValue[]> {
    const offsets = lanes.map((lane) => Math.max(offset, this.offsetOf(lane)));
    const hasCommands = commands.count > 1;
    this.#isOpen = hasCommands;
    const next = new Map<string, string>();
    for (const [at, lane] of lanes.entries()) {
      next.set(
        this.lanes.keyOf(lane),
        this.#textOf(point, offsets[at]!, lane === 0 ? this.lanes : null, hasCommands),
      );
    }
    const replies = await this.#compareAndCommit(lanes[0]!, commands, next);
    for (const [at, lane] of lanes.entries()) this.#laneOffsets[lane] = offsets[at]!;
    this.state.isInDoubt ||= replies === null && hasCommands;
    return replies ?? [];
  }

  /** Stores a point and the shared state, without any command. */
  async store(point: StreamPoint = this.point): Promise<void> {
    await this.commit([0], new CommandBuffer().add("MULTI"), point, point.offset);
    this.point = point;
  }

  /** Records that all replies were seen, so that a successor does not count as unverified. */
  async settle(): Promise<void> {
    if (this.#isOpen) await this.store();
  }

  /**
   * Makes Kvorum reject the writes of other clients until {@link remove}, even if this process
   * ends. A new lock also rejects their reads.
   */
  async lock(): Promise<void> {
    this.#isLocked = await this.#changeLock("LOCK");
    if (this.#isLocked) return;
    const why = "this release of Kvorum cannot protect the import from other clients";
    throw new DbError("REFUSED", `${why}: upgrade it to 0.7.0 or later`);
  }

  /** Reads must be rejected while keys are missing, and before any expiration is deferred. */
  async setReadable(isReadable: boolean): Promise<void> {
    if (isReadable === this.#isReadable) return;
    await this.#changeLock("LOCK", isReadable ? "READABLE" : "UNREADABLE");
    this.#isReadable = isReadable;
  }

  /** Removes the lock, and deletes the position keys. */
  async remove(): Promise<void> {
    await this.#changeLock("UNLOCK");
    await this.#deletePosition();
  }

  async #deletePosition(): Promise<void> {
    const next = new Map([...this.#texts.keys()].map((key) => [key, null]));
    await this.#compareAndCommit(0, new CommandBuffer().add("MULTI"), next);
  }

  /** Ends an import that has failed before its first write, and throws its error. */
  async abandon(error: unknown): Promise<never> {
    // The same error may have prevented the lock, and would then prevent its removal too.
    if (this.#isLocked) await this.#changeLock("UNLOCK");
    await this.#deletePosition();
    throw error;
  }

  [Symbol.dispose](): void {
    for (const link of Object.values(this.#links)) link.close();
  }

  /** Returns false if the server has no locks. COMPAT(beside 0.6.0) */
  #changeLock(action: string, ...options: string[]): Promise<boolean> {
    return withRetries(this.#retry, async () => {
      await this.#lease.ensureValid();
      try {
        await this.link(0).call("KV.IMPORT", action, `${this.#plan.database ?? "ALL"}`, ...options);
        return true;
      } catch (error) {
        if (error instanceof ServerRejection && error.lacksCommand && error.replyCode === "ERR")
          return false;
        throw error;
      }
    });
  }

  async #haveShardsChanged(): Promise<boolean> {
    const { slots } = await withRetries(this.#retry, () => ImportLanes.read(this.link(0)));
    return String(slots) !== String(this.lanes.slots);
  }

  /**
   * Records the value of a lane's key that may be left from an incomplete position, so that it can
   * be overwritten. The import that owns the first lane's key owns all.
   */
  async #adopt(key: string): Promise<void> {
    if (!this.#texts.has(key)) this.#texts.set(key, (await this.#read([key]))[0] ?? null);
  }

  #textOf(
    point: StreamPoint,
    laneOffset: number,
    lanes: ImportLanes | null,
    isOpen: boolean,
  ): string {
    const { database } = this.#plan;
    const position: LanePosition = {
      format: FORMAT,
      ...this.state,
      database,
      isOpen,
      point,
      laneOffset,
    };
    return (
      JSON.stringify(lanes === null ? position : { ...position, slots: lanes.slots }) + this.#id
    );
  }

  async #read(keys: readonly string[]): Promise<(string | null)[]> {
    return textsOf(await withRetries(this.#retry, () => this.link(0).call("MGET", ...keys)));
  }

  /** Takes ownership of a key by appending this import's ID, and returns its position. */
  async #takeOwnership(key: string): Promise<LanePosition | null> {
    if ((await this.#read([key]))[0] === null) return null;
    // Unconditional, because a compare-and-set could fail forever against a busy import.
    await withRetries(this.#retry, () => this.link(0).call("APPEND", key, this.#id));
    this.#lease.recordTakeover();
    const [text = null] = await this.#read([key]);
    if (text?.endsWith(this.#id) !== true) throw takenOver();
    this.#texts.set(key, text);
    return positionOf(text);
  }

  /**
   * Appends the writes in `next` to a transaction, and runs it if those keys still have their last
   * known values.
   *
   * @returns The replies, or null if the transaction ran but its reply was lost.
   */
  async #compareAndCommit(
    lane: number,
    commands: CommandBuffer,
    next: KeyValues,
  ): Promise<readonly ReplyValue[] | null> {
    const keys = [...next.keys()];
    const count = commands.count - 1;
    for (const [key, text] of next)
      commands.addArgs(text === null ? ["DEL", key] : ["SET", key, text]);
    commands.add("EXEC");
    const peek = new CommandBuffer()
      .add("UNWATCH")
      .add("WATCH", ...keys)
      .add("MGET", ...keys);
    const matches = (found: readonly (string | null)[], texts: KeyValues): boolean =>
      keys.every((key, at) => found[at] === (texts.get(key) ?? null));
    const link = this.link(lane);
    let isSent = false;
    const replies = await withRetries(this.#retry, async () => {
      const send = await link.pipeline();
      for (;;) {
        const found = textsOf(link.requireSuccess(await send(peek)).at(-1)!);
        if (isSent && matches(found, next)) return null;
        if (!matches(found, this.#texts)) throw takenOver();
        isSent = true;
        const reply = link.requireSuccess(await send(commands)).at(-1)!;
        if (reply.kind !== "nil") return itemsOf(reply).slice(0, count);
      }
    });
    for (const [key, text] of next) {
      if (text === null) this.#texts.delete(key);
      else this.#texts.set(key, text);
    }
    return replies;
  }
}

function textsOf(reply: ReplyValue): (string | null)[] {
  return itemsOf(reply).map((item) => (item.kind === "nil" ? null : textOf(item)));
}

function positionOf(text: string | null): LanePosition | null {
  if (text?.startsWith(`{"format":${FORMAT},`) !== true) return null;
  return JSON.parse(text.slice(0, text.lastIndexOf("}") + 1)) as LanePosition;
}

function takenOver(): DbError {
  const text = `another import has taken over, or a client has changed the key ${POSITION_KEY}`;
  return new DbError("TAKEN_OVER", text);
}
