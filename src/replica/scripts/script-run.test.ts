// Tests the permission errors and the time limit of a script.
import { expect, test } from "vitest";
import { MicrosecondClock } from "../../base/microsecond-clock.ts";
import { ShardKeyspace } from "../../storage/shard-keyspace.ts";
import { nodeRandom } from "../../platform/system/node-random.ts";
import { argsOf } from "../../resp/args-builder.ts";
import { RespWriter } from "../../resp/writer.ts";
import { ApplyContext } from "../apply/apply-context.ts";
import { Effects } from "./effects.ts";
import { ScriptRun } from "./script-run.ts";
import { noServices } from "./script-services.ts";

function runWith({ services = noServices, monotonicMs = (): number => 0 }): ScriptRun {
  const clock = { monotonicMs, wallMs: () => 0 };
  const context = new ApplyContext(new ShardKeyspace({ seed0: 1, seed1: 2 }));
  const options = {
    user: "ann",
    isReadOnly: false,
    ignoresFullMemory: false,
    limitMs: 50,
    callsMsMax: 1_000,
    killed: null,
    yieldsForDisk: false,
  };
  return new ScriptRun(
    { services, clock, random: nodeRandom, microseconds: new MicrosecondClock() },
    { writing: context, reading: context },
    new Effects(),
    options,
    0,
  );
}

test.each([
  { missing: "command", line: "get k", message: "run this command or subcommand" },
  { missing: "channel", line: "publish c m", message: "publish to the channel mentioned" },
  { missing: "key", line: "set k v", message: "access at least one of the keys mentioned" },
] as const)(
  "a script gets a NOPERM error if its user lacks the $missing permission",
  ({ missing, line, message }) => {
    const run = runWith({ services: { ...noServices, missingPermission: () => missing } });
    const reply = new RespWriter(256);
    run.call(argsOf(line.split(" ")), reply);
    expect(reply.take().toString()).toContain(
      `-NOPERM The user executing the script can't ${message}`,
    );
  },
);

test.each([
  { name: "one stall", stepsMs: [1, 900, 1, 1], isTimedOut: false },
  { name: "two long steps", stepsMs: [1, 60, 60], isTimedOut: true },
  { name: "many short steps", stepsMs: Array.from({ length: 53 }, () => 1), isTimedOut: true },
])("after $name, a script needs a thread: $isTimedOut", ({ stepsMs, isTimedOut }) => {
  let nowMs = 0;
  const run = runWith({ monotonicMs: () => nowMs });
  for (const stepMs of stepsMs) {
    nowMs += stepMs;
    run.interruption();
  }
  expect(run.isTimedOut).toBe(isTimedOut);
});
