// A job queue built from stream commands. Producers retry, reuse idempotency keys and delay jobs.
// Workers fail, crash, or reset the attempts of jobs that they have not started.
import { HEADROOM_MS } from "../../src/replica/shard-clock.ts";
import { itemsOf, type ReplyValue, textOf } from "../../src/resp/reply-reader.ts";
import type { InvariantName } from "../invariants/names.ts";
import { type CheckResult, tookEffect } from "../checkers/history.ts";
import { emptyJobHistory, checkJobs } from "../checkers/jobs.ts";
import { type WorkloadClient, outcomeOf } from "./client.ts";
import type { Workload } from "./workload.ts";

/** The keys are in different slots, so a dead letter may go to another shard. */
const [QUEUE, DEAD] = ["jobs", "jobs that are dead"];
const GROUP = "workers";
const DEAD_LETTER_OPTIONS = ["TRIES", "3", "DEADLETTER", DEAD];
const CLAIM_MS = 300;
const DELAY_MS_MAX = 2500;
const ATTEMPTS_MAX = 20;
/** Two entries reach this size, so that `MAXSIZE` ends a read before `COUNT` does. */
const FETCH_BYTES = 80;
/**
 * The maximum number of final polls. With a pause after each, they last far longer than any delay.
 */
const LAST_READS_MAX = 600;
const PAUSE_MS = 100;

export class JobWorkload implements Workload {
  readonly name = "job";
  readonly rule: InvariantName = "jobs complete once and are never early";
  readonly expectedErrors: readonly RegExp[] = [/^BUSYGROUP /];
  readonly #history = emptyJobHistory();
  readonly #slackMs: number;
  #jobs = 0;

  /** @param skewMs The maximum clock skew of any node. */
  constructor(skewMs: number) {
    // Stream IDs have a resolution of 1 ms, and a skewed node clock also skews the shard clock.
    this.#slackMs = skewMs === 0 ? 1 : 2 * skewMs + HEADROOM_MS;
  }

  async prepare(client: WorkloadClient): Promise<void> {
    // XGROUP CREATE fails if the group exists, so it cannot be retried until it succeeds. Check
    // with XINFO instead.
    while (itemsOf((await this.#groups(client))?.[0]).length === 0) await client.sleep(PAUSE_MS);
    await client.sendUntilOk(["XCFGSET", QUEUE, "IDMP-DURATION", "86400"]);
  }

  async #groups(client: WorkloadClient): Promise<readonly ReplyValue[] | null> {
    if (!(await client.ensureConnected())) return null;
    const { replies } = await client.send(["XGROUP", "CREATE", QUEUE, GROUP, "0", "MKSTREAM"]);
    const reply = replies?.[0];
    if (outcomeOf(reply) !== "ok" && !textOf(reply).startsWith("BUSYGROUP")) return null;
    return (await client.send(["XINFO", "GROUPS", QUEUE])).replies;
  }

  step(client: WorkloadClient): Promise<number> {
    return client.random.chance(0.4) ? this.#produce(client) : this.#work(client, 0.5);
  }

  /**
   * @param freedKey The released idempotency key of an earlier job. If it were still in use, this
   *   job would be lost.
   */
  async #produce(client: WorkloadClient, freedKey?: string): Promise<number> {
    const { random } = client;
    const job = `job ${++this.#jobs}`;
    const delayMs = random.chance(0.6) ? random.between(1, DELAY_MS_MAX) : 0;
    const key = freedKey ?? job;
    const command = ["XADD", QUEUE, "IDMP", key, "it", "DELAY", `${delayMs}`, "*", "job", job];
    this.#history.notBefore.set(job, client.nowMs() + delayMs - this.#slackMs);
    let sent = 0;
    // Sometimes resend after a success, as a producer would if it had missed the reply.
    for (let wanted = random.chance(0.2) ? 2 : 1; sent < ATTEMPTS_MAX;) {
      if (!(await client.ensureConnected())) continue;
      sent++;
      const reply = (await client.send(command)).replies?.[0];
      if (outcomeOf(reply) === "ok") {
        this.#history.added.push({ job, id: textOf(reply) });
        // Reuse the key only after a single attempt. Otherwise, a delayed attempt could still
        // arrive and claim the key again.
        if (sent === 1 && random.chance(0.2)) return 1 + (await this.#reuse(client, key, reply));
        if (--wanted === 0) break;
      }
      client.disconnect();
      await client.sleep(random.between(1, PAUSE_MS));
    }
    return sent;
  }

  async #reuse(client: WorkloadClient, key: string, id: ReplyValue | undefined): Promise<number> {
    const { replies } = await client.send(["XIDMPFORGET", QUEUE, textOf(id)]);
    return 1 + (outcomeOf(replies?.[0]) === "ok" ? await this.#produce(client, key) : 0);
  }

  /** @param failureChance The fraction of jobs on which the worker fails or crashes. */
  async #work(client: WorkloadClient, failureChance: number): Promise<number> {
    if (!(await client.ensureConnected())) return 0;
    const { random } = client;
    const block = random.chance(0.3) ? ["BLOCK", `${PAUSE_MS}`] : [];
    const size = random.chance(0.3) ? ["MAXSIZE", `${FETCH_BYTES}`] : [];
    const claim = ["CLAIM", `${CLAIM_MS}`, ...DEAD_LETTER_OPTIONS, "COUNT", "3", ...size, ...block];
    const worker = `worker ${client.number}`;
    const read = ["XREADGROUP", "GROUP", GROUP, worker, ...claim];
    const { invokedAt, returnedAt, replies } = await client.send([...read, "STREAMS", QUEUE, ">"]);
    const entries = itemsOf(itemsOf(itemsOf(replies?.[0])[0])[1]);
    const ids = entries.map((entry) => textOf(itemsOf(entry)[0]));
    for (const id of ids) this.#history.delivered.push({ id, invokedAt, at: returnedAt });
    let sent = 1;
    if (ids.length > 1 && random.chance(failureChance / 2)) {
      sent++;
      await client.send(["XCLAIM", QUEUE, GROUP, worker, "0", ...ids, "RETRYCOUNT", "1", "JUSTID"]);
    }
    for (const id of ids) {
      const fails = random.chance(failureChance);
      if (fails && random.chance(0.3)) client.disconnect();
      else if (await client.ensureConnected()) {
        sent++;
        await (fails ? this.#nack(client, id) : this.#acknowledge(client, id));
        continue;
      }
      break;
    }
    return sent;
  }

  async #nack(client: WorkloadClient, id: string): Promise<void> {
    const pause = ["BACKOFF", "20", "200"];
    await client.send([
      "XNACK",
      QUEUE,
      GROUP,
      "FAIL",
      "IDS",
      "1",
      id,
      ...pause,
      ...DEAD_LETTER_OPTIONS,
    ]);
  }

  async #acknowledge(client: WorkloadClient, id: string): Promise<void> {
    const { replies, returnedAt } = await client.send(["XACK", QUEUE, GROUP, id]);
    const outcome = outcomeOf(replies?.[0]);
    if (outcome === "failed") return;
    this.#history.acknowledged.push({ id, at: tookEffect(outcome) ? returnedAt : Infinity });
  }

  async readAll(client: WorkloadClient): Promise<void> {
    for (let reads = 0; reads < LAST_READS_MAX; reads++) {
      while ((await this.#work(client, 0)) > 1);
      if (await this.#isDrained(client)) break;
      await client.sleep(PAUSE_MS);
    }
    const { replies } = await client.sendUntilOk(
      ["XRANGE", QUEUE, "-", "+"],
      ["XRANGE", DEAD, "-", "+"],
    );
    for (const [id, fields] of entriesOf(replies![0])) this.#history.stored.set(id, fields[1]!);
    for (const [, fields] of entriesOf(replies![1])) {
      this.#history.dead.push({ job: fields[1]!, id: fields[fields.indexOf("kv.id") + 1]! });
    }
  }

  /**
   * Whether no job is delayed, unread or pending. It queries these states in the order in which
   * jobs pass through them, so that no job is missed.
   */
  async #isDrained(client: WorkloadClient): Promise<boolean> {
    const { replies } = await client.sendUntilOk(
      ["XDELAYED", QUEUE],
      ["XREVRANGE", QUEUE, "+", "-", "COUNT", "1"],
      ["XINFO", "GROUPS", QUEUE],
    );
    const [waiting, last, groups] = replies!;
    const groupInfo = itemsOf(itemsOf(groups)[0]).map(textOf);
    const infoField = (name: string): string => groupInfo[groupInfo.indexOf(name) + 1]!;
    const readId = infoField("last-delivered-id");
    const lastId = entriesOf(last)[0]?.[0] ?? readId;
    const isRead = lastId.localeCompare(readId, "en", { numeric: true }) <= 0;
    return textOf(waiting) === "0" && isRead && infoField("pending") === "0";
  }

  check(): CheckResult[] {
    return [checkJobs(this.#history)];
  }
}

/** Parses stream entries into their IDs and their fields and values. */
function entriesOf(reply: ReplyValue | undefined): [string, string[]][] {
  return itemsOf(reply)
    .map(itemsOf)
    .map(([id, fields]) => [textOf(id), itemsOf(fields).map(textOf)]);
}
