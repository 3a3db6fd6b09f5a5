// Tests that the largest Pub/Sub message, configuration, slot migration, snapshot section and file
// each fit into their container. The sizes come from the real encoders.
import { PbfWriter } from "pbf";
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { encodeMemberList } from "../../cluster/membership/member-list.ts";
import { operationBytes } from "../../commands/internal/operation.ts";
import { importArguments } from "../../commands/internal/migration-steps.ts";
import { ENTRY_HEAD_BYTES } from "../../storage/disk/value-log.ts";
import { encodeConf } from "../../raft/conf-codec.ts";
import type { ConfState } from "../../raft/types.ts";
import { encodeMeta, SECTION_HEADER_BYTES } from "../../replica/snapshots/snapshot-file.ts";
import { SNAPSHOT_CHUNK_BYTES } from "../../replica/snapshots/snapshot-stream.ts";
import { defaultLimits, embeddedLimits } from "../../resp/parser.ts";
import { peerMessageBytesMax } from "../../transport/peer-codec.ts";
import { frameBytesMax, walDefaults } from "../../wal/wal-types.ts";
import { MIB } from "./limit.ts";
import { changeLimits, limitDefinitions, limits } from "./limits.ts";

const NUMBER_MAX = Number.MAX_SAFE_INTEGER;
/** A host name of the maximum length in DNS. */
const NAME = "n".repeat(253);
/** It is never written to, so it uses no physical memory. */
const LARGE_BUFFER = Buffer.allocUnsafeSlow(limits.messageBytesMax);

afterEach(() => changeLimits({}));

/** Returns a configuration with the maximum number of members, all with large IDs. */
function largestConf(): ConfState {
  const ids = Array.from({ length: limits.membersMax }, (_, at) => 1_000_000_000 + at);
  return { voters: ids, votersOutgoing: ids, learners: [], learnersNext: [], autoLeave: true };
}

describe.each([576 * MIB, 80 * MIB, 8 * MIB, 1 * MIB])("with messages of %i bytes", (most) => {
  beforeEach(() => changeLimits({ messageBytesMax: most }));

  test("a Pub/Sub message fits with the longest channel name", () => {
    const channel = LARGE_BUFFER.subarray(0, limits.channelNameBytesMax);
    const bytesOf = (length: number): number => {
      const data = LARGE_BUFFER.subarray(0, length);
      return peerMessageBytesMax(
        { kind: "channelMessage", scope: 2, channel, data },
        new PbfWriter(),
      );
    };
    expect(bytesOf(limits.channelMessageBytesMax)).toBeLessThan(limits.messageBytesMax);
    // The messages that scripts publish are not checked individually.
    expect(limits.scriptEffectsBytesMax).toBeLessThanOrEqual(limits.channelMessageBytesMax);
  });

  test("the largest slot migration fits into an operation", () => {
    const arrivals = Array.from({ length: limits.slotGroupSlotsMax }, (_, slot) => ({
      slot,
      ownerVersion: 1,
    }));
    const none = new Uint8Array(0);
    const empty = { version: 1, timeMs: 1, arrivals, keys: none, tokens: none, replies: none };
    const bytes = operationBytes(importArguments(empty)) + limits.migrationEntryBytesMax;
    expect(bytes).toBeLessThanOrEqual(limits.operationBytesMax);
    // Slots that are selected for migration must not be aborted because of their size.
    expect(limits.slotGroupBytesMax).toBeLessThanOrEqual(limits.slotBytesMax);
    expect(limits.slotBytesMax).toBeLessThan(limits.migrationEntryBytesMax);
  });

  test("no interface accepts an argument longer than the maximum string", () => {
    expect(embeddedLimits().argumentBytesMax).toBeLessThanOrEqual(limits.stringBytesMax);
    expect(limits.valueBytesMax).toBeLessThanOrEqual(limits.stringBytesMax);
    expect(defaultLimits.argumentBytesMax).toBeLessThanOrEqual(limits.stringBytesMax);
    expect(limits.httpBodyBytesMax).toBeLessThanOrEqual(limits.stringBytesMax);
    expect(limits.scriptMemoryBytesMax).toBeLessThanOrEqual(limits.stringBytesMax);
  });
});

test("the most members with the longest names fit into a configuration entry", () => {
  const conf = largestConf();
  const ports = { peerPort: 65_535, clientPort: 65_535, clusterPort: 65_535, httpPort: 65_535 };
  const labels = { host: NAME, zone: NAME, hostLabel: NAME, isReplica: true };
  const members = conf.voters.map((id) => ({ id, token: "t".repeat(32), ...ports, ...labels }));
  const book = encodeMemberList({ version: NUMBER_MAX, lastId: NUMBER_MAX, members });
  expect(book.length).toBeLessThan(limits.confContextBytesMax);
  const entry = encodeConf(conf, new Uint8Array(limits.confContextBytesMax));
  expect(entry.length).toBeLessThan(limits.operationBytesMax);
});

const leastSectionBytes = limitDefinitions.snapshotSectionBytesMax.simulatedRange![0];

test.each([limits.snapshotSectionBytesMax, leastSectionBytes])(
  "snapshot sections fit into %i bytes",
  (most) => {
    changeLimits({ snapshotSectionBytesMax: most });
    const numbers = { shard: NUMBER_MAX, index: NUMBER_MAX, term: NUMBER_MAX };
    const times = { timeMs: NUMBER_MAX, ceilingMs: NUMBER_MAX };
    // The member list is JSON inside JSON, so escaping can double its size.
    const members = '"'.repeat(limits.confContextBytesMax);
    const meta = encodeMeta({ ...numbers, ...times, conf: largestConf(), members });
    expect(meta.length - SECTION_HEADER_BYTES).toBeLessThan(most);
    expect(SNAPSHOT_CHUNK_BYTES).toBeLessThan(most);
    // Older releases read only one section of the session table.
    expect(limits.sessionTableBytesMax).toBeLessThan(most);
  },
);

test("a record with the longest key and string can be loaded from a snapshot", () => {
  expect(2 * limits.stringBytesMax).toBeLessThan(limits.loadedRecordBytesMax);
  // A record stores its lengths as signed 32-bit integers.
  expect(limits.loadedRecordBytesMax).toBeLessThan(2 ** 31);
});

test("value log files and WAL frames can hold their largest contents", () => {
  const { valueFileBytesMax, valueEntryBytesMax } = limits;
  // A file that is not full accepts one more value, and its offsets have 32 bits.
  expect(valueFileBytesMax - 1 + valueEntryBytesMax).toBeLessThan(2 ** 32);
  // Any value that a single command writes can be offloaded to disk.
  expect(ENTRY_HEAD_BYTES + limits.operationBytesMax).toBeLessThan(valueEntryBytesMax);
  expect(limits.wholeValueEntryBytesMax).toBeLessThan(valueEntryBytesMax);
  // A full batch is not split across WAL frames.
  expect(2 * limits.batchBytesMax).toBeLessThan(frameBytesMax(walDefaults.segmentBytes));
});
