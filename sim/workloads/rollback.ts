// Atomic transactions and scripts increment several counters, and must roll back if a step fails.
// Some always fail midway, and the others fail depending on the current value of another key.
import type { SimRandom } from "../../src/platform/simulated/sim-random.ts";
import type { ReplyValue } from "../../src/resp/reply-reader.ts";
import type { InvariantName } from "../invariants/names.ts";
import type { CheckResult, Outcome } from "../checkers/history.ts";
import {
  checkRollbacks,
  type RollbackAction,
  type RollbackOperation,
} from "../checkers/rollback.ts";
import { allSucceeded, type WorkloadClient, outcomeOf, plainReply } from "./client.ts";
import type { Workload } from "./workload.ts";

/** `ARGV` has alternating keys and amounts. `KEYS` only declares keys. */
const INCREMENT_SCRIPT = `#!lua flags=atomic
  local counts = {}
  for at = 1, #ARGV, 2 do counts[#counts + 1] = redis.call('INCRBY', ARGV[at], ARGV[at + 1]) end
  return counts`;
const ROLLED_BACK_SUFFIX = "; nothing was done)";
const PIPELINE_MAX = 3;
const ATTEMPTS_MAX = 3;

/**
 * Counters that are incremented together, and a gate key. If the gate is not a number, the step
 * that increments it fails.
 */
interface CounterGroup {
  readonly keys: readonly string[];
  readonly gate: string;
  readonly history: RollbackOperation[];
}

/**
 * An atomic series of `INCRBY` steps: one for each counter, and one for the gate, which may fail.
 */
interface GroupIncrement {
  readonly group: CounterGroup;
  readonly kind: RollbackAction["kind"];
  readonly steps: readonly (readonly [key: string, amount: string])[];
  readonly invokedAt: number;
}

function groupOf(name: string): CounterGroup {
  const keys = [0, 1, 2].map((at) => `${name}:${at}`);
  return { keys, gate: `${name}:gate`, history: [] };
}

/** Uses two groups of keys. One may span several shards, and the other is in a single slot. */
export class RollbackWorkload implements Workload {
  readonly name = "rollback";
  readonly rule: InvariantName = "failed atomic operations are rolled back";
  readonly expectedErrors: readonly RegExp[] = [/^ERR value is not an integer/];
  readonly #groups: readonly CounterGroup[] = [groupOf("rollback"), groupOf("{undone}")];
  #tokens = 0;

  async step(client: WorkloadClient): Promise<number> {
    const { random } = client;
    const group = this.#groups[random.between(0, 1)]!;
    if (random.chance(0.2)) return this.#read(client, group);
    if (random.chance(0.15)) {
      await client.send(["SET", group.gate, random.chance(0.6) ? "0" : "closed"]);
      return 1;
    }
    return random.chance(0.4)
      ? this.#runScripts(client, group)
      : this.#runTransaction(client, group);
  }

  async readAll(client: WorkloadClient): Promise<void> {
    for (const group of this.#groups) await this.#read(client, group, true);
  }

  check(): CheckResult[] {
    return this.#groups.map(({ history }) => checkRollbacks(history));
  }

  async #read(
    client: WorkloadClient,
    { keys, history }: CounterGroup,
    retries = false,
  ): Promise<number> {
    const command = ["MGET", ...keys];
    const result = await (retries ? client.sendUntilOk(command) : client.send(command));
    const { replies, ...when } = result;
    const found = replies?.[0];
    if (found?.kind === "array") {
      const reply = numbersOf(found);
      history.push({ ...when, keys, action: { kind: "read" }, outcome: "ok", reply });
    } else client.disconnect();
    return 1;
  }

  async #runScripts(client: WorkloadClient, group: CounterGroup): Promise<number> {
    const { random } = client;
    const count = random.between(1, PIPELINE_MAX);
    const increments = Array.from({ length: count }, () => generateIncrement(client, group));
    const { replies } = await client.send(
      ...increments.map(({ steps }) => scriptOf(steps, random)),
    );
    for (const [at, increment] of increments.entries()) {
      record(client, increment, outcomeOf(replies?.[at]), replies?.[at]);
    }
    return count;
  }

  /**
   * Runs an atomic transaction. If it has an idempotency token, it is retried while its outcome is
   * indeterminate.
   */
  async #runTransaction(client: WorkloadClient, group: CounterGroup): Promise<number> {
    const { random } = client;
    const increment = generateIncrement(client, group);
    const inScript = random.chance(0.3) ? random.between(1, 2) : 0;
    const commands = [
      ...(inScript === 0 ? [] : [scriptOf(increment.steps.slice(0, inScript), random)]),
      ...increment.steps.slice(inScript).map((step) => ["INCRBY"].concat(step)),
    ];
    const token = random.chance(0.4) ? ["KV.ONCE", `undone ${this.#tokens++}`] : [];
    let outcome: Outcome = "failed";
    let reply: ReplyValue | undefined;
    for (let left = token.length === 0 ? 1 : ATTEMPTS_MAX; left > 0; left--) {
      if (
        !(await client.ensureConnected()) ||
        !allSucceeded(await client.send(["MULTI", "ATOMIC"]))
      )
        break;
      reply = (await client.send(...commands, [...token, "EXEC"])).replies?.at(-1);
      const isRolledBack = reply?.kind === "error" && reply.text.endsWith(ROLLED_BACK_SUFFIX);
      // A rejection applies only to this attempt, so it does not resolve an earlier indeterminate
      // one.
      if (outcome === "failed" || isRolledBack || reply?.kind === "array")
        outcome = outcomeOf(reply);
      if (outcome !== "unknown") break;
      client.disconnect();
    }
    record(client, increment, outcome, reply);
    return commands.length + 2;
  }
}

function generateIncrement(client: WorkloadClient, group: CounterGroup): GroupIncrement {
  const { random } = client;
  const isDoomed = random.chance(0.3);
  const steps = group.keys.map((key): [string, string] => [key, "1"]);
  steps.splice(random.between(1, steps.length), 0, [group.gate, isDoomed ? "much" : "0"]);
  return {
    group,
    kind: isDoomed ? "failing increment" : "increment",
    steps,
    invokedAt: client.nowMs(),
  };
}

/**
 * Returns the EVAL command. Some declare only their first key, so that the server discovers the
 * others while the script runs.
 */
function scriptOf(steps: GroupIncrement["steps"], random: SimRandom): string[] {
  const declared = steps.slice(0, random.chance(0.3) ? 1 : steps.length).map(([key]) => key);
  return ["EVAL", INCREMENT_SCRIPT, `${declared.length}`, ...declared, ...steps.flat()];
}

function record(
  client: WorkloadClient,
  increment: GroupIncrement,
  outcome: Outcome,
  received?: ReplyValue,
): void {
  const { group, kind, steps, invokedAt } = increment;
  const numbers = outcome === "ok" && received !== undefined ? numbersOf(received) : null;
  group.history.push({
    client: client.number,
    invokedAt,
    returnedAt: outcome === "unknown" ? Infinity : client.nowMs(),
    keys: group.keys,
    action: { kind },
    outcome,
    reply: numbers?.filter((_, at) => steps[at]![0] !== group.gate) ?? null,
  });
  if (outcome === "unknown") client.disconnect();
}

/** Converts a reply to numbers. A missing key is 0, and an error is NaN, which equals no count. */
function numbersOf(reply: ReplyValue): number[] {
  if (reply.kind === "array") return reply.items.flatMap(numbersOf);
  return [reply.kind === "error" ? NaN : Number(plainReply(reply))];
}
