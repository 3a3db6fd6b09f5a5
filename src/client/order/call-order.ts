// Makes the calls on one key take effect in the order in which they were made, across connections
// and retries. See docs/decisions/0069-order-library-calls-by-key.md.
import { Fifo } from "../../base/fifo.ts";
import type { Clock } from "../../platform/clock.ts";
import type { CommandAccess } from "../command-keys.ts";
import { type Command, isOutage } from "../link.ts";

/** The result or the error of a call. */
export type Outcome = PromiseSettledResult<unknown>;

/** A call that starts when the earlier calls on its keys have ended. */
export interface OrderedCall<T = unknown> {
  readonly access: CommandAccess;
  /** Without a lane, the call always runs alone. */
  readonly lane: Lane | null;
  readonly commands: readonly Command[];
  /** Runs the call alone. */
  run(): Promise<T>;
}

/** A way to run several calls together and in order, so that a hot key keeps its throughput. */
export interface Lane {
  /** Whether a wave may also combine calls that have no key in common. */
  readonly joinsUnrelated: boolean;
  /** Runs a wave of at least two calls of this lane. It never rejects. */
  run(calls: readonly OrderedCall[]): Promise<Outcome[]>;
}

/** A wave ends at this size, to which each command and each `BYTES_PER_UNIT` add one. */
const WAVE_SIZE_MAX = 1000;
const BYTES_PER_UNIT = 8192;

/** The writes between two reads of all keys. */
interface Epoch {
  openWrites: number;
  /** Starts the read that follows them. */
  start: (() => void) | null;
}

/** The place of one call in the order. */
class Turn {
  readonly call: OrderedCall;
  readonly epoch: Epoch | null;
  /** The number of direct predecessors that have not ended. */
  waitingFor = 0;
  followers: Turn[] | null = null;
  /** These two are set only if the call has had to wait. */
  settle: ((outcome: Outcome) => void) | null = null;
  sinceMs = 0;
  isStarted = false;

  constructor(call: OrderedCall, epoch: Epoch | null) {
    this.call = call;
    this.epoch = epoch;
  }

  follow(earlier: Turn | null | undefined): void {
    if (!earlier || earlier === this || earlier.followers?.at(-1) === this) return;
    (earlier.followers ??= []).push(this);
    this.waitingFor++;
  }
}

/**
 * A call without predecessors starts immediately. Calls that had to wait run as *waves*. A read of
 * all keys follows the earlier writes and delays nothing. A write of all keys follows and precedes
 * every other call.
 */
export class CallOrder {
  readonly #clock: Clock;
  readonly #retryMs: number;
  readonly #lastByKey = new Map<string, Turn>();
  #lastOfAll: Turn | null = null;
  #epoch: Epoch = { openWrites: 0, start: null };
  readonly #earlierEpochs = new Fifo<Epoch>();

  /** @param retryMs How long a call waits behind others that fail because of an outage. */
  constructor(clock: Clock, retryMs: number) {
    this.#clock = clock;
    this.#retryMs = retryMs;
  }

  /** Whether no call is in progress that a read of this key would have to follow. */
  isFree(key: string): boolean {
    return this.#lastOfAll === null && !this.#lastByKey.has(key);
  }

  /** Whether a call would have to wait. */
  delays({ keys, isWrite }: CommandAccess): boolean {
    if (keys !== "all") return keys.some((key) => !this.isFree(key));
    if (isWrite) return this.#lastOfAll !== null || this.#lastByKey.size > 0;
    return this.#epoch.openWrites > 0 || this.#earlierEpochs.length > 0;
  }

  /** Runs a call in its turn. */
  run<T>(call: OrderedCall<T>): Promise<T> {
    const { keys, isWrite } = call.access;
    if (keys === "all" ? !isWrite : keys.length === 0) {
      if (!this.delays(call.access)) return call.run();
      return new Promise((resolve) => this.#afterWrites(() => resolve(start(call))));
    }
    const turn = this.#enter(call);
    if (turn.waitingFor === 0) return this.#runAlone(turn) as Promise<T>;
    turn.sinceMs = this.#clock.monotonicMs();
    return new Promise((resolve, reject) => {
      turn.settle = (outcome) =>
        outcome.status === "fulfilled"
          ? resolve(outcome.value as T)
          : reject(outcome.reason as Error);
    });
  }

  #afterWrites(then: () => void): void {
    this.#epoch.start = then;
    this.#earlierEpochs.push(this.#epoch);
    this.#epoch = { openWrites: 0, start: null };
  }

  #enter(call: OrderedCall): Turn {
    const { keys, isWrite } = call.access;
    const turn = new Turn(call, isWrite ? this.#epoch : null);
    if (isWrite) this.#epoch.openWrites++;
    turn.follow(this.#lastOfAll);
    if (keys === "all") {
      for (const earlier of this.#lastByKey.values()) turn.follow(earlier);
      this.#lastByKey.clear();
      this.#lastOfAll = turn;
      return turn;
    }
    for (const key of keys) {
      turn.follow(this.#lastByKey.get(key));
      this.#lastByKey.set(key, turn);
    }
    return turn;
  }

  /** The result is a new promise, so that the error of a call that is not awaited is reported. */
  #runAlone(turn: Turn): Promise<unknown> {
    return start(turn.call).then(
      (value) => {
        this.#end([turn], null);
        return value;
      },
      (error: unknown) => {
        this.#end([turn], isOutage(error) ? error : null);
        throw error;
      },
    );
  }

  /** Starts the calls that were waiting only for these. */
  #end(ended: Turn[], outage: unknown): void {
    const ready: Turn[] = [];
    // The list grows, because each call would otherwise wait through the same outage again.
    for (const turn of ended) {
      this.#leave(turn);
      if (turn.followers === null) continue;
      for (const next of turn.followers) {
        if (--next.waitingFor > 0 || next.isStarted) continue;
        if (outage === null || this.#clock.monotonicMs() - next.sinceMs < this.#retryMs) {
          ready.push(next);
          continue;
        }
        next.settle!({ status: "rejected", reason: outage });
        ended.push(next);
      }
    }
    while (this.#earlierEpochs.first?.openWrites === 0) this.#earlierEpochs.shift()!.start!();
    if (ready.length > 0) for (const wave of wavesFrom(ready)) void this.#runWave(wave);
  }

  #leave(turn: Turn): void {
    const { keys } = turn.call.access;
    if (turn.epoch !== null) turn.epoch.openWrites--;
    if (this.#lastOfAll === turn) this.#lastOfAll = null;
    if (keys === "all") return;
    for (const key of keys) if (this.#lastByKey.get(key) === turn) this.#lastByKey.delete(key);
  }

  async #runWave(wave: Turn[]): Promise<void> {
    const calls = wave.map(({ call }) => call);
    const first = calls[0]!;
    const outcomes = await (calls.length === 1
      ? Promise.allSettled([start(first)])
      : first.lane!.run(calls));
    for (const [at, turn] of wave.entries()) turn.settle!(outcomes[at]!);
    this.#end(wave, outcomes.map(errorOf).find(isOutage) ?? null);
  }
}

/** Returns the error of a call, or null if it has succeeded. */
export function errorOf(outcome: Outcome): unknown {
  return outcome.status === "rejected" ? outcome.reason : null;
}

/** Turns a synchronous error into a rejection, so that the call still ends. */
function start<T>(call: OrderedCall<T>): Promise<T> {
  try {
    return call.run();
  } catch (error) {
    return Promise.reject(error);
  }
}

/** Groups the ready calls by lane, and adds the followers that wait only for their wave. */
function wavesFrom(ready: readonly Turn[]): Turn[][] {
  const waves: Wave[] = [];
  const joinable = new Map<Lane | null, Wave>();
  for (const turn of ready) {
    const lane = laneOf(turn);
    if (joinable.get(lane)?.add(turn) === true) continue;
    const wave = new Wave();
    wave.add(turn);
    waves.push(wave);
    if (lane?.joinsUnrelated === true) joinable.set(lane, wave);
  }
  return waves.map((wave) => wave.withFollowers());
}

function laneOf({ call }: Turn): Lane | null {
  return call.access.keys === "all" ? null : call.lane;
}

class Wave {
  readonly #turns: Turn[] = [];
  #size = 0;

  /** Returns false if the call does not fit. */
  add(turn: Turn): boolean {
    let size = this.#size;
    for (const command of turn.call.commands) {
      size++;
      for (const word of command)
        if (typeof word === "string" || typeof word === "object")
          size += word.length / BYTES_PER_UNIT;
    }
    if (size > WAVE_SIZE_MAX && this.#turns.length > 0) return false;
    this.#size = size;
    this.#turns.push(turn);
    return (turn.isStarted = true);
  }

  withFollowers(): Turn[] {
    const lane = laneOf(this.#turns[0]!);
    if (lane === null) return this.#turns;
    const predecessorsInWave = new Map<Turn, number>();
    for (const turn of this.#turns) {
      for (const next of turn.followers ?? []) {
        const count = (predecessorsInWave.get(next) ?? 0) + 1;
        if (count < next.waitingFor) predecessorsInWave.set(next, count);
        else if (laneOf(next) === lane) this.add(next);
      }
    }
    return this.#turns;
  }
}
