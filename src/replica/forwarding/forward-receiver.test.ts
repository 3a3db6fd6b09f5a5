// Tests the leader's responses to forwarding nodes, including when a connection's buffer is full.
import { afterEach, describe, expect, test } from "vitest";
import { viewOf } from "../../base/bytes.ts";
import { changeLimits } from "../../base/limits/limits.ts";
import { slotOf } from "../../base/slot.ts";
import { CommandId } from "../../commands/ids.ts";
import {
  encodedOperation,
  encodeOperation,
  OperationBuffer,
} from "../../commands/internal/operation.ts";
import { argsOf } from "../../commands/testing/command-tester.ts";
import { Ownership } from "../../storage/ownership.ts";
import type { ForwardResponse } from "./leader-transport.ts";
import { type ReceivedOperation, ForwardReceiver } from "./forward-receiver.ts";
import type { Replica } from "../replica.ts";
import type { ReplyTarget } from "../reply-target.ts";

const PLUS = 0x2b;

/** Returns a fake replica that immediately replies to each operation with its request ID. */
function replica(isLeader = true): Replica {
  const answers = {
    isLeader,
    term: 5,
    epoch: 0,
    submitEncoded(
      _epoch: number,
      _isWrite: boolean,
      _bytes: Uint8Array,
      _view: DataView,
      target: { rawReply(request: number, bytes: Uint8Array): void },
      request: number,
    ): void {
      target.rawReply(request, Buffer.from(`+${request}\r\n`));
    },
  };
  return answers as unknown as Replica;
}

function textOf(answer: ForwardResponse): string {
  if (answer.kind === "part") {
    return `part ${answer.at}/${answer.length} ${Buffer.from(answer.data).toString()}`;
  }
  const isShort = answer.kind !== "done" || answer.reply[0] === PLUS;
  return isShort ? answer.kind : `done ${Buffer.from(answer.reply).toString()}`;
}

class ReceiverFixture {
  /** The number of responses that can be sent before the buffer is full. */
  capacity = 0;
  readonly sent: string[] = [];
  readonly receiver = new ForwardReceiver(
    {
      respond: (to, request, answer) => this.#send(to, request, answer),
      sendKeepalive: (to, sessions) => this.sent.push(`${to}: has ${sessions.join()}`),
    },
    (_bytes, target, request) => this.#takeLong(target, request),
    () => {},
    () => ({ replyBytesMax: Infinity, writeBytesMax: Infinity }),
  );
  readonly #takeLong: (target: ReplyTarget, request: number) => boolean;

  constructor(takeLong: (target: ReplyTarget, request: number) => boolean = () => false) {
    this.#takeLong = takeLong;
  }

  #send(to: number, request: number, answer: ForwardResponse): boolean {
    if (this.capacity === 0) return false;
    this.capacity--;
    this.sent.push(`${to}:${request} ${textOf(answer)}`);
    return true;
  }

  forward(
    from: number,
    request: number,
    given: Partial<ReceivedOperation> = {},
    leads = true,
  ): void {
    const operation = {
      request,
      session: 1,
      sequence: 0,
      acknowledged: 0,
      mayBeRenewed: false,
      handlesUndeclared: false,
      protocol: 2,
      isWrite: true,
      epoch: 0,
      term: 5,
      bytes: encodedOperation(CommandId.keys, 0, argsOf(["keys", "*"])),
      ...given,
    };
    this.receiver.onOperation(replica(leads), from, operation, null);
  }
}

const isUp = (): boolean => true;
const isDown = (): boolean => false;

test("a re-elected leader rejects operations that were sent for its earlier term", () => {
  const nodes = new ReceiverFixture();
  nodes.capacity = 9;
  nodes.forward(7, 1, { term: 3 }, false);
  nodes.forward(7, 2, { term: 3 });
  nodes.forward(7, 1, { term: 5 });
  expect(nodes.sent).toEqual(["7:1 notLeader", "7:2 notLeader", "7:1 done"]);
});

describe("a response", () => {
  test("waits for buffer space, and so do later responses to the same node", () => {
    const nodes = new ReceiverFixture();
    nodes.capacity = 1;
    for (const request of [1, 2, 3]) nodes.forward(7, request);
    nodes.capacity = 2;
    nodes.forward(7, 4);
    nodes.forward(8, 5);
    expect(nodes.sent).toEqual(["7:1 done", "8:5 done"]);
    nodes.receiver.sendQueued(7);
    expect(nodes.sent.slice(2)).toEqual(["7:2 done"]);
    nodes.capacity = 9;
    nodes.receiver.tick(isUp, 0);
    expect(nodes.sent.slice(3)).toEqual(["7:3 done", "7:4 done"]);
    nodes.receiver.tick(isUp, 0);
    nodes.forward(7, 6);
    expect(nodes.sent.slice(5)).toEqual(["7:6 done"]);
  });

  test("keeps its bytes while later replies are written", () => {
    const nodes = new ReceiverFixture((target, request) => {
      target.openReply(request).integer(request);
      target.closeReply(request, true);
      return true;
    });
    for (const request of [1, 2]) nodes.forward(7, request, { isWrite: false });
    nodes.capacity = 2;
    nodes.receiver.sendQueued(7);
    expect(nodes.sent).toEqual(["7:1 done :1\r\n", "7:2 done :2\r\n"]);
  });

  test("is also queued if it is notLeader", () => {
    const nodes = new ReceiverFixture();
    nodes.forward(7, 1, {}, false);
    nodes.capacity = 1;
    nodes.receiver.tick(isUp, 0);
    expect(nodes.sent).toEqual(["7:1 notLeader"]);
  });

  test("is kept for one second if its node is disconnected", () => {
    const nodes = new ReceiverFixture();
    nodes.forward(7, 1);
    for (let tick = 0; tick < 20; tick++) nodes.receiver.tick(isDown, 0);
    nodes.capacity = 1;
    nodes.receiver.sendQueued(7);
    expect(nodes.sent).toEqual(["7:1 done"]);
    nodes.forward(7, 2);
    for (let tick = 0; tick < 21; tick++) nodes.receiver.tick(isDown, 0);
    nodes.capacity = 1;
    nodes.receiver.sendQueued(7);
    expect(nodes.sent).toEqual(["7:1 done"]);
  });
});

test("rejects a write with keys of another shard before it is logged", () => {
  const ownership = new Ownership(2);
  const far = slotOf(viewOf(Buffer.from("a")), 0, 1);
  const near = slotOf(viewOf(Buffer.from("b")), 0, 1);
  ownership.setOwner(near, 2, 1);
  const nodes = new ReceiverFixture();
  nodes.capacity = 9;
  const leader = Object.assign(replica(), { serving: true, keyspace: { ownership } });
  const set = (key: string): Uint8Array => {
    const buffer = new OperationBuffer(64);
    encodeOperation(buffer, CommandId.set, 0, 0, argsOf([key, "1"]));
    return buffer.share();
  };
  for (const [place, key] of ["a", "b"].entries()) {
    const operation = {
      session: 1,
      sequence: 0,
      acknowledged: 0,
      mayBeRenewed: false,
      handlesUndeclared: false,
      protocol: 2,
      isWrite: true,
      epoch: 0,
      term: 5,
    };
    nodes.receiver.onOperation(leader, 7, { ...operation, request: place, bytes: set(key) }, null);
  }
  expect([ownership.has(far), ownership.has(near)]).toEqual([false, true]);
  expect(nodes.sent).toEqual(["7:0 refused", "7:1 done"]);
});

describe("a long reply", () => {
  afterEach(() => changeLimits({}));

  /** A leader that accepts every read as a long read, and replies when the test does. */
  class LongReadFixture extends ReceiverFixture {
    readonly reads: { readonly target: ReplyTarget; readonly request: number }[] = [];

    constructor() {
      super((target, request) => this.reads.push({ target, request }) > 0);
      changeLimits({ replyChunkBytes: 4 });
    }

    answer(place: number, ...pieces: string[]): void {
      const { target, request } = this.reads[place]!;
      target.longReply!(
        request,
        pieces.map((piece) => Buffer.from(piece)),
      );
    }
  }

  test("is sent in parts, interleaved with other responses", () => {
    const nodes = new LongReadFixture();
    nodes.forward(7, 1, { isWrite: false, session: 1 });
    nodes.forward(7, 2, { isWrite: false, session: 2 });
    nodes.capacity = 1;
    nodes.answer(0, "", "abcde", "fg");
    nodes.answer(1, "123456");
    nodes.capacity = 1;
    nodes.forward(7, 3);
    expect(nodes.sent).toEqual(["7:1 part 0/7 abcd", "7:3 done"]);
    nodes.capacity = 9;
    nodes.receiver.sendQueued(7);
    expect(nodes.sent.slice(2)).toEqual([
      "7:1 part 4/7 e",
      "7:2 part 0/6 1234",
      "7:1 part 5/7 fg",
      "7:2 part 4/6 56",
    ]);
  });

  test("restarts if its request is resent, without starting a second read", () => {
    const nodes = new LongReadFixture();
    for (let times = 0; times < 3; times++) nodes.forward(7, 1, { isWrite: false });
    expect(nodes.reads).toHaveLength(1);
    nodes.capacity = 1;
    nodes.answer(0, "abcdefgh");
    nodes.forward(7, 1, { isWrite: false });
    nodes.capacity = 9;
    nodes.receiver.tick(isUp, 0);
    const parts = ["part 0/8 abcd", "part 0/8 abcd", "part 4/8 efgh"];
    expect(nodes.sent).toEqual(parts.map((part) => `7:1 ${part}`));
    nodes.forward(7, 1, { isWrite: false });
    expect(nodes.reads).toHaveLength(2);
  });

  test("is not sent after it is canceled, and its read is stopped", () => {
    const nodes = new LongReadFixture();
    nodes.forward(7, 1, { isWrite: false, session: 1 });
    nodes.forward(7, 2, { isWrite: false, session: 2 });
    nodes.answer(0, "abcdefgh");
    const { target } = nodes.reads[1]!;
    expect(target.isGone!(2)).toBe(false);
    nodes.receiver.onCanceled(7, [1, 2, 3]);
    expect(target.isGone!(2)).toBe(true);
    nodes.answer(1, "12345678");
    nodes.capacity = 9;
    nodes.receiver.tick(isUp, 0);
    expect(nodes.sent).toEqual([]);
  });

  test("is rejected while too much is queued, unless it is the first", () => {
    const nodes = new LongReadFixture();
    changeLimits({ replyChunkBytes: 4, pendingReplyBytesMax: 5 });
    for (const request of [1, 2]) nodes.forward(7, request, { isWrite: false, session: request });
    nodes.answer(0, "abcdefgh");
    nodes.answer(1, "abcdefgh");
    nodes.capacity = 9;
    nodes.receiver.tick(isUp, 0);
    expect(nodes.sent[0]).toMatch(/^7:2 done -ERR too many large replies are queued/);
    expect(nodes.sent.slice(1)).toEqual(["7:1 part 0/8 abcd", "7:1 part 4/8 efgh"]);
  });

  test("is not rejected if it turns out to be short", () => {
    const nodes = new LongReadFixture();
    changeLimits({ replyChunkBytes: 4, pendingReplyBytesMax: 5 });
    for (const request of [1, 2]) nodes.forward(7, request, { isWrite: false, session: request });
    nodes.answer(0, "abcdefgh");
    nodes.answer(1, "1234");
    nodes.capacity = 9;
    nodes.receiver.tick(isUp, 0);
    expect(nodes.sent).toContain("7:2 part 0/4 1234");
  });

  test("causes a keepalive if it takes long, even if ticks are rare", () => {
    const nodes = new LongReadFixture();
    nodes.forward(7, 1, { isWrite: false, session: 5 });
    for (const nowMs of [0, 999]) nodes.receiver.tick(isUp, nowMs);
    expect(nodes.sent).toEqual([]);
    nodes.receiver.tick(isUp, 1_000);
    expect(nodes.sent).toEqual(["7: has 5"]);
  });
});

test("an operation that no replica could apply is rejected before it reaches the log", () => {
  const fixture = new ReceiverFixture();
  fixture.capacity = 1;
  fixture.forward(2, 1, { bytes: encodedOperation(224, 0, argsOf(["", "script"])) });
  expect(fixture.sent).toEqual([expect.not.stringContaining("done")]);
});
