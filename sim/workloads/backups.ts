// The writes with which restored backups are checked. A restored state must be one that existed,
// and must match its recovery point. Transactions increment groups of keys, and connections write
// chains of keys in order.
import type { ReplyValue } from "../../src/resp/reply-reader.ts";
import type { InvariantName } from "../invariants/names.ts";
import { type Finding, type CheckResult, tookEffect } from "../checkers/history.ts";
import { type WorkloadClient, outcomeOf, plainReply } from "./client.ts";
import type { Workload } from "./workload.ts";

const GROUPS = 4;
const GROUP_KEYS = 3;
const CHAIN_KEYS = 4;

/** For each group, the number of times that its keys were incremented. */
export type GroupCounts = readonly number[];

export class BackupWorkload implements Workload {
  readonly name = "backup";
  readonly rule: InvariantName = "restored recovery points are consistent";
  /** For each group, the acknowledged increments. `sent` counts all that may have taken effect. */
  readonly least: number[] = Array.from({ length: GROUPS }, () => 0);
  readonly sent: number[] = Array.from({ length: GROUPS }, () => 0);
  /** The real times at which writes completed, in Unix ms. */
  readonly timesMs: number[] = [];
  readonly #findings: Finding[] = [];
  #chains = 0;
  #checked = 0;

  step(client: WorkloadClient): Promise<number> {
    return client.random.chance(0.6) ? this.#incrementGroup(client) : this.#writeChain(client);
  }

  /** Does nothing, because other workloads check the live cluster. */
  async readAll(): Promise<void> {}

  check(): CheckResult[] {
    return [{ checkedCount: this.#checked, findings: this.#findings, undecided: [] }];
  }

  /** All keys that {@link checkRestored} checks. */
  get keys(): string[] {
    const chains = Array.from({ length: this.#chains }, (_, chain) => chainKeys(chain));
    return [...this.least.flatMap((_, group) => groupKeys(group)), ...chains.flat()];
  }

  /**
   * @param values The values of {@link keys} in a restored cluster.
   * @param least The increments that were acknowledged before the recovery point.
   * @param most The increments that had been sent by a time at or after the recovery point.
   */
  checkRestored(
    what: string,
    values: readonly ReplyValue[],
    least: GroupCounts,
    most: GroupCounts,
  ): void {
    this.#checked++;
    const numbers = values.map((value) => Number(plainReply(value)));
    const report = (rule: string, text: string): void =>
      void this.#findings.push({ rule, text: `${what}: ${text}` });
    for (let group = 0; group < GROUPS; group++) {
      const counts = numbers.splice(0, GROUP_KEYS);
      const [count, from, to] = [counts[0]!, least[group]!, most[group]!];
      const held = `group ${group} holds ${counts.join(", ")}`;
      if (new Set(counts).size > 1) report("no transaction is partial", held);
      else if (count < from)
        report("earlier acknowledged writes are present", `${held}, not ${from}`);
      else if (count > to) report("later writes are absent", `${held}, not ${to}`);
    }
    for (let chain = 0; numbers.length > 0; chain++) {
      const links = numbers.splice(0, CHAIN_KEYS);
      if (links.every((link, at) => link <= (links[at - 1] ?? 1))) continue;
      report("a connection's writes have no gaps", `chain ${chain} holds ${links.join(", ")}`);
    }
  }

  /** Increments the keys of one group, which may be in several shards, in one transaction. */
  async #incrementGroup(client: WorkloadClient): Promise<number> {
    const group = client.random.between(0, GROUPS - 1);
    this.sent[group]!++;
    const increments = groupKeys(group).map((key) => ["INCR", key]);
    const { replies } = await client.send(["MULTI"], ...increments, ["EXEC"]);
    if (tookEffect(outcomeOf(replies?.at(-1)))) this.least[group]!++;
    this.timesMs.push(client.nowMs());
    return 1;
  }

  /** Writes a chain of keys on one connection, each after the previous write is acknowledged. */
  async #writeChain(client: WorkloadClient): Promise<number> {
    for (const key of chainKeys(this.#chains++)) {
      const { replies } = await client.send(["SET", key, "1"]);
      this.timesMs.push(client.nowMs());
      if (outcomeOf(replies?.[0]) !== "ok") break;
    }
    return CHAIN_KEYS;
  }
}

function groupKeys(group: number): string[] {
  return Array.from({ length: GROUP_KEYS }, (_, at) => `backup:${at}:group ${group}`);
}

function chainKeys(chain: number): string[] {
  return Array.from({ length: CHAIN_KEYS }, (_, at) => `backup:${at}:chain ${chain}`);
}
