// Fuzzes the decoders of peer input. Corrupt input must be rejected with a return value, quickly
// and with bounded memory.
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { corrupt } from "../base/testing/corrupt.ts";
import { viewOf } from "../base/bytes.ts";
import { FRAME_HEADER_BYTES, PeerFrameReader, writeSplitFrameHeader } from "./frame.ts";
import { FrameType } from "./generated/messages.ts";
import type { PeerHandler } from "./peer-handler.ts";
import {
  decodeHello,
  encodeHello,
  HELLO_BYTES_MAX,
  HELLO_PREFIX_BYTES,
  helloLength,
  isClusterId,
  MAGIC,
  NONCE_BYTES,
} from "./handshake-format.ts";
import { MessageDispatcher } from "./message-dispatcher.ts";
import { frameTypeOf, writePeerMessage } from "./peer-codec.ts";
import type { PeerMessage } from "./peer-message.ts";
import { ProtoWriter } from "./proto.ts";
import { writeRaftMessage } from "./raft-codec.ts";
import { messagesByKind, raftMessage } from "./testing/arbitraries.ts";
import { propertyRuns } from "../../test/support/scale.ts";

function written(write: (writer: ProtoWriter) => void): Uint8Array {
  const writer = new ProtoWriter();
  write(writer);
  return writer.finish();
}

const raftBody = raftMessage(1, 2).map((message) =>
  written((writer) => writeRaftMessage(3, message, writer)),
);

/** Counts the messages that it receives, and measures the last one by encoding it again. */
class MeasuringHandler implements PeerHandler {
  received = 0;
  bytes = 0;

  onRaft(_from: number, shard: number, message: Parameters<PeerHandler["onRaft"]>[2]): void {
    this.#measure(written((writer) => writeRaftMessage(shard, message, writer)));
  }

  onMessage(_from: number, message: PeerMessage): void {
    this.#measure(written((writer) => writePeerMessage(message, writer)));
  }

  onCall(): void {}
  onPeerUp(): void {}
  onPeerDown(): void {}
  onPeerDialled(): void {}
  onWritable(): void {}

  #measure({ length }: Uint8Array): void {
    this.received++;
    this.bytes = length;
  }
}

/**
 * Returns a function that dispatches a body surrounded by other bytes, and returns the encoded
 * length of the resulting message (0 if it was rejected).
 */
function lengthRead(dispatcher: MessageDispatcher, handler: MeasuringHandler, type: number) {
  return (body: Uint8Array): number => {
    const around = Buffer.concat([Buffer.alloc(16, 0xff), body, Buffer.alloc(64, 0x7f)]);
    const end = 16 + body.length;
    handler.bytes = 0;
    const refusal = dispatcher.dispatch(1, 2, type, around, viewOf(around), 16, end);
    expect(
      refusal === null || refusal.fault === "malformed" || refusal.fault === "unexpected",
    ).toBe(true);
    return handler.bytes;
  };
}

describe("corrupt input from a peer", () => {
  const kinds = Object.keys(messagesByKind) as PeerMessage["kind"][];

  test("a message is rejected, or its decoded size is bounded by the input size", async () => {
    const handler = new MeasuringHandler();
    const dispatcher = new MessageDispatcher(handler);
    let read = 0;
    for (const [seed, kind] of kinds.entries()) {
      const message: fc.Arbitrary<PeerMessage> = messagesByKind[kind];
      const body = message.map((each) => written((writer) => writePeerMessage(each, writer)));
      const lengthOf = lengthRead(dispatcher, handler, frameTypeOf(kind));
      await fc.assert(
        fc.property(corrupt(body), (bytes) => {
          read++;
          expect(lengthOf(bytes)).toBeLessThanOrEqual(20 * bytes.length + 2_000);
        }),
        propertyRuns(150, seed),
      );
    }
    // Some mutations leave the message valid.
    expect(handler.received).toBeGreaterThan(read / 50);
    expect(handler.received).toBeLessThan(read);
  });

  test("a Raft message is rejected, or its decoded size is bounded by the input size", async () => {
    const handler = new MeasuringHandler();
    const lengthOf = lengthRead(new MessageDispatcher(handler), handler, FrameType.raftMessage);
    await fc.assert(
      fc.property(corrupt(raftBody), (bytes) => {
        expect(lengthOf(bytes)).toBeLessThanOrEqual(3 * bytes.length + 100);
      }),
      propertyRuns(3_000, 21),
    );
    expect(handler.received).toBeGreaterThan(100);
  });

  test("a frame is delivered intact or not at all, however the stream is split", async () => {
    const frame = raftBody.map((body) => {
      const head = new Uint8Array(FRAME_HEADER_BYTES);
      writeSplitFrameHeader(head, 5, body);
      return Buffer.concat([head, body]);
    });
    const hexOf = (bytes: Uint8Array): string => Buffer.from(bytes).toString("hex");
    const read = (stream: Uint8Array, cut: number): { bodies: string[]; fault: string | null } => {
      const bodies: string[] = [];
      const reader = new PeerFrameReader(10_000, {
        onFrame: (_type, bytes, _view, from, to) =>
          bodies.push(hexOf(bytes.subarray(from, to))) > 0,
      });
      let fault: string | null = null;
      for (let at = 0; at < stream.length && fault === null; at += cut) {
        const piece = stream.slice(at, at + cut);
        fault = reader.push(piece, viewOf(piece), 0, piece.length);
        expect(reader.bufferedBytes).toBeLessThanOrEqual(FRAME_HEADER_BYTES + 10_000);
      }
      return { bodies, fault };
    };
    const frames = fc.array(frame, { minLength: 3, maxLength: 3 });
    let wholes = 0;
    await fc.assert(
      fc.property(
        frames.chain((given) =>
          fc.tuple(fc.constant(given), corrupt(fc.constant(Buffer.concat(given)))),
        ),
        fc.integer({ min: 2, max: 200 }),
        ([given, stream], cut) => {
          const all = read(stream, stream.length || 1);
          wholes += all.bodies.length;
          const right = given.map((each) => hexOf(each.subarray(FRAME_HEADER_BYTES)));
          for (const body of all.bodies) expect(right).toContain(body);
          expect(read(stream, cut)).toEqual(all);
          expect(read(stream, 1)).toEqual(all);
        },
      ),
      propertyRuns(300, 22),
    );
    expect(wholes).toBeGreaterThan(100);
  });

  test("a hello is rejected, or all of its fields are valid", async () => {
    const hello = fc.constantFrom("", "c1", "c".repeat(64)).map((clusterId) =>
      encodeHello({
        version: 7,
        versionMin: 1,
        role: "dialer",
        kind: "control",
        clusterId,
        nodeId: 5,
        incarnation: 2 ** 40,
        nonce: new Uint8Array(NONCE_BYTES).fill(9),
      }),
    );
    let taken = 0;
    await fc.assert(
      fc.property(corrupt(hello), (bytes) => {
        const length = bytes.length < HELLO_PREFIX_BYTES ? "malformed" : helloLength(bytes);
        if (typeof length === "string" || length > bytes.length) return;
        expect(length).toBeLessThanOrEqual(HELLO_BYTES_MAX);
        const said = decodeHello(bytes.subarray(0, length));
        if (said === null) return;
        taken++;
        expect(Number.isSafeInteger(said.nodeId) && Number.isSafeInteger(said.incarnation)).toBe(
          true,
        );
        expect(isClusterId(said.clusterId)).toBe(true);
        // The handshake checks the magic bytes before it decodes a hello.
        const again = encodeHello(said).subarray(MAGIC.length);
        expect(Buffer.compare(again, bytes.subarray(MAGIC.length, length))).toBe(0);
      }),
      propertyRuns(3_000, 23),
    );
    expect(taken).toBeGreaterThan(100);
  });
});
