// Jepsen's bank workload. Transactions and scripts transfer money between accounts, and the total
// must stay constant.
import type { InvariantName } from "../invariants/names.ts";
import { type BankOperation, checkBank } from "../checkers/bank.ts";
import type { CheckResult } from "../checkers/history.ts";
import { allSucceeded, type WorkloadClient, outcomeOf, plainReply } from "./client.ts";
import type { Workload } from "./workload.ts";

const START_BALANCE = 100;

/**
 * The two writes of this script must be atomic: no read may see the total between them, and neither
 * may persist without the other.
 */
const TRANSFER = `
  local amount = tonumber(ARGV[1])
  if KEYS[1] == KEYS[2] or tonumber(redis.call('GET', KEYS[1])) < amount then return 0 end
  redis.call('DECRBY', KEYS[1], amount)
  return redis.call('INCRBY', KEYS[2], amount)`;

export class BankWorkload implements Workload {
  readonly name = "bank";
  readonly rule: InvariantName = "transfers preserve the total";
  readonly #accounts: readonly string[];
  readonly #reads: BankOperation[] = [];

  constructor(accounts: number) {
    this.#accounts = Array.from({ length: accounts }, (_, at) => `bank:${at}`);
  }

  async prepare(client: WorkloadClient): Promise<void> {
    const args = this.#accounts.flatMap((account) => [account, `${START_BALANCE}`]);
    // Retry, because the disks may already be full.
    while (!allSucceeded(await client.send(["MSET", ...args])));
  }

  async step(client: WorkloadClient): Promise<number> {
    return client.random.chance(0.4) ? this.#read(client) : this.#transfer(client);
  }

  async readAll(client: WorkloadClient): Promise<void> {
    await this.#read(client);
  }

  check(): CheckResult[] {
    const accountCount = this.#accounts.length;
    const total = START_BALANCE * accountCount;
    return [checkBank(this.#reads, { accountCount, total, mayOverdraw: false })];
  }

  /** Reads all balances atomically, with MGET or within MULTI. */
  async #read(client: WorkloadClient): Promise<number> {
    const isMulti = client.random.chance(0.5);
    const gets = this.#accounts.map((account) => ["GET", account]);
    const commands = isMulti ? [["MULTI"], ...gets, ["EXEC"]] : [["MGET", ...this.#accounts]];
    const { client: number, replies, invokedAt, returnedAt } = await client.send(...commands);
    const reply = replies?.at(-1);
    if (reply?.kind !== "array") {
      client.disconnect();
      return commands.length;
    }
    this.#reads.push({
      client: number,
      invokedAt,
      returnedAt,
      keys: this.#accounts,
      action: { kind: "read" },
      outcome: "ok",
      reply: reply.items.map((item) => (item.kind === "nil" ? null : Number(plainReply(item)))),
    });
    return commands.length;
  }

  async #transfer(client: WorkloadClient): Promise<number> {
    const { random } = client;
    const last = this.#accounts.length - 1;
    const from = this.#accounts[random.between(0, last)]!;
    const to = this.#accounts[random.between(0, last)]!;
    const amount = random.between(1, 30);
    if (random.chance(0.5)) {
      const onward = random.chance(0.3) ? this.#accounts : [];
      const pairs = [[from, to], ...onward.map((account) => [to, account])];
      const scripts = pairs.map(([one, other]) => [
        "EVAL",
        TRANSFER,
        "2",
        one!,
        other!,
        `${amount}`,
      ]);
      if (!allSucceeded(await client.send(...scripts))) client.disconnect();
      return scripts.length;
    }
    const seen = await client.send(["WATCH", from], ["GET", from]);
    const shown = seen.replies?.[1];
    if (!allSucceeded(seen)) {
      client.disconnect();
      return 2;
    }
    if (from === to || shown?.kind !== "bulk" || Number(plainReply(shown)) < amount) {
      await client.send(["UNWATCH"]);
      return 3;
    }
    const moves = [["MULTI"], ["DECRBY", from, `${amount}`], ["INCRBY", to, `${amount}`], ["EXEC"]];
    const { replies } = await client.send(...moves);
    if (outcomeOf(replies?.[3]) !== "ok") client.disconnect();
    return 6;
  }
}
