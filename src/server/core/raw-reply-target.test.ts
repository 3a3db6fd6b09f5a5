// Tests the reply target of operations that the server submits on its own behalf.
import { expect, test, vi } from "vitest";
import { RawReplyTarget } from "./backend.ts";

class Target extends RawReplyTarget {
  readonly acknowledged = 0;
  rawReply = vi.fn<RawReplyTarget["rawReply"]>();
  failReply(): void {}
}

test("the partial reply of a failed operation does not become part of the next reply", () => {
  const target = new Target(3, 1);
  target.openReply(0).array(2);
  target.failReply();
  target.openReply(1).nil();
  target.closeReply(1);
  expect(target.rawReply.mock.calls).toEqual([[1, Buffer.from("_\r\n")]]);
});
