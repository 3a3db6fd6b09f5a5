// Increments counters in several shards with every kind of transaction: MULTI, scripts with and
// without declared keys, and optimistic updates that watch several keys. Each increment must be
// applied exactly once, also if the transaction needs recovery or its keys migrate.
import { itemsOf, type ReplyValue } from "../../src/resp/reply-reader.ts";
import { type CounterOperation, checkCounters } from "../checkers/counters.ts";
import type { CheckResult, Finding } from "../checkers/history.ts";
import type { InvariantName } from "../invariants/names.ts";
import { allSucceeded, outcomeOf, plainReply } from "./client.ts";
import type { SendResult, WorkloadClient } from "./client.ts";
import type { Workload } from "./workload.ts";

/** Both counters of a pair are always incremented together. */
const PAIRS = [0, 1, 2].map((at) => [`txn:left ${at}`, `txn:right ${at}`] as const);
/**
 * The highest value of these keys is one more counter. An update raises only one of them, so two
 * updates conflict only through the keys that they watch.
 */
const WATCHED = ["txn:watched a", "txn:watched b", "txn:watched c"];
/** The ways to watch all of these keys. */
const WATCH_COMMANDS = [
  [["WATCH", ...WATCHED]],
  [
    ["WATCH", ...WATCHED.slice(1)],
    ["WATCH", WATCHED[0]!],
  ],
];
const EXPIRING = "txn:expiring";
const HIGHEST = "the highest watched value";

const DECLARED = "return {redis.call('INCR', KEYS[1]), redis.call('INCR', KEYS[2])}";
const UNDECLARED = "return {redis.call('INCR', KEYS[1]), redis.call('INCR', ARGV[1])}";
/** `KEYS` needs the keys of all shards, and must find the key that the script has just written. */
const LISTING = `
  local left = redis.call('INCR', KEYS[1])
  if redis.call('KEYS', KEYS[1])[1] ~= KEYS[1] then return {left, -1} end
  return {left, redis.call('INCR', KEYS[2])}`;

export class TransactionWorkload implements Workload {
  readonly name = "transaction";
  readonly rule: InvariantName = "increments are applied exactly once";
  readonly #history: CounterOperation[] = [];
  readonly #finals = new Map<string, number>();
  readonly #findings: Finding[] = [];

  step(client: WorkloadClient): Promise<number> {
    return client.random.chance(0.35) ? this.#raiseHighest(client) : this.#incrementPair(client);
  }

  async readAll(client: WorkloadClient): Promise<void> {
    const read = async (keys: readonly string[]): Promise<number[]> =>
      numbersOf((await client.sendUntilOk(["MGET", ...keys])).replies![0]);
    for (const pair of PAIRS) this.#finals.set(pair[0], this.#commonValue(pair, await read(pair)));
    this.#finals.set(HIGHEST, Math.max(...(await read(WATCHED))));
    await this.#watchExpiringKey(client);
  }

  /** Checks that EXEC notices a missing key that was created and has expired. */
  async #watchExpiringKey(client: WorkloadClient): Promise<void> {
    for (const written of PAIRS.flat()) {
      await client.sendUntilOk(["UNWATCH"], ["WATCH", EXPIRING]);
      if (!allSucceeded(await client.send(["SET", EXPIRING, "1", "PX", "1"]))) break;
      await client.sleep(client.random.between(2, 20));
      const { replies } = await client.send(["MULTI"], ["INCRBY", written, "0"], ["EXEC"]);
      if (replies?.at(-1)?.kind === "array")
        this.#findings.push({ rule: "EXEC notices a key that has expired", text: written });
    }
    client.disconnect();
  }

  check(): CheckResult[] {
    const result = checkCounters(this.#history, this.#finals);
    return [{ ...result, findings: [...result.findings, ...this.#findings] }];
  }

  async #incrementPair(client: WorkloadClient): Promise<number> {
    const pair = client.random.pick(PAIRS);
    const [left, right] = pair;
    const multi = [["MULTI"], ["INCR", left], ["INCR", right], ["EXEC"]];
    const commands = client.random.chance(0.05)
      ? [["EVAL", LISTING, "2", left, right]]
      : client.random.pick([
          multi,
          multi,
          [["EVAL", DECLARED, "2", left, right]],
          [["EVAL", UNDECLARED, "1", left, right]],
        ]);
    const result = await client.send(...commands);
    this.#record(client, result, left, (reply) => this.#commonValue(pair, numbersOf(reply)));
    return 1;
  }

  async #raiseHighest(client: WorkloadClient): Promise<number> {
    const { random } = client;
    const seen = await client.send(...random.pick(WATCH_COMMANDS), ["MGET", ...WATCHED]);
    if (!allSucceeded(seen)) {
      client.disconnect();
      return 1;
    }
    const next = Math.max(...numbersOf(seen.replies!.at(-1))) + 1;
    const result = await client.send(["MULTI"], ["SET", random.pick(WATCHED), `${next}`], ["EXEC"]);
    if (result.replies?.at(-1)?.kind !== "nil") this.#record(client, result, HIGHEST, () => next);
    return 2;
  }

  #record(
    client: WorkloadClient,
    { replies, ...times }: SendResult,
    counter: string,
    valueOf: (reply: ReplyValue) => number,
  ): void {
    const reply = replies?.at(-1);
    const outcome = outcomeOf(reply);
    this.#history.push({
      ...times,
      ...(outcome === "unknown" && { returnedAt: Infinity }),
      keys: [counter],
      action: { kind: "increment" },
      outcome,
      reply: outcome === "ok" ? valueOf(reply!) : null,
    });
    if (outcome !== "ok") client.disconnect();
  }

  #commonValue(pair: readonly string[], [left, right]: readonly number[]): number {
    const text = `${pair.join(" and ")} are ${left} and ${right}`;
    if (left !== right) this.#findings.push({ rule: "a transaction is partial", text });
    return left!;
  }
}

/** Converts the items of a reply to numbers. A missing key counts as 0. */
function numbersOf(reply: ReplyValue | undefined): number[] {
  return itemsOf(reply).map((item) => Number(plainReply(item)));
}
