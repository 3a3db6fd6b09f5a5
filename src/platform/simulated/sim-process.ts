// One process on a simulated host, with its clock, timers, disk and network. It can be paused,
// stalled or killed.
import type { Clock, Scheduler, Timer } from "../clock.ts";
import { SimDisk } from "./sim-disk.ts";
import type { SimEvent } from "./sim-event-queue.ts";
import type { SimHost } from "./sim-host.ts";
import { SimNetwork } from "./sim-network.ts";
import type { SimRandom } from "./sim-random.ts";

/** The tolerance with which a timer counts as due after its clock has been changed. */
const TIMER_TOLERANCE_MS = 1e-6;

/** A simulated process. When it dies, all of its pending callbacks are dropped. */
export class SimProcess {
  readonly host: SimHost;
  readonly random: SimRandom;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly disk: SimDisk;
  readonly network: SimNetwork;
  /**
   * Handles errors thrown by this process's events, like `uncaughtException`. If null, they
   * propagate to the code that runs the simulation.
   */
  onUncaught: ((error: unknown) => void) | null = null;
  #alive = true;
  #paused = false;
  #busyUntilMs = 0;
  #plannedStall: { reads: number; readonly ms: number } | null = null;
  #deferred: { run(): void }[] = [];

  constructor(host: SimHost, random: SimRandom) {
    this.host = host;
    this.random = random;
    const { time, world } = host;
    const startMs = time.monotonicAt(world.nowMs);
    const startWallMs = world.clock.wallMs();
    const startSleptMs = time.sleptMs;
    const own = (): number => time.monotonicAt(this.nowMs) - startMs;
    const sleptMs = (): number => time.sleptMs - startSleptMs;
    this.clock = {
      monotonicMs: () => {
        const planned = this.#plannedStall;
        if (planned !== null && --planned.reads === 0) {
          this.#plannedStall = null;
          this.stall(planned.ms);
        }
        return own();
      },
      wallMs: () => Math.floor(startWallMs + own() + sleptMs() + host.wallSkewMs + time.wallStepMs),
    };
    this.scheduler = {
      after: (delayMs, run) => new SimTimer(this, delayMs, run),
      soon: (run) => {
        this.schedule(0, run);
      },
    };
    this.disk = new SimDisk(this, host.storage);
    this.network = new SimNetwork(this, host.world.fabric);
  }

  get alive(): boolean {
    return this.#alive;
  }

  /**
   * True time (the simulation's own, without clock faults) as this process sees it. During a
   * {@link stall}, this is the time at which the stall ends.
   */
  get nowMs(): number {
    return Math.max(this.host.world.nowMs, this.#busyUntilMs);
  }

  /** Whether the process is in a stall that has not ended yet. */
  get isBusy(): boolean {
    return this.#alive && this.#busyUntilMs > this.host.world.nowMs;
  }

  /**
   * Whether events are deferred, because the process is paused, suspended or busy, or still has
   * deferred events.
   */
  get isDeferring(): boolean {
    return (
      this.#paused ||
      this.host.time.asleep ||
      this.isBusy ||
      (this.#alive && this.#deferred.length > 0)
    );
  }

  /** Runs `run` after `delayMs` of true time, unless the process is dead by then. */
  schedule(delayMs: number, run: () => void): SimEvent {
    const { world } = this.host;
    const busyMs = this.#busyUntilMs - world.nowMs;
    const allMs = Math.max(0, delayMs) + Math.max(0, busyMs);
    return world.scheduleFor(this, allMs, run);
  }

  /**
   * Called by the world to run an event of this process, or to defer it while the process cannot
   * run.
   */
  dispatch(event: { run(): void }): void {
    if (!this.#alive) return;
    if (this.isDeferring) this.#deferred.push(event);
    else this.#run(event);
  }

  #run(event: { run(): void }): void {
    this.host.world.running = this;
    if (this.onUncaught === null) {
      event.run();
      return;
    }
    try {
      event.run();
    } catch (error) {
      this.onUncaught(error);
    }
  }

  /**
   * Runs `run` now, or as soon as the process can run again. Does nothing if the process is dead.
   */
  deliver(run: () => void): void {
    this.dispatch({ run });
  }

  /** Models SIGSTOP: time passes, but nothing runs. */
  pause(): void {
    this.#paused = true;
  }

  /** Models SIGCONT: the deferred events run in order. */
  resume(): void {
    this.#paused = false;
    this.runDeferred();
  }

  /**
   * Models a long computation or a slow blocking call. The process's clock advances by `ms`
   * immediately, and the process neither sends nor receives anything until that time has passed.
   */
  stall(ms: number): void {
    this.#busyUntilMs = this.nowMs + ms;
    this.host.world.schedule(this.#busyUntilMs - this.host.world.nowMs, () => this.runDeferred());
  }

  /**
   * Stalls just before the given number of further reads of the monotonic clock. Events take no
   * time, so this is how code that measures its own duration finds that it was slow.
   */
  stallAtClockRead(reads: number, ms: number): void {
    this.#plannedStall = { reads, ms };
  }

  /** Schedules the deferred events, unless the process is still paused, suspended or busy. */
  runDeferred(): void {
    if (this.#paused || this.host.time.asleep || this.isBusy) return;
    const deferred = this.#deferred;
    this.#deferred = [];
    for (const event of deferred) this.schedule(0, () => event.run());
  }

  /** Like `host.kill()`, but does nothing if this process is already dead. */
  kill(): void {
    if (this.#alive) this.host.kill();
  }

  /** Called by the host to mark this process as dead. */
  die(): void {
    this.#alive = false;
    this.#deferred = [];
  }
}

/**
 * A timer that follows the host's clock, which may change its rate or stop before the timer is due.
 */
class SimTimer implements Timer {
  readonly #process: SimProcess;
  readonly #dueMs: number;
  readonly #run: () => void;
  #changes: number;
  #event: SimEvent;

  constructor(process: SimProcess, delayMs: number, run: () => void) {
    const { time } = process.host;
    this.#process = process;
    this.#dueMs = time.monotonicAt(process.nowMs) + delayMs;
    this.#run = run;
    this.#changes = time.changes;
    this.#event = process.schedule(delayMs / time.rate, () => this.#fire());
  }

  cancel(): void {
    this.#event.cancel();
  }

  #fire(): void {
    const { time, world } = this.#process.host;
    const leftMs = this.#dueMs - time.monotonicAt(world.nowMs);
    if (time.changes === this.#changes || leftMs <= TIMER_TOLERANCE_MS) {
      this.#run();
      return;
    }
    this.#changes = time.changes;
    this.#event = this.#process.schedule(leftMs / time.rate, () => this.#fire());
  }
}
