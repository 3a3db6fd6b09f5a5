// Tests that a resent script understands the stored reply of its first attempt.
import { expect, test } from "vitest";
import { encodedOperation } from "../../commands/internal/operation.ts";
import { scriptCommand } from "../../commands/internal/script.ts";
import { packUndeclared } from "../../commands/internal/txn-format.ts";
import type { ReplyTarget } from "../../replica/reply-target.ts";
import { argsOf } from "../../resp/args-builder.ts";
import type { QueuedOperation } from "./queued-operation.ts";
import { runScripts } from "./script-request.ts";
import type { ShardEndpoint } from "./shard-endpoint.ts";

test.each([
  [3, 1],
  [1, 3],
  [3, 2],
])("undeclared keys of %i scripts are recognized when %i are resent", async (first, second) => {
  const undeclared = { keys: [], wantsAll: true };
  const report = Buffer.from(packUndeclared(undeclared)).toString("latin1");
  const stored = first === 1 ? report : `*1\r\n$${report.length}\r\n${report}\r\n`;
  const shard = {
    submitEncoded: (_isWrite: boolean, _bytes: Uint8Array, to: ReplyTarget, sequence: number) =>
      to.rawReply(sequence, Buffer.from(stored, "latin1")),
  } as ShardEndpoint;
  const answered: number[] = [];
  const target = { rawReply: (sequence: number) => void answered.push(sequence) };
  const bytes = encodedOperation(scriptCommand.id, 0, argsOf(["", "", ":", "return 1", "0"]));
  const scripts = [0, 1, 2].map(
    (sequence) => ({ isWrite: true, bytes, target, sequence }) as unknown as QueuedOperation,
  );
  for (const count of [first, second])
    expect(await runScripts(shard, scripts.slice(0, count))).toEqual({ answered: 0, undeclared });
  expect(answered).toEqual([]);
});
