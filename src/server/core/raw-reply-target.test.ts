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

test("targets whose replies are open at the same time do not share a writer", () => {
  const [first, second] = [new Target(2, 1), new Target(3, 2)];
  first.openReply(0).ok();
  first.closeReply(0);
  second.openReply(0).nil();
  first.openReply(1).nil();
  second.closeReply(0);
  first.closeReply(1);
  expect(first.rawReply).toHaveBeenLastCalledWith(1, Buffer.from("$-1\r\n"));
  expect(second.rawReply).toHaveBeenLastCalledWith(0, Buffer.from("_\r\n"));
});
