// Scripts increment counters and then return errors that look like the server's own errors. The
// server must not mistake such an error for its own.
import type { ReplyValue } from "../../src/resp/reply-reader.ts";
import type { InvariantName } from "../invariants/names.ts";
import type { Finding, CheckResult, Outcome } from "../checkers/history.ts";
import { type WorkloadClient, outcomeOf, plainReply } from "./client.ts";
import type { Workload } from "./workload.ts";

/** The keys in `ARGV` are undeclared, so the server discovers them only while the script runs. */
const COUNT_AND_FAIL = `
  for _, key in ipairs(KEYS) do redis.call('INCR', key) end
  for at = 2, #ARGV do redis.call('INCR', ARGV[at]) end
  return redis.error_reply(ARGV[1])`;

/** A marker that appears in no error from the server. */
const MARKER = "says script";
const ERROR_PREFIXES = [
  ...["UNCERTAIN", "CLUSTERDOWN", "TRYAGAIN", "MISCONF", "OOM", "CUSTOM", "MOVED 1 n1:7000"],
  ...["NOSCRIPT", "EXECABORT", "LOADING", "BUSY", "ERR", "ERR it has run;"],
];
/** Errors without the marker. Their text is encoded data, which the server must not interpret. */
const UNMARKED_ERRORS = ["CUSTOM BgA=", "CUSTOM BgAB"];
const PIPELINE_MAX = 3;
/**
 * After the faults end, a call may still be indeterminate by chance, but not this many times in a
 * row.
 */
const TRIES = 4;
const FINAL_ERRORS = 3;

/** One call of the script, with keys that no other call uses. */
interface ScriptCall {
  readonly keys: readonly string[];
  readonly text: string;
  readonly command: readonly string[];
  outcome: Outcome;
}

/** Checks that each script runs at most once, and exactly once if the client received its error. */
export class ScriptErrorWorkload implements Workload {
  readonly name = "script error";
  readonly rule: InvariantName = "script errors are not server errors";
  readonly expectedErrors: readonly RegExp[] = [new RegExp(MARKER), /^CUSTOM /];
  readonly #calls: ScriptCall[] = [];
  readonly #findings: Finding[] = [];

  async step(client: WorkloadClient): Promise<number> {
    const { random } = client;
    const count = random.chance(0.3) ? random.between(2, PIPELINE_MAX) : 1;
    const calls = Array.from({ length: count }, () =>
      this.#generateCall(client, pickError(client)),
    );
    const { replies } = await client.send(...calls.map(({ command }) => command));
    for (const [at, call] of calls.entries()) this.#record(call, replies?.[at]);
    return count;
  }

  async readAll(client: WorkloadClient): Promise<void> {
    for (let at = 0; at < FINAL_ERRORS; at++)
      await this.#callUntilDefinite(client, pickError(client));
    for (const { keys, text, outcome } of this.#calls) {
      const { replies } = await client.sendUntilOk(["MGET", ...keys]);
      const reply = replies![0]!;
      const counts = reply.kind === "array" ? reply.items.map((n) => Number(plainReply(n))) : [];
      const allowed = { ok: [1], applied: [1], failed: [0], unknown: [0, 1] }[outcome];
      if (allowed.some((times) => counts.every((count) => count === times))) continue;
      const what = `"${text}" (${outcome}): ${keys.join(", ")} hold ${counts.join(", ")}`;
      this.#findings.push({ rule: "a script runs once", text: what });
    }
  }

  check(): CheckResult[] {
    return [{ checkedCount: this.#calls.length, findings: this.#findings, undecided: [] }];
  }

  /**
   * Retries while the outcome is indeterminate. A node that mistakes the script's error for its own
   * replies `UNCERTAIN` every time.
   */
  async #callUntilDefinite(client: WorkloadClient, prefix: string): Promise<void> {
    for (let at = 0; at < TRIES; at++) {
      while (!(await client.ensureConnected()));
      const call = this.#generateCall(client, prefix);
      const reply = (await client.send(call.command)).replies?.[0];
      this.#record(call, reply);
      if (reply === undefined || call.outcome !== "unknown") return;
      await client.sleep(1_000);
    }
    const text = `"${prefix}" was answered as uncertain ${TRIES} times when all was healed`;
    this.#findings.push({ rule: "the client gets the script's error", text });
  }

  #generateCall({ random }: WorkloadClient, prefix: string): ScriptCall {
    const number = this.#calls.length;
    const count = random.between(1, 3);
    const keys = Array.from({ length: count }, (_, at) => `script error:${number}:${at}`);
    const declared = random.chance(0.3) ? 1 : count;
    const text = UNMARKED_ERRORS.includes(prefix) ? prefix : `${prefix} ${MARKER} ${number}`;
    const given = [...keys.slice(0, declared), text, ...keys.slice(declared)];
    const command = ["EVAL", COUNT_AND_FAIL, `${declared}`, ...given];
    const call: ScriptCall = { keys, text, command, outcome: "unknown" };
    this.#calls.push(call);
    return call;
  }

  #record(call: ScriptCall, reply: ReplyValue | undefined): void {
    if (reply === undefined) return;
    const replyText = reply.kind === "error" ? reply.text : `a reply of the kind ${reply.kind}`;
    if (replyText === call.text) call.outcome = "ok";
    else if (reply.kind === "error" && !replyText.includes(MARKER)) call.outcome = outcomeOf(reply);
    else
      this.#findings.push({
        rule: "the client gets the script's error",
        text: `"${call.text}": ${replyText}`,
      });
  }
}

function pickError({ random }: WorkloadClient): string {
  const all = [...ERROR_PREFIXES, ...UNMARKED_ERRORS];
  return all[random.between(0, all.length - 1)]!;
}
