// Tests the frame writer's buffers (slabs): a message must fit into the bytes reserved for it,
// however little space is left in the current slab.
import { describe, expect, test } from "vitest";
import { PeerFrameWriter } from "./frame.ts";
import { frameTypeOf, peerMessageBytesMax, writePeerMessage } from "./peer-codec.ts";
import type { PeerMessage } from "./peer-message.ts";
import { ProtoWriter } from "./proto.ts";

const SLAB_BYTES = 64 * 1024;
const FRAME_HEADER_BYTES = 12;
/** Larger than the encoding of any message in this test. */
const FREE_BYTES_MAX = 200;

const ADDRESS = { host: "n1", peerPort: 17_000, clientPort: 7_000, clusterPort: 0, httpPort: 0 };
const MESSAGES: readonly PeerMessage[] = [
  {
    kind: "nodeHeartbeat",
    nodeId: 1,
    incarnation: 2 ** 32 - 1,
    wallMs: 2 ** 41,
    memoryPressurePermille: 0,
    maxMemoryBytes: 0,
    isLogFull: false,
    isDiskFull: false,
    usage: undefined,
    capacity: undefined,
    address: undefined,
    release: "",
    lags: [],
    isShuttingDown: false,
    isBusy: false,
    statelessShards: [],
    fullShards: [],
    clockSteps: 0,
    heardClockSteps: 0,
    validUpdates: [],
    isUpdateMissing: false,
    elections: [],
    sentinelPort: 0,
    defersSyncs: false,
    isIndexing: false,
    logSpaceBytes: 0,
    smallWriteBytes: 0,
    isDeclining: false,
    abandonedIndexes: 0,
    isOnDisk: false,
  },
  {
    kind: "snapshotStatus",
    shard: 1,
    stream: 1,
    chunksAccepted: 1,
    outcome: 0,
    detail: "",
    isWorking: true,
    loadedBytes: 1,
    index: 1,
    bytesMax: 1,
  },
  {
    kind: "bootstrapReply",
    outcome: 0,
    bootstrapId: "b",
    candidate: 2 ** 52,
    clusterId: "",
    address: ADDRESS,
    detail: "",
  },
  { kind: "statusRequest", withShards: true },
];

/** Fills the first slab until exactly `freeBytes` bytes are left. */
function fill(frames: PeerFrameWriter, freeBytes: number): void {
  const bodyBytes = SLAB_BYTES - freeBytes - FRAME_HEADER_BYTES;
  const encoder = frames.begin(bodyBytes);
  encoder.pos += bodyBytes;
  frames.end(1);
}

describe("PeerFrameWriter", () => {
  test("allocates only a small buffer for frames without a body", () => {
    const frames = new PeerFrameWriter();
    const written: Uint8Array[] = [];
    for (let count = 0; count < 20; count++) {
      frames.begin(0);
      frames.end(1);
      frames.flush((bytes) => written.push(bytes));
    }
    expect(written.map(({ length }) => length)).toEqual(Array(20).fill(FRAME_HEADER_BYTES));
    expect(Math.max(...written.map(({ buffer }) => buffer.byteLength))).toBeLessThan(1024);
  });

  test.each(MESSAGES)("writes $kind regardless of the space left in the slab", (message) => {
    const scratch = new ProtoWriter();
    for (let freeBytes = 0; freeBytes < FREE_BYTES_MAX; freeBytes++) {
      const frames = new PeerFrameWriter();
      fill(frames, freeBytes);
      writePeerMessage(message, frames.begin(peerMessageBytesMax(message, scratch)));
      frames.end(frameTypeOf(message.kind));
      let bytes = 0;
      frames.flush((written) => (bytes += written.length));
      expect(bytes).toBe(SLAB_BYTES - freeBytes + FRAME_HEADER_BYTES + bodyOf(message).length);
    }
  });
});

function bodyOf(message: PeerMessage): Uint8Array {
  const writer = new ProtoWriter();
  writePeerMessage(message, writer);
  return writer.finish();
}
