// Tests queues on a server that lacks the commands and options of feature level 11.
import { expect, test } from "vitest";
import { DbError } from "../../base/errors.ts";
import { queueKeys } from "./queue-keys.ts";
import type { QueueCommand } from "./queue-store.ts";
import { StoredQueue } from "./stored-queue.ts";

function queueOn(replyTo: (command: QueueCommand) => unknown): StoredQueue {
  return new StoredQueue(queueKeys("mail", ""), async (commands) => commands.map(replyTo));
}

function queueThatRejectsForgetting(code: string): StoredQueue {
  return queueOn(([name]) => {
    if (name === "XIDMPFORGET") return new DbError(code, "rejected");
    return name === "HMGET" ? [null] : 1;
  });
}

test.each(["ERR", "TRYAGAIN"])("remove works if XIDMPFORGET gets %s", async (code) => {
  expect(await queueThatRejectsForgetting(code).remove("1-0")).toBe(1);
});

test.each(["UNCERTAIN", "NOPERM"])("remove fails if XIDMPFORGET gets %s", async (code) => {
  const removing = queueThatRejectsForgetting(code).remove("1-0");
  await expect(removing).rejects.toMatchObject({ code });
});

test("without MAXSIZE, delayed jobs are listed one at a time", async () => {
  const ids = ["5-1000000", "6-2000000"];
  const counts: unknown[] = [];
  const queue = queueOn((command) => {
    if (command.includes("MAXSIZE")) return new DbError("ERR", "syntax error");
    counts.push(command.at(-1));
    const next = ids.find((id) => `(${id}` > String(command[2]));
    return next === undefined ? [] : [[Buffer.from(next), []]];
  });
  const { jobs } = await queue.list("delayed", {});
  expect([jobs.map(({ id }) => id), counts]).toEqual([ids, [1, 1, 1]]);
});
