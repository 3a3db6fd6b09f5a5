// Cross-shard transactions that each write their own keys, and a checker for a restore of them.
import type { SlotRange } from "../../../src/cluster/rebalance/shard-plan.ts";
import type { SimRandom } from "../../../src/platform/simulated/sim-random.ts";
import { hasSettledSlots } from "../backup-machines.ts";
import type { Machine } from "../machine.ts";
import { isKeyInRanges, type RestoredNode } from "./disaster-fixture.ts";
import { plain, type ClusterFixture } from "./cluster-fixture.ts";

const CLIENTS_PER_NODE = 2;
/** Hybrid logical timestamps are whole milliseconds. */
const SLACK_MS = 2;

interface SentTransaction {
  readonly keys: readonly string[];
  readonly startedMs: number;
  /** Infinity if the transaction was never acknowledged. */
  acknowledgedMs: number;
}

/** Counts the transactions by how much of them a restored cluster contains. */
export interface RestoreCheckResult {
  whole: number;
  half: number;
  acknowledgedButLost: number;
  /** The partially applied transactions that the loss report neither lists nor covers. */
  readonly unexplained: string[];
}

/** A workload that runs from its creation until `stop` is called. */
export class TransactionWorkload {
  readonly #fixture: ClusterFixture;
  readonly #random: SimRandom;
  readonly #transactions: SentTransaction[] = [];
  #isStopped = false;

  constructor(fixture: ClusterFixture, random: SimRandom) {
    this.#fixture = fixture;
    this.#random = random;
    this.addClients(fixture.fleet.serving);
  }

  addClients(machines: readonly Machine[]): void {
    for (const machine of machines) {
      for (let count = 0; count < CLIENTS_PER_NODE; count++) void this.#write(machine);
    }
  }

  stop(): void {
    this.#isStopped = true;
  }

  async check({ machine, losses }: RestoredNode): Promise<RestoreCheckResult> {
    if (!hasSettledSlots(machine)) throw new Error("a slot is locked, or does not have one owner");
    const all = this.#transactions.flatMap(({ keys }) => keys);
    const values = (await this.#fixture.sendTo(machine, "MGET", ...all)) as (string | null)[];
    const present = new Set(all.filter((_, at) => values[at] !== null));
    const parts = losses.incompleteTransactions.flatMap((each) => each.parts);
    const named = new Set(parts.flatMap(({ keys }) => keys));
    const lockedSlots = parts.flatMap(({ slots = [] }) =>
      slots.map((slot): SlotRange => [slot, slot]),
    );
    const lostSlots = [...losses.emptySlots, ...losses.outdatedSlots, ...lockedSlots];
    const verdict: RestoreCheckResult = {
      whole: 0,
      half: 0,
      acknowledgedButLost: 0,
      unexplained: [],
    };
    for (const { keys, startedMs, acknowledgedMs } of this.#transactions) {
      const absent = keys.filter((key) => !present.has(key));
      if (absent.length === 0) verdict.whole++;
      else if (acknowledgedMs !== Infinity) verdict.acknowledgedButLost++;
      if (absent.length === 0 || absent.length === keys.length) continue;
      verdict.half++;
      const isCovered = (key: string): boolean =>
        isKeyInRanges(lostSlots, key) ||
        losses.risks.some(
          ({ slots, fromMs, toMs }) =>
            isKeyInRanges(slots, key) &&
            fromMs <= acknowledgedMs + SLACK_MS &&
            toMs >= startedMs - SLACK_MS,
        );
      if (!keys.some((key) => named.has(key)) && !absent.every(isCovered)) {
        verdict.unexplained.push(`${keys.join()} lacks ${absent.join()}`);
      }
    }
    return verdict;
  }

  async #write(machine: Machine): Promise<void> {
    const { clock } = this.#fixture.world;
    const client = this.#fixture.clientAt(machine);
    while (!this.#isStopped) {
      const number = this.#transactions.length;
      const keys = Array.from(
        { length: this.#random.between(2, 4) },
        (_, at) => `t${number}:${at}`,
      );
      const transaction = { keys, startedMs: clock.wallMs(), acknowledgedMs: Infinity };
      this.#transactions.push(transaction);
      // `MSET` commits values, and `MSETNX` commits parts.
      const [command, success] = number % 2 === 0 ? ["MSET", "OK"] : ["MSETNX", "1"];
      const reply = await client.call(command, ...keys.flatMap((key) => [key, "x".repeat(100)]));
      if (plain(reply) !== success) return;
      transaction.acknowledgedMs = clock.wallMs();
    }
  }
}
