// Tests that frames round-trip however the stream is split, and that corruption is always detected.
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { viewOf } from "../base/bytes.ts";
import {
  FRAME_HEADER_BYTES,
  type FrameFault,
  PeerFrameReader,
  PeerFrameWriter,
  writeSplitFrameHeader,
} from "./frame.ts";
import { propertyRuns } from "../../test/support/scale.ts";

const BODY_BYTES_MAX = 2_000;

interface Frame {
  readonly type: number;
  readonly body: Uint8Array;
}

const frames: fc.Arbitrary<Frame[]> = fc.array(
  fc.record({ type: fc.nat(255), body: fc.uint8Array({ maxLength: BODY_BYTES_MAX }) }),
  { maxLength: 8 },
);

function encode(given: readonly Frame[]): Uint8Array {
  const writer = new PeerFrameWriter();
  for (const { type, body } of given) {
    const encoder = writer.begin(body.length + 10);
    encoder.buf.set(body, encoder.pos);
    encoder.pos += body.length;
    writer.end(type);
  }
  const written: Uint8Array[] = [];
  writer.flush((bytes) => written.push(bytes));
  expect(written.length).toBeLessThanOrEqual(1);
  return Buffer.concat(written);
}

/**
 * Decodes a stream that is split into chunks of the given lengths. Each chunk is overwritten after
 * it has been read.
 */
function decode(
  stream: Uint8Array,
  cuts: readonly number[],
): { read: Frame[]; fault: FrameFault | null; reader: PeerFrameReader } {
  const read: Frame[] = [];
  const reader = new PeerFrameReader(BODY_BYTES_MAX, {
    onFrame(type, bytes, _view, from, to) {
      read.push({ type, body: new Uint8Array(bytes.subarray(from, to)) });
      return true;
    },
  });
  let at = 0;
  let fault: FrameFault | null = null;
  for (const cut of [...cuts, stream.length]) {
    const chunk = stream.slice(at, at + cut);
    at += chunk.length;
    fault ??= reader.push(chunk, viewOf(chunk), 0, chunk.length);
    chunk.fill(0xdd);
    reader.release();
  }
  return { read, fault, reader };
}

describe("frames", () => {
  test("match the golden bytes", () => {
    const bytes = encode([
      { type: 1, body: Buffer.from("hello") },
      { type: 240, body: new Uint8Array(0) },
    ]);
    expect(Buffer.from(bytes).toString("hex")).toBe(
      "050000000100000049b012f568656c6c6f00000000f0000000cec944e3",
    );
  });

  test("round-trip however the stream is split", async () => {
    const cuts = fc.array(fc.integer({ min: 0, max: 700 }), { maxLength: 30 });
    await fc.assert(
      fc.property(frames, cuts, (given, lengths) => {
        const { read, fault, reader } = decode(encode(given), lengths);
        expect(fault).toBeNull();
        expect(read).toEqual(given);
        expect(reader.bufferedBytes).toBe(0);
      }),
      propertyRuns(300),
    );
  });

  test("round-trip when read one byte at a time", () => {
    const given = [
      { type: 9, body: new Uint8Array(300).fill(7) },
      { type: 1, body: new Uint8Array(0) },
    ];
    const stream = encode(given);
    expect(decode(stream, Array<number>(stream.length).fill(1)).read).toEqual(given);
  });

  test("are rejected if any bit is flipped", () => {
    const given = { type: 3, body: new Uint8Array(40).fill(5) };
    const stream = encode([given]);
    for (let bit = 0; bit < stream.length * 8; bit++) {
      const corrupt = Uint8Array.from(stream);
      corrupt[bit >> 3]! ^= 1 << (bit & 7);
      const { read, fault, reader } = decode(corrupt, []);
      expect(read, `bit ${bit}`).toEqual([]);
      // If the length grew, the reader waits for more bytes. Any other flip is detected at once.
      const isWaiting = fault === null && reader.bufferedBytes === stream.length;
      expect(isWaiting || fault !== null, `bit ${bit}`).toBe(true);
    }
  });

  test("are rejected before their body is buffered if they are too long", () => {
    const header = new Uint8Array(FRAME_HEADER_BYTES);
    viewOf(header).setUint32(0, BODY_BYTES_MAX + 1, true);
    for (const cuts of [[], [5], [4, 4]]) {
      const { fault, reader } = decode(header, cuts);
      expect(fault).toBe("oversized");
      expect(reader.bufferedBytes).toBeLessThanOrEqual(FRAME_HEADER_BYTES);
    }
  });

  test("are rejected if the type does not fit into one byte", () => {
    const head = new Uint8Array(FRAME_HEADER_BYTES);
    writeSplitFrameHeader(head, 0x101, new Uint8Array(0));
    expect(decode(head, []).fault).toBe("malformed");
  });

  test("are not delivered after the sink returns false", () => {
    const stream = encode([
      { type: 1, body: new Uint8Array(1) },
      { type: 2, body: new Uint8Array(1) },
    ]);
    const types: number[] = [];
    const reader = new PeerFrameReader(10, {
      onFrame(type) {
        types.push(type);
        return false;
      },
    });
    expect(reader.push(stream, viewOf(stream), 0, stream.length)).toBeNull();
    expect(reader.push(stream, viewOf(stream), 0, stream.length)).toBeNull();
    expect(types).toEqual([1]);
  });

  test("of random bytes never crash the reader or make it buffer more than one frame", async () => {
    let inputs = 0;
    await fc.assert(
      fc.property(
        fc.uint8Array({ maxLength: 400 }),
        fc.array(fc.nat(60), { maxLength: 8 }),
        (noise, cuts) => {
          inputs++;
          const { reader } = decode(noise, cuts);
          expect(reader.bufferedBytes).toBeLessThanOrEqual(FRAME_HEADER_BYTES + BODY_BYTES_MAX);
        },
      ),
      propertyRuns(10_000),
    );
    expect(inputs).toBe(propertyRuns(10_000).numRuns);
  });

  test("are flushed in one write per slab, and flushed bytes are never overwritten", () => {
    const writer = new PeerFrameWriter();
    const written: Uint8Array[] = [];
    const copies: Uint8Array[] = [];
    for (let turn = 0; turn < 40; turn++) {
      const before = written.length;
      for (let message = 0; message < 3; message++) {
        const encoder = writer.begin(4_000);
        encoder.buf.fill(turn, encoder.pos, encoder.pos + 3_000);
        encoder.pos += 3_000;
        writer.end(1);
      }
      expect(writer.pendingBytes).toBe(3 * (3_000 + FRAME_HEADER_BYTES));
      writer.flush((bytes) => {
        written.push(bytes);
        copies.push(new Uint8Array(bytes));
      });
      expect(writer.pendingBytes).toBe(0);
      expect(written.length - before).toBeLessThanOrEqual(2);
    }
    writer.release();
    expect(Buffer.concat(written).equals(Buffer.concat(copies))).toBe(true);
  });
});
