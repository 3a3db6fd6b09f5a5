// Tests that a script gets Redis's error message if its user lacks a permission.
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

test.each([
  { missing: "command", line: "get k", message: "run this command or subcommand" },
  { missing: "channel", line: "publish c m", message: "publish to the channel mentioned" },
  { missing: "key", line: "set k v", message: "access at least one of the keys mentioned" },
] as const)(
  "a script gets a NOPERM error if its user lacks the $missing permission",
  ({ missing, line, message }) => {
    const services = { ...noServices, missingPermission: () => missing };
    const clock = { monotonicMs: () => 0, wallMs: () => 0 };
    const context = new ApplyContext(new ShardKeyspace({ seed0: 1, seed1: 2 }));
    const rights = {
      user: "ann",
      isReadOnly: false,
      ignoresFullMemory: false,
      limitMs: 1_000,
      callsMsMax: 1_000,
      killed: null,
      yieldsForDisk: false,
    };
    const run = new ScriptRun(
      { services, clock, random: nodeRandom, microseconds: new MicrosecondClock() },
      { writing: context, reading: context },
      new Effects(),
      rights,
      0,
    );
    const reply = new RespWriter(256);
    run.call(argsOf(line.split(" ")), reply);
    expect(reply.take().toString()).toContain(
      `-NOPERM The user executing the script can't ${message}`,
    );
  },
);
