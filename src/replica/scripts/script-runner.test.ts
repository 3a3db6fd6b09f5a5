// Tests that entries retain little more memory than the log cache counts for them.
import { expect, test } from "vitest";
import { LATEST_SEMANTICS } from "../../base/features.ts";
import { invariant } from "../../base/invariant.ts";
import { CommandId } from "../../commands/ids.ts";
import { lineEngine } from "../../lua/testing/line-engine.ts";
import { SimRandom } from "../../platform/simulated/sim-random.ts";
import { argsOf } from "../../resp/args-builder.ts";
import { emptyHeader } from "../apply/entry-header.ts";
import { Batch, LOGGED } from "../operations/batch.ts";
import { ShardTester, TesterTarget } from "../testing/shard-tester.ts";
import { ScriptRunner } from "./script-runner.ts";
import { noServices } from "./script-services.ts";

const ENTRIES = 200;

function sum(sizes: readonly { readonly byteLength: number }[]): number {
  return sizes.reduce((total, { byteLength }) => total + byteLength, 0);
}

/** Returns a function that builds one shard's next entry, which sets a key to a value. */
function sealerOf(kind: string): (value: string) => Uint8Array {
  const [shard, batch, random] = [new ShardTester(1), new Batch(), new SimRandom(1)];
  const clock = { monotonicMs: () => 0, wallMs: () => 0 };
  const host = { clock, random, threads: null, scriptServices: noServices };
  const runner = new ScriptRunner(host, () => Infinity);
  const settings = { engine: lineEngine, random, killed: null, limitMs: 1000, callsMsMax: 0 };
  return (value) => {
    const header = { ...emptyHeader(), semantics: LATEST_SEMANTICS, timeMs: shard.timeMs };
    batch.clear();
    if (kind === "command") {
      batch.add(LOGGED, CommandId.set, 0, argsOf(["", "k", value]), new TesterTarget(), 0);
      return batch.seal(header);
    }
    const args = argsOf(["", "", ":", `set k ${value}`, "0"]);
    batch.add(LOGGED, CommandId.script, 0, args, new TesterTarget(), 0);
    const sealed = runner.seal(batch, header, shard.leader, [], shard.index + 1, settings);
    invariant(sealed !== null && "data" in sealed, "a short script yields an entry");
    return sealed.data;
  };
}

test.each(
  ["script", "command"].flatMap((kind) =>
    [5, 2_500, 5_000, 40_000].map((size) => ({ kind, size })),
  ),
)(
  "entries of a $kind that writes $size bytes retain at most twice their size",
  ({ kind, size }) => {
    const seal = sealerOf(kind);
    const values = Array.from({ length: ENTRIES }, (_, at) => `v${at}`.padEnd(size, "x"));
    const entries = values.map((value) => {
      // Replies and messages take short-lived memory from Node's pool between two entries.
      for (let reply = 0; reply < 3; reply++) Buffer.allocUnsafe(3_000);
      return seal(value);
    });
    const retained = new Set(entries.map(({ buffer }) => buffer));
    expect(sum([...retained])).toBeLessThanOrEqual(2 * sum(entries));
    const ends = entries.map((entry) => Buffer.from(entry.subarray(-size)).toString());
    expect(ends).toEqual(values);
  },
);
