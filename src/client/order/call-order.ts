// Makes the calls on one key take effect in the order in which they were made, across connections
// and retries. See docs/decisions/0069-order-library-calls-by-key.md.
import { Fifo } from "../../base/fifo.ts";
import type { Clock } from "../../platform/clock.ts";
import type { CommandAccess } from "../command-keys.ts";
import { sealed } from "../input/words.ts";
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

/**
 * V8 keeps a long-lived `Map` in the old generation, where its outgrown tables retain the calls
 * that have ended. A copy after about this many calls halves the cost of a write.
 */
const CALLS_PER_MAP = 256;

/** Counts the calls of a period, such as the writes between two reads of all keys. */
class Epoch {
  open = 0;
  /** Is called when the period is over and its calls have ended. */
  onEnd: (() => void) | null = null;
}

/** The place of one call in the order. */
class Turn {
  readonly call: OrderedCall;
  writes: Epoch | null = null;
  unsent: Epoch | null = null;
  /** The number of direct predecessors that have not ended. */
  waitingFor = 0;
  followers: Turn[] | null = null;
  /** These three are set only if the call has had to wait. */
  resolve: ((value: unknown) => void) | null = null;
  reject: ((error: unknown) => void) | null = null;
  sinceMs = 0;
  isStarted = false;

  constructor(call: OrderedCall) {
    this.call = call;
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
  #lastByKey = new Map<string, Turn>();
  #callsSinceCopy = 0;
  /** The only call with a place in the order. Its keys are entered when another call asks. */
  #lone: Turn | null = null;
  #lastOfAll: Turn | null = null;
  #writes = new Epoch();
  readonly #earlierWrites = new Fifo<Epoch>();
  /** The calls that have had to wait, or have several steps. */
  #unsent = new Epoch();

  /** @param retryMs How long a call waits behind others that fail because of an outage. */
  constructor(clock: Clock, retryMs: number) {
    this.#clock = clock;
    this.#retryMs = retryMs;
  }

  /** Whether no call is in progress that a read of this key would have to follow. */
  isFree(key: string): boolean {
    if (this.#isIdle()) return true;
    return this.#lastOfAll === null && !this.#lastByKey.has(key);
  }

  /** Whether a call would have to wait. */
  delays({ keys, isWrite }: CommandAccess): boolean {
    if (keys !== "all") return !this.#isIdle() && keys.some((key) => !this.isFree(key));
    if (isWrite) return !this.#isIdle();
    return this.#writes.open > 0 || this.#earlierWrites.length > 0;
  }

  /** Whether no call has a place in the order. It leaves `#lastByKey` complete. */
  #isIdle(): boolean {
    const lone = this.#lone;
    if (lone === null) return this.#lastOfAll === null && this.#lastByKey.size === 0;
    for (const key of lone.call.access.keys as readonly string[]) this.#lastByKey.set(key, lone);
    this.#lone = null;
    return false;
  }

  /**
   * Runs a call in its turn.
   *
   * @param hasSteps Whether {@link whenSent} must wait for it even if it starts immediately.
   */
  run<T>(call: OrderedCall<T>, hasSteps: boolean): Promise<T> {
    const { keys, isWrite } = call.access;
    const mustWait = this.delays(call.access);
    // The caller may reuse its buffers, and one invalid argument must not fail a whole wave.
    if (mustWait || hasSteps) for (const command of call.commands) sealed(command);
    const turn = new Turn(call);
    if (mustWait || hasSteps) (turn.unsent = this.#unsent).open++;
    if (keys !== "all" || isWrite) this.#enter(turn, mustWait);
    else if (mustWait) {
      this.#writes.onEnd = () => void this.#runWave([turn]);
      this.#earlierWrites.push(this.#writes);
      this.#writes = new Epoch();
    }
    if (!mustWait) return this.#runAlone(turn) as Promise<T>;
    turn.sinceMs = this.#clock.monotonicMs();
    return new Promise((resolve, reject) => {
      turn.resolve = resolve as (value: unknown) => void;
      turn.reject = reject;
    });
  }

  /** Resolves when the link below has all calls so far. Returns null if it has them now. */
  whenSent(): Promise<void> | null {
    const unsent = this.#unsent;
    if (unsent.open === 0) return null;
    this.#unsent = new Epoch();
    return new Promise((resolve) => (unsent.onEnd = resolve));
  }

  #enter(turn: Turn, mustWait: boolean): void {
    const { keys, isWrite } = turn.call.access;
    if (isWrite) (turn.writes = this.#writes).open++;
    if (this.#isIdle() && keys !== "all" && keys.length > 0) return void (this.#lone = turn);
    if (++this.#callsSinceCopy > CALLS_PER_MAP + 4 * this.#lastByKey.size) {
      this.#lastByKey = new Map(this.#lastByKey);
      this.#callsSinceCopy = 0;
    }
    turn.follow(this.#lastOfAll);
    if (keys === "all") {
      for (const earlier of this.#lastByKey.values()) turn.follow(earlier);
      this.#lastByKey.clear();
      this.#lastOfAll = turn;
      return;
    }
    for (const key of keys) {
      if (mustWait) turn.follow(this.#lastByKey.get(key));
      this.#lastByKey.set(key, turn);
    }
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
      const { followers } = turn;
      if (followers === null) continue;
      // Otherwise one turn in the old generation would keep all later ones from being collected.
      turn.followers = null;
      for (const next of followers) {
        if (--next.waitingFor > 0 || next.isStarted) continue;
        if (outage === null || this.#clock.monotonicMs() - next.sinceMs < this.#retryMs) {
          ready.push(next);
          continue;
        }
        next.reject!(outage);
        ended.push(next);
      }
    }
    while (this.#earlierWrites.first?.open === 0) this.#earlierWrites.shift()!.onEnd!();
    if (ready.length > 0) for (const wave of wavesFrom(ready)) void this.#runWave(wave);
  }

  #leave(turn: Turn): void {
    const { keys } = turn.call.access;
    if (turn.writes !== null) turn.writes.open--;
    if (turn.unsent !== null && --turn.unsent.open === 0) turn.unsent.onEnd?.();
    if (this.#lastOfAll === turn) this.#lastOfAll = null;
    if (keys === "all") return;
    if (this.#lone === turn) return void (this.#lone = null);
    // A call without followers is the last one on all of its keys.
    for (const key of keys)
      if (turn.followers === null || this.#lastByKey.get(key) === turn) this.#lastByKey.delete(key);
  }

  async #runWave(wave: Turn[]): Promise<void> {
    const calls = wave.map(({ call }) => call);
    const first = calls[0]!;
    const outcomes = await (calls.length === 1
      ? Promise.allSettled([start(first)])
      : first.lane!.run(calls));
    let outage: unknown = null;
    for (let at = 0; at < wave.length; at++) {
      const outcome = outcomes[at]!;
      if (outcome.status === "fulfilled") wave[at]!.resolve!(outcome.value);
      else wave[at]!.reject!(outcome.reason);
      if (isOutage(errorOf(outcome))) outage = errorOf(outcome);
    }
    this.#end(wave, outage);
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
