// Tests how XREAD resolves `$` on a node that must ask the leader.
import { expect, test } from "vitest";
import { argsOf } from "../../resp/args-builder.ts";
import { xreadCommand } from "./xread.ts";

test.each([
  ["ERR no such key", "0-0"],
  ["WRONGTYPE Operation against a key holding the wrong kind of value", "0-0"],
  ["ERR too many large replies are queued on the leader for this node: retry later", undefined],
])("after the reply %s, $ is %s", (error, id) => {
  const args = argsOf(["xread", "BLOCK", "0", "STREAMS", "s", "$"]);
  const { applyReply } = xreadCommand.waits!.remoteResolver!;
  expect(applyReply(args, Buffer.from(`-${error}\r\n`))?.text(5)).toBe(id);
});
