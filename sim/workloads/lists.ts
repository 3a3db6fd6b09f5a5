// Elle's list-append workload. Transactions append to and read several lists, whose contents reveal
// the order in which the transactions took effect.
import type { SimRandom } from "../../src/platform/simulated/sim-random.ts";
import type { ReplyValue } from "../../src/resp/reply-reader.ts";
import type { InvariantName } from "../invariants/names.ts";
import { checkAppendLists } from "../checkers/append-lists.ts";
import type { CheckResult, Outcome } from "../checkers/history.ts";
import type { ListReply, ListStep, ListTransaction } from "../checkers/list-transactions.ts";
import { type WorkloadClient, outcomeOf, plainReply } from "./client.ts";
import type { Workload } from "./workload.ts";

const STEPS_MAX = 4;
/** Enough transactions to run as one batch across shards. */
const PIPELINE_MAX = 8;
/** The number of appends after which a fresh set of lists is used, so that reads stay short. */
const ELEMENTS_MAX = 60;

/** Stores each list as a string that is extended with APPEND, such as "3,17,4,". */
export class ListAppendWorkload implements Workload {
  readonly name = "list";
  readonly rule: InvariantName = "transactions are strictly serializable";
  readonly #lists: number;
  readonly #history: ListTransaction[] = [];
  #elements = 0;

  constructor(lists: number) {
    this.#lists = lists;
  }

  async step(client: WorkloadClient): Promise<number> {
    const { random } = client;
    const count = random.chance(0.2) ? random.between(2, PIPELINE_MAX) : 1;
    const transactions = Array.from({ length: count }, () => {
      const steps = this.#generateSteps(random);
      // A single command is a transaction even without MULTI.
      const isMulti = steps.length > 1 || random.chance(0.3);
      const commands = steps.map(commandOf);
      return { steps, isMulti, commands: isMulti ? [["MULTI"], ...commands, ["EXEC"]] : commands };
    });
    const result = await client.send(...transactions.flatMap(({ commands }) => commands));
    let [sent, isOk] = [0, true];
    for (const { steps, isMulti, commands } of transactions) {
      sent += commands.length;
      const last = result.replies?.[sent - 1];
      const items = isMulti && last?.kind === "array" ? last.items : last ? [last] : [];
      this.#record(result, steps, outcomeOf(last), items);
      isOk &&= outcomeOf(last) === "ok";
    }
    if (!isOk) client.disconnect();
    return sent;
  }

  async readAll(client: WorkloadClient): Promise<void> {
    const generations = Math.floor(this.#elements / ELEMENTS_MAX);
    for (let generation = 0; generation <= generations; generation++) {
      for (let list = 0; list < this.#lists; list++) {
        const steps = [{ kind: "read", key: `list:${generation}:${list}` }] as const;
        const result = await client.sendUntilOk(commandOf(steps[0]));
        const reply = result.replies?.[0];
        this.#record(result, steps, outcomeOf(reply), reply === undefined ? [] : [reply]);
      }
    }
  }

  check(): CheckResult[] {
    return [checkAppendLists(this.#history)];
  }

  #generateSteps(random: SimRandom): ListStep[] {
    const count = random.between(1, STEPS_MAX);
    return Array.from({ length: count }, () => {
      const generation = Math.floor(this.#elements / ELEMENTS_MAX);
      const key = `list:${generation}:${random.between(0, this.#lists - 1)}`;
      if (random.chance(0.5)) return { kind: "read", key };
      return { kind: "append", key, element: ++this.#elements };
    });
  }

  #record(
    result: Omit<ListTransaction, "keys" | "action" | "outcome" | "reply"> & { replies: unknown },
    action: readonly ListStep[],
    outcome: Outcome,
    replies: readonly ReplyValue[],
  ): void {
    const { client, invokedAt } = result;
    const returnedAt = outcome === "unknown" ? Infinity : result.returnedAt;
    const keys = action.map(({ key }) => key);
    const reply = outcome === "ok" ? action.map((step, at) => listOf(step, replies[at]!)) : null;
    this.#history.push({ client, invokedAt, returnedAt, keys, action, outcome, reply });
  }
}

function commandOf(step: ListStep): string[] {
  return step.kind === "read" ? ["GET", step.key] : ["APPEND", step.key, `${step.element},`];
}

function listOf(step: ListStep, reply: ReplyValue): ListReply[number] {
  if (step.kind === "append") return null;
  const text = plainReply(reply);
  if (text === null) return [];
  return String(text)
    .split(",")
    .filter((part) => part !== "")
    .map(Number);
}
