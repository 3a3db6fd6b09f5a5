// Uses queues, whose elements must each be popped once. It also sends commands of every data type
// to a few keys, after which all replicas must have the same state.
import type { SimRandom } from "../../src/platform/simulated/sim-random.ts";
import type { InvariantName } from "../invariants/names.ts";
import type { CheckResult } from "../checkers/history.ts";
import { checkQueues, type QueueAction, type QueueOperation } from "../checkers/queues.ts";
import { type SendResult, type WorkloadClient, outcomeOf, plainReply } from "./client.ts";
import { VALUE_COMMAND_ERRORS, valueCommand } from "./value-commands.ts";
import type { Workload } from "./workload.ts";

const QUEUES = 2;
const COMMANDS_MAX = 8;
/**
 * Runs the commands in `ARGV`, each of which is preceded by its argument count. Errors are ignored.
 */
const RUN_ALL = `
  local at = 1
  while at < #ARGV do
    local last = at + tonumber(ARGV[at])
    redis.pcall(unpack(ARGV, at + 1, last))
    at = last + 1
  end`;
/** The timeouts of BLPOP, in seconds. */
const WAITS = ["0.01", "0.3"];

export class ValueWorkload implements Workload {
  readonly name = "value";
  readonly rule: InvariantName = "each element is popped exactly once";
  readonly expectedErrors: readonly RegExp[] = VALUE_COMMAND_ERRORS;
  readonly #queues = Array.from({ length: QUEUES }, (_, at) => `queue:${at}`);
  readonly #history: QueueOperation[] = [];
  readonly #finals = new Map<string, readonly string[]>();
  #elements = 0;

  step(client: WorkloadClient): Promise<number> {
    return client.random.chance(0.4) ? this.#useQueue(client) : this.#useValues(client);
  }

  async readAll(client: WorkloadClient): Promise<void> {
    const { replies } = await client.sendUntilOk(
      ...this.#queues.map((queue) => ["LRANGE", queue, "0", "-1"]),
    );
    for (const [at, queue] of this.#queues.entries()) {
      const reply = replies?.[at];
      if (reply?.kind !== "array") continue;
      const elements = reply.items.map((item) => String(plainReply(item)));
      this.#finals.set(queue, elements);
    }
  }

  check(): CheckResult[] {
    return [checkQueues(this.#history, this.#finals)];
  }

  async #useQueue(client: WorkloadClient): Promise<number> {
    const { random } = client;
    const queue = this.#queues[random.between(0, QUEUES - 1)]!;
    if (random.chance(0.5)) {
      const element = `element:${this.#elements++}`;
      const result = await client.send(["RPUSH", queue, element]);
      this.#record(result, queue, { kind: "push", element });
    } else {
      const wait = WAITS[random.between(0, WAITS.length - 1)]!;
      const args = random.chance(0.5) ? ["LPOP", queue] : ["BLPOP", queue, wait];
      this.#record(await client.send(args), queue, { kind: "pop" });
    }
    return 1;
  }

  #record(result: SendResult, queue: string, action: QueueAction): void {
    const { client, invokedAt } = result;
    const reply = result.replies?.[0];
    const outcome = outcomeOf(reply);
    const isPop = outcome === "ok" && action.kind === "pop";
    const element = reply?.kind === "array" ? reply.items[1] : reply;
    this.#history.push({
      client,
      invokedAt,
      returnedAt: outcome === "unknown" ? Infinity : result.returnedAt,
      keys: [queue],
      action,
      outcome,
      reply: isPop ? (plainReply(element!) as string | null) : null,
    });
  }

  /** Ignores the replies. These commands only test that all replicas reach the same state. */
  async #useValues(client: WorkloadClient): Promise<number> {
    const commands = someCommands(client.random);
    const { replies } = await client.send(...commands);
    if (replies === null) client.disconnect();
    return commands.length;
  }
}

/** Generates random commands, sometimes wrapped in a transaction or a script. */
function someCommands(random: SimRandom): string[][] {
  const count = random.between(1, COMMANDS_MAX);
  const commands = Array.from({ length: count }, () => valueCommand(random));
  if (random.chance(0.2)) return [["MULTI"], ...commands, ["EXEC"]];
  if (random.chance(0.8)) return commands;
  const args = commands.flatMap((command) => [`${command.length}`].concat(command));
  return [["EVAL", RUN_ALL, "0", ...args]];
}
