// Tests the encoded flags of a call, which leaders of the previous release must understand.
import { expect, test } from "vitest";
import { functionNameOf, hasScriptFlag, ScriptFlag } from "../../../commands/internal/script.ts";
import { argsOf } from "../../../resp/args-builder.ts";
import { PreparedScript } from "./prepared-script.ts";

test.each([
  { line: "", texts: [":", "s:", "r:", "rs:"], atomicText: "sa:" },
  { line: "#!lua flags=no-writes", texts: ["r:", "rs:", "r:", "rs:"], atomicText: "rsa:" },
  {
    line: "#!lua flags=atomic,allow-oom",
    texts: ["ma:", "mas:", "rma:", "rmas:"],
    atomicText: "mas:",
  },
])("each kind of call has its own flags after the line $line", ({ line, texts, atomicText }) => {
  const script = new PreparedScript(Buffer.from(`${line}\nreturn 1`));
  const kinds = [false, true].flatMap((onlyReads) =>
    [false, true].map((isBySha) => script.kindOf(onlyReads, isBySha)),
  );
  expect(kinds.map(({ text }) => text)).toEqual(texts);
  expect(kinds[1]!.atomicText).toBe(atomicText);
  expect(script.kindOf(false, true)).toBe(kinds[1]);
});

test.each([
  { kind: ":", flags: "", name: "" },
  { kind: "rs:", flags: "rs", name: "" },
  { kind: "m:arms", flags: "m", name: "arms" },
  { kind: "", flags: "", name: "" },
])("the leader reads the flags and the function name of $kind", ({ kind, flags, name }) => {
  const args = argsOf(["", "mars", kind, "rams:", "0"]);
  const found = Object.values(ScriptFlag).filter((flag) => hasScriptFlag(args, flag));
  expect([found.join(""), functionNameOf(args)]).toEqual([flags, name]);
});
