// Sends a continuous stream of writes with idempotency tokens, with short and long replies. A retry
// must get the same reply.
import type { ReplyValue } from "../../src/resp/reply-reader.ts";
import type { InvariantName } from "../invariants/names.ts";
import type { Finding, CheckResult } from "../checkers/history.ts";
import { allSucceeded, type WorkloadClient, outcomeOf, plainReply } from "./client.ts";
import type { Workload } from "./workload.ts";

const TOKENS_MAX = 150;
const LONG_BYTES = 60_000;
const LONG_TOKENS_MAX = 6;
/** After the faults end, a short write must succeed within this many attempts. */
const TRIES = 10;
/** Both keys are in one slot, which may have to migrate together with all its stored replies. */
const SHORT_KEY = "{many tokens}:short";
const LONG_KEY = "{many tokens}:long";

export class ManyTokensWorkload implements Workload {
  readonly name = "many tokens";
  readonly rule: InvariantName = "increments are applied exactly once";
  readonly #findings: Finding[] = [];
  #tokens = 0;
  #repeated = 0;

  async step(client: WorkloadClient): Promise<number> {
    const { random } = client;
    const isLong = random.chance(0.5);
    const count = random.between(1, isLong ? LONG_TOKENS_MAX : TOKENS_MAX);
    const writes = Array.from({ length: count }, () => {
      const number = `${++this.#tokens}`;
      const write = isLong
        ? ["GETSET", LONG_KEY, number.padEnd(LONG_BYTES, "x")]
        : ["INCR", SHORT_KEY];
      return ["KV.ONCE", `many tokens ${number}`, ...write];
    });
    const first = await client.send(...writes);
    client.disconnect();
    if (!allSucceeded(first) || !random.chance(0.3) || !(await client.ensureConnected())) return 1;
    const again = await client.send(...writes);
    for (const [at, reply] of again.replies?.entries() ?? []) {
      this.#compare(writes[at]![1]!, first.replies![at]!, reply);
    }
    return 2;
  }

  /** Checks that the replies stored for idempotency tokens leave memory for data. */
  async readAll(client: WorkloadClient): Promise<void> {
    let last = "";
    for (let at = 0; at < TRIES; at++) {
      if (!(await client.ensureConnected())) continue;
      const { replies } = await client.send(["SET", SHORT_KEY, "0"]);
      const reply = replies?.[0];
      if (reply?.kind !== "error" || !reply.text.startsWith("OOM")) return;
      if (await isFullOfData(client)) return;
      last = reply.text;
      // A node with the disk engine may reject the write because another node is full, which its
      // own `INFO` does not show. So try another node.
      client.disconnect();
      await client.sleep(500);
    }
    this.#findings.push({ rule: "tokens take the memory of data", text: last });
  }

  check(): CheckResult[] {
    return [{ checkedCount: this.#repeated, findings: this.#findings, undecided: [] }];
  }

  #compare(token: string, first: ReplyValue, again: ReplyValue): void {
    if (outcomeOf(again) !== "ok") return;
    this.#repeated++;
    const [before, now] = [plainReply(first), plainReply(again)];
    if (before === now) return;
    const text = `${token}: ${String(before).slice(0, 12)}, then ${String(now).slice(0, 12)}`;
    this.#findings.push({ rule: "one token had two replies", text });
  }
}

/**
 * Whether the data alone exceeds the memory limit. The tables of several shards and the keys of
 * other workloads can fill a small limit.
 */
async function isFullOfData(client: WorkloadClient): Promise<boolean> {
  const reply = (await client.send(["INFO", "memory"])).replies?.[0];
  if (reply?.kind !== "bulk") return false;
  const bytes = (field: string): number =>
    Number(new RegExp(`^${field}:(\\d+)`, "m").exec(reply.bytes.toString())?.[1]);
  return bytes("maxmemory") > 0 && bytes("used_memory_dataset") > bytes("maxmemory");
}
