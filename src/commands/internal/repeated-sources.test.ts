// Tests that the scripts of a batch get their sources back.
import { expect, test } from "vitest";
import { pack } from "../../base/byte-cursor.ts";
import { argsOf, argsOfParts, wordsOf } from "../../resp/args-builder.ts";
import { CommandId } from "../ids.ts";
import { encodedOperation } from "./operation.ts";
import { scriptsOfBatch, shareSources, unpackRepeatedSources } from "./repeated-sources.ts";

test("a batch contains each source once", () => {
  const pair = ["a".repeat(10_000), "b".repeat(20_000)];
  // The last source has the length of another one.
  const sources = [...pair, ...pair, ...pair, "", "c".repeat(10_000)];
  const scripts = sources.map((source, at) => ["user", ":", source, "1", `key${at}`, "value"]);
  const operations = scripts.map((words) =>
    encodedOperation(CommandId.script, 0, argsOf(["", ...words])),
  );
  const other = encodedOperation(CommandId.hget, 0, argsOf(["", "key", pair[0]!]));
  const batch = argsOfParts(shareSources([other, ...operations]));
  expect(batch.bytes.length).toBeLessThan(other.length + 42_000);
  const decoded = scriptsOfBatch(batch).map((script) => script && wordsOf(script, 1));
  expect(decoded).toEqual([undefined, ...scripts]);
});

test("unpacks the request of a node of 0.6.0", () => {
  const source = "s".repeat(100);
  const operation = encodedOperation(
    CommandId.scriptPipeline,
    0,
    argsOf(["", source, source, "!"]),
  );
  const [first, second] = [operation.indexOf(source), operation.lastIndexOf(source)];
  const packed = pack((out) => {
    out.u32(second).u32(first).u32(source.length).bytes(operation.subarray(0, second));
    out
      .u32(5)
      .u32(0)
      .u32(0)
      .bytes(operation.subarray(second + source.length));
  });
  expect(unpackRepeatedSources(packed)).toEqual(operation);
});
