// Commands of one connection take effect in the order in which they were sent, whatever shards have
// their keys: a session has operations open in one shard at a time, and what is for another one
// waits here until those are answered. What makes that quick: `bursts.ts` and `joint-turn.ts`.
import { viewOf } from "../../base/bytes.ts";
import { failpoints } from "../../base/failpoints.ts";
import type { DataCommand } from "../../commands/command.ts";
import { CommandId } from "../../commands/ids.ts";
import { encodedOperation, hasOrigin, operationCommandId } from "../../commands/log/operation.ts";
import { readsAllKeys } from "../../commands/log/operation-slots.ts";
import { isScripted } from "../../commands/log/script.ts";
import { type Batch, LOGGED } from "../../replica/operations/batch.ts";
import type { ReplyTarget } from "../../replica/reply-target.ts";
import type { Args } from "../../resp/args.ts";
import { burstAt } from "./bursts.ts";
import type { ShardEntrance } from "./entrance.ts";
import type { JointTurn } from "./joint-turn.ts";
import type { Route } from "./routes.ts";
import { ScriptRequest } from "./script-request.ts";
import { gaveUp, isTooOld, patienceMs } from "../../replica/outcome.ts";

/** Shards that answer within this do: a long pipeline to and fro may take its time. */
const ANSWER_MS_MAX = 1_000;
/** So many scripts go to their shard together. */
const SCRIPTS_MAX = 64;
const SCRIPTS_BYTES_MAX = 1024 * 1024;

/** An operation that waits, encoded. */
export interface WaitingOperation {
  readonly isWrite: boolean;
  readonly bytes: Uint8Array;
  readonly target: ReplyTarget;
  readonly sequence: number;
  readonly sinceMs: number;
}

/** What is known of a session that has something open. */
class Lane {
  /** Where its open operations are, null for several shards, and the newest of them. */
  shard: ShardEntrance | null = null;
  /** At which the newest went there: one of an older epoch may come back, and others pass it. */
  epoch = 0;
  last: number;
  /** All of them go into the log in the same turn, or have done so in order. */
  isJoint = false;
  target: ReplyTarget;
  /** The newest that was ever sent, and what that was when one came back: more may follow it. */
  sent = -1;
  back = -1;
  /** By sequence. */
  readonly waiting: WaitingOperation[] = [];
  /** Those could not happen together: each goes by itself. */
  isApart = false;
  /** When the last one went, or the first one came. */
  movedMs = 0;
  /** For how long shards have not answered, in all, since somebody waits. */
  stillMs = 0;
  /** What is open reads all keys: it takes as long as there are many, and gives up by itself. */
  isReadingAll = false;

  /** What came before the operation with this sequence may be open anywhere. */
  constructor(target: ReplyTarget, sequence: number) {
    this.target = target;
    this.last = sequence - 1;
  }

  /** Nothing is open. */
  get isIdle(): boolean {
    return this.waiting.length === 0 && this.target.acknowledged > this.last;
  }

  /** For how long shards have not answered, in all, until now. */
  stillAt(nowMs: number): number {
    const gapMs = this.isReadingAll ? 0 : nowMs - this.movedMs;
    return gapMs > ANSWER_MS_MAX ? this.stillMs + gapMs : this.stillMs;
  }

  /** Whether an operation would overtake others that are on their way back. */
  overtakes(sequence: number, { acknowledged }: ReplyTarget): boolean {
    return sequence > this.back && acknowledged <= this.back;
  }

  /** Whether nothing is open in another shard, or went to this one before slots left it. */
  mayGoTo(shard: ShardEntrance | null, { acknowledged }: ReplyTarget): boolean {
    const isSame = shard !== null && this.shard === shard && this.epoch === shard.epoch;
    return isSame || acknowledged > this.last;
  }

  /** The newest operation goes to a shard, or (null) to several. */
  goTo(shard: ShardEntrance | null): void {
    this.shard = shard;
    this.epoch = shard?.epoch ?? 0;
  }
}

/** What the lanes lead to. */
export interface LaneEnds {
  route(operation: Uint8Array): Route;
  /**
   * Runs an operation on keys of several shards, or scripts with keys of one; returns those that
   * have not happened and go again.
   */
  runShared(operations: readonly WaitingOperation[]): Promise<readonly WaitingOperation[]>;
  /** Runs operations as one transaction; false: none has happened. */
  runBurst(operations: readonly WaitingOperation[]): Promise<boolean>;
  /** Something was answered, or may go now. */
  onAnswered(): void;
  readonly joint: JointTurn;
}

/** The lanes of all sessions of a node. */
export class SessionLanes {
  /** Bytes of what waits. */
  pendingBytes = 0;
  readonly #lanes = new Map<number, Lane>();
  readonly #waiting = new Set<Lane>();
  /** Lanes that were left when idle ones were last forgotten. */
  #sizeKept = 0;
  readonly #ends: LaneEnds;
  readonly #now: () => number;

  /** @param now Monotonic milliseconds. */
  constructor(ends: LaneEnds, now: () => number) {
    this.#ends = ends;
    this.#now = now;
  }

  /** Somebody waits for his turn. */
  get areBusy(): boolean {
    return this.#waiting.size > 0;
  }

  /** Commands of a connection keep their order in each shard, not from shard to shard. */
  isRelaxed = false;

  /** Whether an operation may go to its shard at once: then it counts as open there. */
  enter(shard: ShardEntrance, isWrite: boolean, target: ReplyTarget, sequence: number): boolean {
    const lane = this.#laneOf(target, sequence);
    if (lane.waiting.length > 0 || lane.overtakes(sequence, target)) return false;
    if (this.isRelaxed || lane.mayGoTo(shard, target)) {
      lane.goTo(shard);
      lane.isJoint = false;
    } else {
      const isKnown = lane.isJoint || lane.shard !== null;
      const { joint } = this.#ends;
      if (!isKnown || !joint.enter(shard, isWrite, target.sessionId, lane.shard)) return false;
      lane.goTo(null);
      lane.isJoint = true;
    }
    lane.last = lane.sent = sequence;
    lane.target = target;
    return true;
  }

  /** Keeps an operation until its turn comes. */
  queue(
    command: DataCommand,
    isWrite: boolean,
    database: number,
    args: Args,
    target: ReplyTarget,
    sequence: number,
  ): void {
    const bytes = encodedOperation(command.id, database, args);
    this.#add({ isWrite, bytes, target, sequence, sinceMs: this.#now() });
    this.#ends.onAnswered();
  }

  /** Takes operations back that were sent to a shard from which slots have left. */
  takeBack(batch: Batch): void {
    failpoints.reached?.("lanes.takenBack");
    batch.forEach((kind, buffer, at, length, target, sequence) => {
      if (target.moved !== undefined) {
        target.moved(sequence, kind === LOGGED && hasOrigin(buffer.bytes, at));
        return;
      }
      const bytes = Uint8Array.from(buffer.bytes.subarray(at, at + length));
      const { sinceMs } = batch;
      // All that the session sent behind it comes back, too.
      this.#comesBack({ isWrite: kind === LOGGED, bytes, target, sequence, sinceMs });
    });
    this.#ends.onAnswered();
  }

  /** Something was answered, or slots have moved: whose turn it is goes. */
  proceed(): void {
    for (const lane of this.#waiting) this.#proceed(lane);
  }

  /** With the node's tick: forgets idle sessions and gives up what waited too long. */
  tick(): void {
    const nowMs = this.#now();
    const sinceMs = nowMs - patienceMs("turn");
    for (const lane of this.#waiting) {
      if (lane.stillAt(nowMs) < patienceMs("turn")) continue;
      while (lane.waiting.length > 0 && lane.waiting[0]!.sinceMs < sinceMs) this.#giveUp(lane);
    }
    if (this.#lanes.size > this.#sizeKept * 2 + 1024) {
      this.#forgetIdle();
      this.#sizeKept = this.#lanes.size;
    }
    this.proceed();
  }

  #proceed(lane: Lane): void {
    for (;;) {
      const next = lane.waiting[0];
      if (next === undefined) break;
      const { bytes, isWrite, target, sequence } = next;
      if (lane.overtakes(sequence, target)) return;
      if (hasOrigin(bytes, 0) && isTooOld(next.sinceMs, this.#now())) {
        this.#giveUp(lane);
        continue;
      }
      if (this.#goTogether(lane, target)) continue;
      const route = this.#ends.route(bytes);
      // A script may turn out to use keys of other shards.
      const isScript = isScripted(operationCommandId(viewOf(bytes), 0));
      const shard = typeof route === "string" || isScript ? null : route;
      if (route === "unknown" || !lane.mayGoTo(shard, target)) return;
      const together = isScript ? this.#takeScripts(lane, route) : [this.#drop(lane)];
      this.#noteGone(lane, shard, together.at(-1)!);
      if (shard === null) void this.#runShared(together);
      else shard.submitEncoded(isWrite, bytes, target, sequence);
    }
    lane.isApart = false;
    this.#waiting.delete(lane);
  }

  /** Lets the first operations happen as one, if that is shorter and nothing else is open. */
  #goTogether(lane: Lane, { acknowledged }: ReplyTarget): boolean {
    if (lane.isApart || acknowledged <= Math.max(lane.last, lane.back)) return false;
    const count = burstAt(lane.waiting, (operation) => this.#ends.route(operation));
    if (count === 0) return false;
    const burst = Array.from({ length: count }, () => this.#drop(lane));
    this.#noteGone(lane, null, burst.at(-1)!);
    void this.#runBurst(burst);
    return true;
  }

  async #runBurst(burst: readonly WaitingOperation[]): Promise<void> {
    if (!(await this.#ends.runBurst(burst))) {
      failpoints.reached?.("lanes.burst.apart");
      for (const operation of burst) this.#comesBack(operation).isApart = true;
    }
    this.#ends.onAnswered();
  }

  /** Operations have left the lane, for a shard or (null) for several; this is the newest. */
  #noteGone(lane: Lane, shard: ShardEntrance | null, { target, sequence }: WaitingOperation): void {
    const nowMs = this.#now();
    lane.stillMs = lane.stillAt(nowMs);
    lane.movedMs = nowMs;
    lane.goTo(shard);
    lane.isJoint = false;
    // One that came back may stand for several.
    lane.last = Math.max(lane.last, target instanceof ScriptRequest ? target.last : sequence);
    lane.sent = Math.max(lane.sent, lane.last);
    lane.target = target;
  }

  /** It has not happened: it goes again, before what its session sent behind it. */
  #comesBack(operation: WaitingOperation): Lane {
    const lane = this.#add(operation);
    lane.back = lane.sent;
    lane.last = Math.min(lane.last, operation.sequence - 1);
    return lane;
  }

  /**
   * Takes the first script, and those right behind it that have keys of the same shard: by
   * themselves each would wait for the answer of the one before.
   */
  #takeScripts(lane: Lane, route: Route): WaitingOperation[] {
    const scripts = [this.#drop(lane)];
    const { target, bytes: first } = scripts[0]!;
    if (typeof route === "string" || !mayJoin(first)) return scripts;
    for (let bytes = first.length; scripts.length < SCRIPTS_MAX;) {
      const next = lane.waiting[0];
      if (next === undefined || next.target !== target || !mayJoin(next.bytes)) break;
      bytes += next.bytes.length;
      if (bytes > SCRIPTS_BYTES_MAX || this.#ends.route(next.bytes) !== route) break;
      scripts.push(this.#drop(lane));
    }
    return scripts;
  }

  async #runShared(operations: readonly WaitingOperation[]): Promise<void> {
    const { bytes, target, sequence } = operations[0]!;
    const lane = this.#laneOf(target, sequence);
    lane.isReadingAll = readsAllKeys(operationCommandId(viewOf(bytes), 0));
    const again = await this.#ends.runShared(operations);
    if (lane.isReadingAll && again.length === 0) lane.movedMs = this.#now();
    lane.isReadingAll = false;
    for (const operation of again) this.#comesBack(operation);
    this.#ends.onAnswered();
  }

  #giveUp(lane: Lane): void {
    const { bytes, isWrite, target, sequence } = this.#drop(lane);
    const wentOut = isWrite && hasOrigin(bytes, 0);
    target.failReply(sequence, gaveUp("turn", wentOut));
  }

  #drop(lane: Lane): WaitingOperation {
    const first = lane.waiting.shift()!;
    this.pendingBytes -= first.bytes.length;
    return first;
  }

  #add(operation: WaitingOperation): Lane {
    const { target, sequence, bytes } = operation;
    const lane = this.#laneOf(target, sequence);
    if (lane.waiting.length === 0) {
      lane.movedMs = this.#now();
      lane.stillMs = 0;
    }
    const behind = lane.waiting.findIndex((other) => other.sequence > sequence);
    lane.waiting.splice(behind === -1 ? lane.waiting.length : behind, 0, operation);
    this.pendingBytes += bytes.length;
    this.#waiting.add(lane);
    return lane;
  }

  #laneOf(target: ReplyTarget, sequence: number): Lane {
    let lane = this.#lanes.get(target.sessionId);
    if (lane === undefined) {
      lane = new Lane(target, sequence);
      this.#lanes.set(target.sessionId, lane);
    }
    return lane;
  }

  #forgetIdle(): void {
    for (const [session, lane] of this.#lanes) if (lane.isIdle) this.#lanes.delete(session);
  }
}

/** Whether it is a script that was never sent: one that was is known by its own number. */
function mayJoin(bytes: Uint8Array): boolean {
  if (operationCommandId(viewOf(bytes), 0) !== CommandId.script) return false;
  return !hasOrigin(bytes, 0);
}
