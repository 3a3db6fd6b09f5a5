// A simulated host, with the faults that affect it as a whole: killed processes, power failures,
// suspension and clock errors.
import { invariant } from "../../base/invariant.ts";
import { HostTime, strobeWall, type Strobe } from "./host-time.ts";
import { SimProcess } from "./sim-process.ts";
import type { SimRandom } from "./sim-random.ts";
import { SimStorage } from "./sim-storage.ts";
import type { SimWorld } from "./sim-world.ts";
import { TraceKind } from "./trace.ts";

/** A host runs one process at a time. Its storage outlives its processes. */
export class SimHost {
  readonly world: SimWorld;
  readonly name: string;
  readonly random: SimRandom;
  /** The host's disk and page cache. Disk faults are injected here. */
  readonly storage: SimStorage;
  readonly time: HostTime;
  #process: SimProcess | null = null;
  #powered = true;
  #boots = 1;

  constructor(world: SimWorld, name: string, random: SimRandom) {
    this.world = world;
    this.name = name;
    this.random = random;
    this.time = new HostTime(world);
    this.storage = new SimStorage(world, name, random.fork());
  }

  /** The running process, or null if there is none. */
  get process(): SimProcess | null {
    return this.#process;
  }

  /**
   * Identifies the current boot. It changes after a power failure, but not when a process is
   * killed.
   */
  get bootId(): string {
    return `${this.name} boot ${this.#boots}`;
  }

  /** Whether the host responds to packets. False from a power failure until the next start. */
  get powered(): boolean {
    return this.#powered;
  }

  /** The offset of the wall clock from true time. Setting it makes the clock jump. */
  get wallSkewMs(): number {
    return this.time.wallSkewMs;
  }

  set wallSkewMs(skewMs: number) {
    this.world.fault("wallJump", `${this.name} by ${skewMs - this.time.wallSkewMs} ms`);
    this.time.wallSkewMs = skewMs;
  }

  /**
   * The milliseconds that the host's clocks advance per millisecond of true time. Setting it does
   * not make them jump. A timer that is already set does not fire earlier if the rate increases.
   */
  get clockRate(): number {
    return this.time.rate;
  }

  set clockRate(rate: number) {
    this.world.fault("clockRate", `${this.name} ${rate}`);
    this.time.rate = rate;
  }

  /** Makes the wall clock jump back and forth for a while. */
  strobeWall(strobe: Strobe): void {
    strobeWall(this.world, this.time, strobe);
  }

  /** Starts a process, and powers the host on if necessary. The previous process must be dead. */
  start(): SimProcess {
    invariant(this.#process === null, "one process runs on a simulated host at a time");
    this.resume();
    this.#process = new SimProcess(this, this.random.fork());
    if (!this.#powered) {
      this.#powered = true;
      this.world.fabric.poweredOn(this.name);
    }
    return this.#process;
  }

  /** Models `kill -9`: the process dies immediately, and its writes to files are kept. */
  kill(): void {
    const process = this.#process;
    this.#process = null;
    if (process === null) return;
    this.#traceDeath("kill");
    process.die();
    this.world.fabric.processDied(this.name, "kill");
    this.storage.processDied(process);
  }

  /**
   * Models a power failure: the process dies, and unsynced data is lost, torn or kept, depending on
   * the seed.
   */
  powerCut(): void {
    const process = this.#process;
    this.#process = null;
    this.#powered = false;
    this.#boots++;
    this.#traceDeath("power");
    process?.die();
    this.world.fabric.processDied(this.name, "power");
    this.storage.crash();
    this.resume();
  }

  /** Makes the wall clock wrong by `ms`, in addition to its skew, or corrects it if that is 0. */
  stepWall(ms: number): void {
    this.world.fault("wallJump", `${this.name} by ${ms - this.time.wallStepMs} ms`);
    this.time.wallStepMs = ms;
  }

  /**
   * Suspends the host like a virtual machine: nothing runs, no packets arrive, and its monotonic
   * clock stops.
   */
  suspend(): void {
    if (this.time.asleep) return;
    this.world.fault("suspend", this.name);
    this.time.sleep();
    this.world.fabric.setAsleep(this.name, true);
  }

  /**
   * Resumes a suspended host. Its wall clock catches up, and the packets that were sent to it
   * arrive.
   */
  resume(): void {
    if (!this.time.asleep) return;
    this.world.fault("resume", this.name);
    this.time.wake();
    this.world.fabric.setAsleep(this.name, false);
    this.#process?.runDeferred();
  }

  /** Replaces the disk with an empty one. The host must be down. */
  wipe(): void {
    invariant(this.#process === null, "a disk is replaced only while nothing runs on its host");
    this.world.fault("wipe", this.name);
    this.storage.wipe();
  }

  #traceDeath(how: "kill" | "power"): void {
    const { trace } = this.world;
    if (trace === null) return;
    trace.mixText(TraceKind.crash, this.name, how === "kill" ? 0 : 1);
    trace.note?.(`${this.world.stamp} ${this.name} ${how === "kill" ? "killed" : "power cut"}`);
  }
}
