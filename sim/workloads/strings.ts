// Runs single-key string commands, with and without expiration, and checks them for
// linearizability.
import type { SimRandom } from "../../src/platform/simulated/sim-random.ts";
import type { InvariantName } from "../invariants/names.ts";
import type { CheckResult } from "../checkers/history.ts";
import { checkLinearizability } from "../checkers/linearizability.ts";
import {
  type Expiry,
  isRead,
  setAction,
  type StringAction,
  type StringOperation,
  commandOf,
} from "../checkers/string-actions.ts";
import { stringModel } from "../checkers/string-model.ts";
import {
  allSucceeded,
  type SendResult,
  type WorkloadClient,
  outcomeOf,
  plainReply,
} from "./client.ts";
import type { Workload } from "./workload.ts";

/** The checker's step limit for one key. */
const STEPS_MAX = 20_000_000;
/**
 * The number of indeterminate writes after which a key is replaced with a fresh one. Each may take
 * effect at any later time, so each doubles the checker's work.
 */
const UNKNOWN_MAX = 10;
/** The maximum number of commands in one pipeline. */
const PIPELINE_MAX = 8;

/** A compare-and-set as a script, equivalent to WATCH, MULTI and EXEC. */
const COMPARE_AND_SET = `
  if (redis.call('GET', KEYS[1]) or '') ~= ARGV[1] then return false end
  redis.call('SET', KEYS[1], ARGV[2])
  return 1`;

/**
 * The chance that a step only reads all keys. A client that is waiting for a write's reply observes
 * nothing.
 */
const READ_ALL_CHANCE = 0.15;

/** The chance that a step sets a key with a short TTL, and polls it across its expiration. */
const POLL_CHANCE = 0.1;
const POLL_COUNT = 12;
/** The maximum pause between two polls. */
const POLL_PAUSE_MS_MAX = 80;

/** The TTLs to choose from. One is shorter than the possible clock error, and one is longer. */
const TTLS_MS = [300, 9_000];

export interface StringWorkloadOptions {
  readonly name: string;
  readonly keys: number;
  /** Whether keys are given TTLs. */
  readonly expiring: boolean;
  /** The maximum clock skew of any node. */
  readonly skewMs: number;
}

/** All clients contend for a few keys. */
export class StringWorkload implements Workload {
  readonly name: string;
  readonly rule: InvariantName;
  readonly #options: StringWorkloadOptions;
  /**
   * The keys in use. `#unknown` has every key ever used, with its number of indeterminate writes.
   */
  readonly #keys: string[];
  readonly #unknown = new Map<string, number>();
  readonly #history: StringOperation[] = [];
  #values = 0;

  constructor(options: StringWorkloadOptions) {
    this.name = options.name;
    this.rule = options.expiring ? "expiring strings are linearizable" : "strings are linearizable";
    this.#options = options;
    this.#keys = Array.from({ length: options.keys }, (_, at) => `${options.name}:${at}`);
    for (const key of this.#keys) this.#unknown.set(key, 0);
  }

  async step(client: WorkloadClient): Promise<number> {
    const { random } = client;
    if (random.chance(0.1)) return this.#compareAndSet(client);
    if (random.chance(READ_ALL_CHANCE)) return this.#readCurrentKeys(client);
    if (this.#options.expiring && random.chance(POLL_CHANCE)) return this.#pollUntilExpired(client);
    const count = random.chance(0.5) ? random.between(2, PIPELINE_MAX) : 1;
    const requests = Array.from({ length: count }, () => ({
      key: this.#pickKey(random),
      action: this.#generateAction(random),
    }));
    const result = await client.send(
      ...requests.map(({ key, action }) => commandOf(action, [key])),
    );
    for (const [at, { key, action }] of requests.entries()) this.#record(result, at, key, action);
    return count;
  }

  async #readCurrentKeys(client: WorkloadClient): Promise<number> {
    const action = { name: "GET" } as const;
    // Copy the list, because a key may be replaced while the reads are in flight.
    const keys = [...this.#keys];
    const result = await client.send(...keys.map((key) => commandOf(action, [key])));
    for (const [at, key] of keys.entries()) this.#record(result, at, key, action);
    return keys.length;
  }

  /**
   * Polls a key while it expires. Without writes, only reads see the clock advance, and a key that
   * one read saw expired must stay expired.
   */
  async #pollUntilExpired(client: WorkloadClient): Promise<number> {
    const { random } = client;
    const key = this.#pickKey(random);
    const action = setAction(this.#newValue(), { expiry: { kind: "after", ms: TTLS_MS[0]! } });
    this.#record(await client.send(commandOf(action, [key])), 0, key, action);
    for (let poll = 0; poll < POLL_COUNT; poll++) {
      await client.sleep(random.fraction() * POLL_PAUSE_MS_MAX);
      if (!(await client.ensureConnected())) continue;
      const result = await client.send(commandOf({ name: "GET" }, [key]));
      this.#record(result, 0, key, { name: "GET" });
    }
    return 1 + POLL_COUNT;
  }

  async readAll(client: WorkloadClient): Promise<void> {
    for (const key of this.#unknown.keys()) {
      const action = { name: "GET" } as const;
      const result = await client.sendUntilOk(commandOf(action, [key]));
      this.#record(result, 0, key, action);
    }
  }

  check(): CheckResult[] {
    const { skewMs } = this.#options;
    return [checkLinearizability(this.#history, stringModel({ skewMs }), { stepsMax: STEPS_MAX })];
  }

  #pickKey(random: SimRandom): string {
    return this.#keys[random.between(0, this.#keys.length - 1)]!;
  }

  #record(result: SendResult, at: number, key: string, action: StringAction): void {
    const { client, invokedAt, returnedAt, replies } = result;
    const reply = replies?.[at];
    const outcome = outcomeOf(reply);
    const isOk = outcome === "ok";
    if (outcome === "unknown" && !isRead(action)) this.#noteUnknown(key);
    this.#history.push({
      client,
      invokedAt,
      returnedAt: outcome === "unknown" ? Infinity : returnedAt,
      keys: [key],
      action,
      outcome,
      reply: isOk && reply !== undefined ? plainReply(reply) : null,
    });
  }

  /** Reads a key, and then sets it with a transaction or a script only if it has not changed. */
  async #compareAndSet(client: WorkloadClient): Promise<number> {
    const key = this.#pickKey(client.random);
    const seen = await client.send(["WATCH", key], ["GET", key]);
    const shown = seen.replies?.[1];
    this.#record(seen, 1, key, { name: "GET" });
    if (shown === undefined || !allSucceeded(seen)) {
      client.disconnect();
      return 2;
    }
    const expected = plainReply(shown) as string | null;
    const value = this.#newValue();
    const commands = client.random.chance(0.5)
      ? [["EVAL", COMPARE_AND_SET, "1", key, expected ?? "", value], ["UNWATCH"]]
      : [["MULTI"], ["SET", key, value], ["EXEC"]];
    const done = await client.send(...commands);
    const action = { name: "compare-and-set", expected, value } as const;
    const reply = done.replies?.[commands.length === 2 ? 0 : 2];
    const outcome = outcomeOf(reply);
    if (outcome === "unknown") this.#noteUnknown(key);
    this.#history.push({
      client: done.client,
      invokedAt: seen.invokedAt,
      returnedAt: outcome === "unknown" ? Infinity : done.returnedAt,
      keys: [key],
      action,
      outcome,
      reply: outcome === "ok" && reply?.kind !== "nil" ? 1 : null,
    });
    if (outcome !== "ok") client.disconnect();
    return 2 + commands.length;
  }

  #noteUnknown(key: string): void {
    const count = this.#unknown.get(key)! + 1;
    this.#unknown.set(key, count);
    const index = this.#keys.indexOf(key);
    if (count < UNKNOWN_MAX || index === -1) return;
    const successor = `${this.name}:${index}:${this.#unknown.size}`;
    this.#keys[index] = successor;
    this.#unknown.set(successor, 0);
  }

  #newValue(): string {
    return `${++this.#values}`;
  }

  #generateExpiry(random: SimRandom): Expiry {
    if (!this.#options.expiring) return { kind: "none" };
    if (random.chance(0.5)) return { kind: "after", ms: pickTtlMs(random) };
    return random.chance(0.5) ? { kind: "keep" } : { kind: "none" };
  }

  #generateAction(random: SimRandom): StringAction {
    const roll = random.fraction();
    if (roll < 0.4) return { name: "GET" };
    if (roll < 0.65) return setAction(this.#newValue(), { expiry: this.#generateExpiry(random) });
    if (roll < 0.75) return { name: "INCRBY", delta: random.between(1, 9) };
    if (roll < 0.8) {
      const onlyIf = random.chance(0.5) ? "absent" : "present";
      const expiry = this.#generateExpiry(random);
      return setAction(this.#newValue(), { onlyIf, returnsOld: random.chance(0.3), expiry });
    }
    if (this.#options.expiring) {
      if (roll < 0.86) return { name: "PEXPIRE", ms: pickTtlMs(random) };
      if (roll < 0.89) return { name: "PERSIST" };
      if (roll < 0.92) return { name: "PTTL" };
    }
    if (roll < 0.94) return { name: random.chance(0.5) ? "DEL" : "GETDEL" };
    if (roll < 0.97) return { name: "GETSET", value: this.#newValue() };
    return { name: random.chance(0.5) ? "EXISTS" : "STRLEN" };
  }
}

/** Picks one of only a few TTLs, because the checker has to try each distinct one. */
function pickTtlMs(random: SimRandom): number {
  return TTLS_MS[random.between(0, TTLS_MS.length - 1)]!;
}
