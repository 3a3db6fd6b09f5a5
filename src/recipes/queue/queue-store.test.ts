// Tests that a queue reports a failure to free a deduplication key.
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

test.each(["ERR", "UNCERTAIN", "NOPERM"])("remove fails if XIDMPFORGET gets %s", async (code) => {
  const removing = queueThatRejectsForgetting(code).remove("1-0");
  await expect(removing).rejects.toMatchObject({ code });
});
