// Scripts that use everything that the server offers them besides keys, and check the results
// themselves. Each also increments a counter, between those calls, so that a script that moves to a
// thread must have its write replayed.
import { limits } from "../../src/base/limits/limits.ts";
import { type ReplyValue, textOf } from "../../src/resp/reply-reader.ts";
import { SHORT_SOURCE_BYTES } from "../../src/replica/scripts/source-reader.ts";
import { type CounterOperation, checkCounters } from "../checkers/counters.ts";
import type { CheckResult, Finding } from "../checkers/history.ts";
import type { InvariantName } from "../invariants/names.ts";
import { outcomeOf, plainReply, type WorkloadClient } from "./client.ts";
import type { Workload } from "./workload.ts";

const KEY = "script host:counter";
const PIPELINE_MAX = 4;
const LARGE_SOURCE_CHANCE = 0.02;

/** Lua expressions that must be true. `count` is the counter's new value. */
const ASSERTIONS = [
  "redis.call('ECHO', 'a') == 'a' and redis.call('PING').ok == 'PONG'",
  "redis.call('TIME')[2] == redis.call('TIME')[2]",
  "redis.call('SELECT', 1) and redis.call('EXISTS', KEYS[1]) == 0 and redis.call('SELECT', 0)",
  "redis.pcall('SELECT', 99).err and redis.pcall('ECHO').err and redis.pcall('GET').err",
  "redis.pcall('NOSUCH', 'a').err:find('Unknown') and redis.pcall('MULTI').err:find('not allowed')",
  "redis.call('PUBLISH', 'script host', count) >= 0",
  "redis.acl_check_cmd('GET', KEYS[1]) and not pcall(redis.acl_check_cmd, 'NOSUCH')",
  "redis.log(redis.LOG_DEBUG, 'a line') == nil and os.clock() >= 0 and math.random() < 1",
];

/** Returns the source of a script that replies with the new count, or with a wrong assertion. */
function scriptOf(assertion: string): string {
  return `
    local count = redis.call('INCR', KEYS[1])
    if not (${assertion}) then return [[${assertion} ]] end
    return tonumber(redis.call('GET', KEYS[1]))`;
}

/** Commands with a source that is compiled in a thread, and that has an error at its very end. */
const PADDING = `--${"-".repeat(SHORT_SOURCE_BYTES)}\n`;
const INVALID_LOADS = [
  ["SCRIPT", "LOAD", `${PADDING}return (`],
  ["FUNCTION", "LOAD", `#!lua name=invalid\n${PADDING}redis.register_function('invalid'`],
];
/** Such a source and those of the other workloads. Below this limit, the size is rejected first. */
const NEEDED_BYTES = PADDING.length + 4096;

export class ScriptHostWorkload implements Workload {
  readonly name = "script host";
  readonly rule: InvariantName = "increments are applied exactly once";
  readonly #history: CounterOperation[] = [];
  readonly #finals = new Map<string, number>();
  readonly #findings: Finding[] = [];

  get expectedErrors(): readonly RegExp[] {
    return [
      /^ERR Error compiling (script|function)/,
      ...(limits.loadedScriptsBytesMax < NEEDED_BYTES ? [/^ERR loaded scripts are limited/] : []),
      ...(limits.librariesBytesMax < NEEDED_BYTES ? [/^ERR function libraries are limited/] : []),
    ];
  }

  async step(client: WorkloadClient): Promise<number> {
    const { random } = client;
    if (random.chance(LARGE_SOURCE_CHANCE)) {
      const reply = (await client.send(random.pick(INVALID_LOADS))).replies?.[0];
      if (outcomeOf(reply) === "ok") this.#report("an invalid source was accepted", reply!);
      return 1;
    }
    const command = ["EVAL", scriptOf(random.pick(ASSERTIONS)), "1", KEY];
    const commands = Array.from({ length: random.between(1, PIPELINE_MAX) }, () => command);
    const { replies, ...times } = await client.send(...commands);
    for (const at of commands.keys()) {
      const reply = replies?.[at];
      const outcome = outcomeOf(reply);
      if (reply?.kind === "bulk") this.#report("a script got a wrong result", reply);
      this.#history.push({
        ...times,
        ...(outcome === "unknown" && { returnedAt: Infinity }),
        keys: [KEY],
        action: { kind: "increment" },
        outcome,
        reply: reply?.kind === "integer" ? Number(reply.text) : null,
      });
    }
    return commands.length;
  }

  async readAll(client: WorkloadClient): Promise<void> {
    const { replies } = await client.sendUntilOk(["GET", KEY]);
    this.#finals.set(KEY, Number(plainReply(replies![0]!)));
  }

  check(): CheckResult[] {
    const result = checkCounters(this.#history, this.#finals);
    return [{ ...result, findings: [...this.#findings, ...result.findings] }];
  }

  #report(rule: string, reply: ReplyValue): void {
    this.#findings.push({ rule, text: textOf(reply) });
  }
}
