// Writes values and transactions near and above the size limits. Each write must be applied
// completely or be rejected.
import { limits } from "../../src/base/limits/limits.ts";
import type { InvariantName } from "../invariants/names.ts";
import type { Finding, CheckResult, Outcome } from "../checkers/history.ts";
import { allSucceeded, type WorkloadClient, outcomeOf, plainReply } from "./client.ts";
import { sizeAboveLimit } from "./size-above-limit.ts";
import { SIZE_LIMIT_ERRORS } from "./error-replies.ts";
import type { Workload } from "./workload.ts";

/** A write stores the same stamp, which is its number, in all of these keys or in none. */
const KEYS = ["{long write}:a", "{long write}:b", "{long write}:c"] as const;
const STAMP_BYTES = 12;
/** A value of this size gets a dedicated memory block. */
const DEDICATED_BLOCK_BYTES = 270_000;
/** If the limit on memory blocks is at most this, the workload uses them up one by one. */
const BLOCKS_MAX = 100;
/** If the disk engine's write budget is at most this, some transactions exceed it. */
const BUDGET_BYTES_MAX = 4 * 1024 * 1024;
const PADDED_KEY = "{long write}:padded";

/** Whether the workload fills its shard's addressable memory, so that other writes get `OOM`. */
export function usesUpBlocks(): boolean {
  return limits.memoryBlocksMax <= BLOCKS_MAX;
}

export class LongWriteWorkload implements Workload {
  readonly name = "long write";
  readonly rule: InvariantName = "oversized data is complete or rejected";
  readonly expectedErrors: readonly RegExp[] = SIZE_LIMIT_ERRORS;
  readonly #outcomes: Outcome[] = [];
  readonly #findings: Finding[] = [];
  #checked = 0;
  #blocks = 0;

  async step(client: WorkloadClient): Promise<number> {
    const { random } = client;
    if (random.chance(0.2)) return this.#checkStamps(client);
    if (usesUpBlocks() && random.chance(0.5)) return this.#useBlock(client);
    const number = this.#outcomes.push("unknown") - 1;
    const longest = Math.min(limits.messageBytesMax, limits.transactionBytesMax);
    const bytes = random.between(1, sizeAboveLimit(longest));
    const value = `${number}`.padEnd(STAMP_BYTES).padEnd(Math.floor(bytes / KEYS.length), "x");
    // Either one long value with short ones, or several values that are long in total.
    const hasOneLongValue = random.chance(0.4);
    const sets = KEYS.map((key, at) => [
      "SET",
      key,
      hasOneLongValue && at > 0 ? value.slice(0, STAMP_BYTES) : value,
    ]);
    if (hasOneLongValue) sets[0]![2] = value.padEnd(bytes, "x");
    const commands = random.chance(0.3)
      ? [["MSET", ...sets.flatMap(([, ...pair]) => pair)]]
      : [["MULTI"], ...sets, ...(random.chance(0.2) ? overBudget() : []), ["EXEC"]];
    const { replies } = await client.send(...commands);
    this.#outcomes[number] = outcomeOf(replies?.at(-1));
    if (this.#outcomes[number] !== "ok") client.disconnect();
    return commands.length;
  }

  async readAll(client: WorkloadClient): Promise<void> {
    for (;;) {
      const before = this.#checked;
      if (await client.ensureConnected()) await this.#checkStamps(client);
      if (this.#checked > before && (await this.#freeMemory(client))) return;
      client.disconnect();
      await client.sleep(100);
    }
  }

  check(): CheckResult[] {
    return [{ checkedCount: this.#checked, findings: this.#findings, undecided: [] }];
  }

  /**
   * Deletes this workload's values. They may fill the memory, which the final reads of later
   * workloads need.
   */
  async #freeMemory(client: WorkloadClient): Promise<boolean> {
    const deletes = Array.from({ length: this.#blocks }, (_, at) => ["DEL", blockKey(at)]);
    return allSucceeded(await client.send(["DEL", ...KEYS], ...deletes));
  }

  async #useBlock(client: WorkloadClient): Promise<number> {
    const key = blockKey(this.#blocks++);
    const { replies } = await client.send(["SET", key, "p".repeat(DEDICATED_BLOCK_BYTES)]);
    if (replies === null) client.disconnect();
    return 1;
  }

  /** Reads the stamps of all keys atomically, and checks them. */
  async #checkStamps(client: WorkloadClient): Promise<number> {
    const gets = KEYS.map((key) => ["GETRANGE", key, "0", `${STAMP_BYTES - 1}`]);
    const { replies } = await client.send(["MULTI"], ...gets, ["EXEC"]);
    const reply = replies?.at(-1);
    if (reply?.kind !== "array") {
      client.disconnect();
      return gets.length + 2;
    }
    this.#checked++;
    const stamps = reply.items.map((item) => String(plainReply(item)));
    const [stamp] = stamps;
    if (stamps.some((other) => other !== stamp)) {
      this.#findings.push({ rule: "partial write", text: stamps.join(", ") });
    } else if (stamp !== "" && this.#outcomes[Number(stamp)] === "failed") {
      this.#findings.push({ rule: "a rejected write was applied", text: `write ${stamp}` });
    }
    return gets.length + 2;
  }
}

/** Returns short commands that need more memory than the write budget, and leave nothing behind. */
function overBudget(): string[][] {
  const { writeMemoryBytesMax: bytes } = limits;
  if (bytes > BUDGET_BYTES_MAX) return [];
  return [
    ["SETRANGE", PADDED_KEY, `${bytes + 1}`, "x"],
    ["DEL", PADDED_KEY],
  ];
}

function blockKey(number: number): string {
  return `long write:${number}`;
}
