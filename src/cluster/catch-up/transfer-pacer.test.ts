// Tests the pacing of transfers on simulated time, against a model of a node whose latency depends
// on the transfer rate.
import { expect, test } from "vitest";
import { limits } from "../../base/limits/limits.ts";
import { TICK_MS } from "../node-environment.ts";
import { TransferPacer } from "./transfer-pacer.ts";
import { TransferQueue } from "./transfer-queue.ts";

const MIB = 2 ** 20;
const CHUNK_BYTES = MIB / 4;
const FLOOR = limits.transferPacedBytesMin / MIB;
/** The speed of a transfer that is not paced, in MiB/s. */
const FULL_SPEED = 250;

class Model {
  hasWrites = true;
  commandsPerSecond = 0;
  direction: "onSent" | "onReceived" = "onSent";
  /** Returns the latency of writes at a transfer rate in MiB/s. */
  writeMs: (rate: number) => number = () => 5;
  loopDelayMs = 0;
  readonly pacer: TransferPacer;
  #nowMs = 0;
  #resumeMs = 0;
  #longestMs = 0;
  readonly #transfers = { isIdle: true };
  readonly #replica = { appliedIndex: 0 };

  constructor() {
    const after = (delayMs: number) => {
      this.#resumeMs = this.#nowMs + delayMs;
      return { cancel: () => {} };
    };
    const takeLongestMs = (): number => {
      const longestMs = this.#longestMs;
      this.#longestMs = 0;
      return longestMs;
    };
    const replica = Object.assign(this.#replica, { timing: { times: { takeLongestMs } } });
    this.pacer = new TransferPacer(
      {
        clock: { monotonicMs: () => this.#nowMs, wallMs: () => 0 },
        scheduler: { after, soon: () => {} },
      },
      new Map([[1, { transfers: this.#transfers, replica }]]),
      () => this.commandsPerSecond,
    );
  }

  /** Copies slots in steps of 5 ms, and returns the fraction of the time that they took. */
  copy(seconds: number): number {
    const [startMs, endMs] = [this.#nowMs, this.#nowMs + seconds * 1000];
    let [steps, tickMs] = [0, startMs];
    for (; this.#nowMs < endMs; steps++) {
      this.#nowMs += 5;
      void this.pacer.onCopied(5);
      this.#nowMs = Math.max(this.#nowMs, this.#resumeMs);
      if (this.#nowMs < tickMs + TICK_MS) continue;
      tickMs = this.#nowMs;
      if (this.hasWrites) this.#replica.appliedIndex++;
      this.#longestMs = this.writeMs(0);
      this.pacer.tick();
    }
    return (steps * 5) / (this.#nowMs - startMs);
  }

  /** Lets time pass, and returns the mean transfer rate in MiB/s. */
  run(seconds: number, isTransferring = true): number {
    this.#transfers.isIdle = !isTransferring;
    const startMs = this.#nowMs;
    const tickMs = TICK_MS + this.loopDelayMs;
    let total = 0;
    while (this.#nowMs < startMs + seconds * 1000) {
      let bytes = 0;
      for (let ms = 0; ms < tickMs; ms++, this.#nowMs++) {
        if (!isTransferring || this.#nowMs < this.#resumeMs) continue;
        void this.pacer[this.direction](CHUNK_BYTES);
        bytes += CHUNK_BYTES;
      }
      total += bytes;
      if (this.hasWrites) {
        this.#replica.appliedIndex++;
        this.#longestMs = Math.max(this.#longestMs, this.writeMs((bytes * 1000) / MIB / tickMs));
      }
      this.pacer.tick();
    }
    return (total * 1000) / MIB / (this.#nowMs - startMs);
  }
}

test("a transfer that does not delay clients runs at full speed", () => {
  const model = new Model();
  expect(model.run(10)).toBe(FULL_SPEED);
  expect(model.pacer.isLimitingSenders).toBe(false);
});

test.each(["onSent", "onReceived"] as const)(
  "the rate settles just below the one that delays clients, and recovers: %s",
  (direction) => {
    const model = Object.assign(new Model(), { direction });
    model.writeMs = (rate) => (rate > 60 ? 200 : 5);
    model.run(5);
    const rate = model.run(30);
    expect(rate).toBeGreaterThan(45);
    expect(rate).toBeLessThan(60);
    expect(model.pacer.isLimitingSenders).toBe(direction === "onSent");
    model.writeMs = () => 5;
    model.run(10);
    expect(model.run(1)).toBe(FULL_SPEED);
  },
);

test("the rate never drops below the floor, and is unlimited once the clients are gone", () => {
  const model = new Model();
  model.writeMs = () => 1_000;
  model.run(10);
  expect(model.run(60)).toBeCloseTo(FLOOR, 1);
  model.hasWrites = false;
  model.run(2);
  expect(model.run(1)).toBe(FULL_SPEED);
});

test("a latency that is just as high without transfers does not slow them", () => {
  const model = new Model();
  model.writeMs = () => 300;
  model.run(30, false);
  expect(model.run(10)).toBe(FULL_SPEED);
});

test("a delayed event loop slows transfers only if the node has clients", () => {
  const model = Object.assign(new Model(), { hasWrites: false, loopDelayMs: 150 });
  model.commandsPerSecond = 2;
  expect(model.run(10)).toBe(FULL_SPEED);
  model.commandsPerSecond = 1_000;
  model.run(10);
  expect(model.run(60)).toBeCloseTo(FLOOR, 1);
});

test("the maximum rate applies to an idle node, and also below the floor", () => {
  const model = Object.assign(new Model(), { hasWrites: false });
  model.pacer.rateMax = 2 * MIB;
  expect(model.run(60)).toBeCloseTo(2, 1);
  model.pacer.rateMax = 0;
  model.run(1);
  expect(model.run(1)).toBe(FULL_SPEED);
});

test("the copying of slots starts slowly, and pauses only while it delays clients", () => {
  const model = new Model();
  model.run(2.05, false);
  expect(model.copy(0.4)).toBeCloseTo(0.2, 2);
  model.copy(10);
  expect(model.copy(1)).toBe(1);
  model.writeMs = () => 1_000;
  model.copy(5);
  expect(model.copy(5)).toBeCloseTo(0.2, 2);
  model.hasWrites = false;
  model.copy(2);
  expect(model.copy(1)).toBe(1);
});

test("a slow receiver gets no second transfer, but another node does", () => {
  const queue = new TransferQueue();
  const started: number[] = [];
  for (const to of [4, 4, 5]) {
    queue.enqueue({ kind: "learner", to, isSlow: true, begin: () => void started.push(to) });
  }
  queue.tick();
  expect(started).toEqual([4, 5]);
});
