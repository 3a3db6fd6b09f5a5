// A mark is a transaction that increments new keys in several slots. At any later time, its keys
// show whether it was lost, applied partially, or applied twice.
import type { SimRandom } from "../../../src/platform/simulated/sim-random.ts";
import {
  type CheckResult,
  type Finding,
  type Outcome,
  tookEffect,
} from "../../checkers/history.ts";
import type { InvariantName } from "../../invariants/names.ts";
import { type WorkloadClient, outcomeOf, plainReply } from "../../workloads/client.ts";
import type { Workload } from "../../workloads/workload.ts";

const KEYS = 3;
const PIPELINE_MAX = 3;
const COUNT = "for _, key in ipairs(KEYS) do redis.call('INCR', key) end return 1";
const FORMS = ["script", "MULTI", "token"] as const;
/** The maximum number of marks in one read. */
const READ_MAX = 200;
/** The number of older marks that each periodic read includes. */
const OLD_MARKS = 300;
/**
 * An idempotency token expires after 15 minutes. An attempt that waited in a paused node's socket
 * may be executed after that.
 */
const TOKEN_MS = 14 * 60_000;

interface MarkTransaction {
  readonly number: number;
  readonly form: (typeof FORMS)[number];
  readonly sentAt: number;
  /** The outcome of each attempt. It is unknown until the reply arrives. */
  readonly attempts: Outcome[];
  /** The highest count that was read. */
  seen: number;
  isReported: boolean;
}

/** Sends and checks all marks of a run. It can be read and checked repeatedly. */
export class MarkWorkload implements Workload {
  readonly name = "marks";
  readonly rule: InvariantName = "increments are applied exactly once";
  readonly #marks: MarkTransaction[] = [];
  readonly #isLastRead: () => boolean;
  #findings: Finding[] = [];
  #checkedCount = 0;
  /** The numbers of marks at the last two reads. A mark may be in flight during its first read. */
  #counts = [0, 0];
  #nextOld = 0;

  /** @param isLastRead Returns whether a read must cover all marks. */
  constructor(isLastRead: () => boolean) {
    this.#isLastRead = isLastRead;
  }

  /**
   * Sends one mark or a pipeline of marks. Marks with an idempotency token are then resent to any
   * node.
   */
  async step(client: WorkloadClient): Promise<number> {
    const { random } = client;
    const length = random.chance(0.3) ? random.between(2, PIPELINE_MAX) : 1;
    const marks = Array.from({ length }, () => this.#generate(random, client.nowMs()));
    await Promise.all(marks.map((mark) => send(client, mark)));
    for (const mark of marks.filter(({ form }) => form === "token")) {
      client.disconnect();
      if (await client.ensureConnected()) await send(client, mark);
    }
    return length;
  }

  /** Reads the recent marks, and some older ones in rotation. */
  async readAll(client: WorkloadClient): Promise<void> {
    const recent = this.#isLastRead() ? 0 : this.#counts[0]!;
    const [from, to] = [this.#nextOld, Math.min(recent, this.#nextOld + OLD_MARKS)];
    this.#nextOld = to === recent ? 0 : to;
    this.#counts = [this.#counts[1]!, this.#marks.length];
    await this.#audit(client, recent, this.#marks.length);
    await this.#audit(client, from, to);
  }

  /** Returns the results of the reads since the last call. */
  check(): CheckResult[] {
    const result = { checkedCount: this.#checkedCount, findings: this.#findings, undecided: [] };
    [this.#checkedCount, this.#findings] = [0, []];
    return [result];
  }

  /** Reads and checks the marks from number `from` up to but excluding `to`. */
  async #audit(client: WorkloadClient, from: number, to: number): Promise<void> {
    for (let at = from; at < to; at += READ_MAX) {
      const marks = this.#marks.slice(at, Math.min(to, at + READ_MAX));
      // Take the lower bounds first, because the read need not reflect what completes concurrently.
      const least = marks.map(({ attempts, seen }) =>
        Math.max(seen, attempts.some(tookEffect) ? 1 : 0),
      );
      const { replies } = await client.sendUntilOk(["MGET", ...marks.flatMap(keysOf)]);
      const reply = replies![0]!;
      if (reply.kind !== "array") throw new Error(`MGET returned: ${reply.kind}`);
      const counts = reply.items.map((item) => Number(plainReply(item)));
      for (const [index, mark] of marks.entries()) {
        const own = counts.slice(index * KEYS, (index + 1) * KEYS);
        this.#check(mark, own, least[index]!, client.nowMs());
      }
    }
  }

  #check(mark: MarkTransaction, counts: readonly number[], least: number, nowMs: number): void {
    const rule = brokenRule(counts, least, maxCountOf(mark, nowMs));
    this.#checkedCount++;
    mark.seen = Math.max(mark.seen, ...counts);
    if (rule === null || mark.isReported) return;
    mark.isReported = true;
    const what = `${mark.form} sent at ${mark.sentAt.toFixed(0)} (${mark.attempts.join(", ")})`;
    this.#findings.push({
      rule,
      text: `${what}: ${keysOf(mark).join(" ")} are ${counts.join(" ")}`,
    });
  }

  #generate(random: SimRandom, sentAt: number): MarkTransaction {
    const form = FORMS[random.between(0, FORMS.length - 1)]!;
    const mark: MarkTransaction = {
      number: this.#marks.length,
      form,
      sentAt,
      attempts: [],
      seen: 0,
      isReported: false,
    };
    this.#marks.push(mark);
    return mark;
  }
}

function brokenRule(counts: readonly number[], least: number, most: number): string | null {
  const [count = 0] = counts;
  if (counts.some((other) => other !== count)) return "applied partially";
  if (count < least) return "lost";
  if (count > most) return most === 0 ? "applied although rejected" : "applied twice";
  return null;
}

/** Returns the maximum number of times that a mark may have been applied. */
function maxCountOf({ attempts, sentAt }: MarkTransaction, nowMs: number): number {
  const possible = attempts.filter((outcome) => outcome !== "failed").length;
  const mayBeLate = attempts.includes("unknown") && nowMs - sentAt > TOKEN_MS;
  return mayBeLate ? possible : Math.min(1, possible);
}

async function send(client: WorkloadClient, mark: MarkTransaction): Promise<void> {
  const index = mark.attempts.push("unknown") - 1;
  const { replies } = await client.send(...commandsOf(mark));
  mark.attempts[index] = outcomeOf(replies?.at(-1));
}

function commandsOf(mark: MarkTransaction): string[][] {
  const keys = keysOf(mark);
  if (mark.form === "script") return [["EVAL", COUNT, `${KEYS}`, ...keys]];
  const end = mark.form === "token" ? ["KV.ONCE", `mark ${mark.number}`, "EXEC"] : ["EXEC"];
  return [["MULTI"], ...keys.map((key) => ["INCR", key]), end];
}

function keysOf({ number }: MarkTransaction): string[] {
  return Array.from({ length: KEYS }, (_, at) => `mark:${number}:${at}`);
}
