// Tests that every kind of message round-trips, and that the handwritten codecs match the schema.
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { viewOf } from "../base/bytes.ts";
import { InvariantError } from "../base/invariant.ts";
import * as wire from "./generated/messages.ts";
import {
  frameTypeOf,
  peerMessageBytesMax,
  readPeerMessage,
  writePeerMessage,
} from "./peer-codec.ts";
import type { PeerMessage } from "./peer-message.ts";
import { ProtoReader, ProtoWriter } from "./proto.ts";
import { messagesByKind } from "./testing/arbitraries.ts";
import { propertyRuns } from "../../test/support/scale.ts";

const kinds = Object.keys(messagesByKind) as PeerMessage["kind"][];

function encode(message: PeerMessage): Uint8Array {
  const writer = new ProtoWriter();
  writePeerMessage(message, writer);
  return writer.finish();
}

function decode(type: number, bytes: Uint8Array): PeerMessage | null {
  const shared = new Uint8Array(bytes.length + 20).fill(0xff);
  shared.set(bytes, 10);
  const reader = new ProtoReader();
  reader.setRange(shared, viewOf(shared), 10, 10 + bytes.length);
  return readPeerMessage(type, reader, 10 + bytes.length);
}

describe("peer message codec", () => {
  test.each(kinds)("round-trips %s", async (kind) => {
    const drawn: fc.Arbitrary<PeerMessage> = messagesByKind[kind];
    await fc.assert(
      fc.property(drawn, (message) => {
        const bytes = encode(message);
        expect(decode(frameTypeOf(kind), bytes)).toEqual(message);
        expect(bytes.length).toBeLessThanOrEqual(peerMessageBytesMax(message, new ProtoWriter()));
      }),
      propertyRuns(50),
    );
  });

  test("numbers of every length have the bytes of the generated code, and are read back", () => {
    for (let bits = 0; bits <= 53; bits++) {
      for (const request of [
        2 ** bits - 1,
        Math.ceil(2 ** bits / 2),
        Math.floor(2 ** bits / 1.3),
      ]) {
        // Numbers near the end of a message are read differently.
        for (const reply of [new Uint8Array(0), new Uint8Array(9).fill(0xff)]) {
          const message = {
            kind: "forwardReply",
            request,
            outcome: 0,
            leader: 0,
            hlcMs: request,
            reply,
          } as const;
          const generated = new ProtoWriter();
          wire.writeForwardReply(message, generated);
          expect(encode(message)).toEqual(generated.finish());
          expect(decode(wire.FrameType.forwardReply, encode(message))).toEqual(message);
        }
      }
    }
  });

  test.each([
    ["2^53", "8080808080808010"],
    ["2^64", "80808080808080808002"],
    ["a truncated number", "8080808080"],
  ])("rejects %s", (_name, hex) => {
    const bytes = Buffer.from(`08${hex}`, "hex");
    expect(() => decode(wire.FrameType.forwardReply, bytes)).toThrow(/2\^53|varint/);
  });

  test("handwritten encoders produce the same bytes as the generated code", async () => {
    await fc.assert(
      fc.property(
        messagesByKind.forward,
        messagesByKind.forwardReply,
        messagesByKind.snapshotChunk,
        (forward, forwardReply, chunk) => {
          const generated = {
            forward: new ProtoWriter(),
            reply: new ProtoWriter(),
            chunk: new ProtoWriter(),
          };
          wire.writeForward(forward, generated.forward);
          wire.writeForwardReply(forwardReply, generated.reply);
          wire.writeSnapshotChunk(
            { ...chunk, metadata: chunk.metadata ?? undefined },
            generated.chunk,
          );
          expect(encode(forward)).toEqual(generated.forward.finish());
          expect(encode(forwardReply)).toEqual(generated.reply.finish());
          expect(encode(chunk)).toEqual(generated.chunk.finish());
        },
      ),
    );
  });

  test("encodes quiescent shards as golden bytes", () => {
    const fields = { request: 7, isReply: true, shards: [2, 300], terms: [1, 5] };
    const bytes = encode({ kind: "quiescentShards", ...fields });
    expect(Buffer.from(bytes).toString("hex")).toBe("080710011a0302ac0222020105");
  });

  test("returns null for a frame type that is not a message", () => {
    for (const type of [0, 1, 34, 99, 240, 243, 255])
      expect(decode(type, encodeEmpty())).toBeNull();
  });

  test("never decodes the number 2^53, in any field of any kind", () => {
    for (const kind of kinds) {
      for (const field of [1, 2, 3, 4, 5, 6, 7, 8]) {
        const writer = new ProtoWriter();
        writer.writeVarintField(field, 2 ** 53);
        const bytes = writer.finish();
        // If the field is not numeric, the bytes are either rejected or do not yield a number.
        const decoded = decodeOrNull(frameTypeOf(kind), bytes);
        expect(JSON.stringify(decoded)).not.toContain("9007199254740992");
      }
    }
  });
});

function decodeOrNull(type: number, bytes: Uint8Array): PeerMessage | null {
  try {
    return decode(type, bytes);
  } catch (error) {
    if (error instanceof InvariantError) throw error;
    return null;
  }
}

function encodeEmpty(): Uint8Array {
  return new Uint8Array(0);
}
