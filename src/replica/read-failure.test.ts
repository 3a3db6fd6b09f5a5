// Tests which operations keep an uncertain outcome.
import { expect, test } from "vitest";
import { appliedCommands } from "../commands/internal/applied-commands.ts";
import { encodedOperation } from "../commands/internal/operation.ts";
import { argsOf } from "../resp/args-builder.ts";
import { REJECTED_ON_RETRY } from "./outcome.ts";
import { failureFor } from "./read-failure.ts";

function encode(name: string, ...words: (string | Uint8Array)[]): Uint8Array {
  return encodedOperation(appliedCommands.byName(name)!.id, 0, argsOf([name, ...words]));
}

const [GET, SET] = [encode("get", "k"), encode("set", "k", "v")];
const script = (flags: string): Uint8Array => encode("kvorum.script", "", flags, "return 1", "0");

test.each([
  ["a read", GET, "notDone"],
  ["an empty transaction", encode("exec", ""), "notDone"],
  ["a transaction of reads", encode("exec", "", GET, GET), "notDone"],
  ["a read-only script, which can publish", script("r:"), "unknown"],
  ["a write", SET, "unknown"],
  ["a transaction with a write", encode("exec", "", GET, SET), "unknown"],
  ["a transaction with a script", encode("exec", "", GET, script("r:")), "unknown"],
])("the outcome of %s", (_name, bytes, outcome) => {
  expect(failureFor(REJECTED_ON_RETRY, bytes).outcome).toBe(outcome);
});
