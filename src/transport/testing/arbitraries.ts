// Drawn messages for property tests.
import * as fc from "fast-check";
import type { PeerMessage, RaftEntry, RaftMessage, SnapshotMark } from "../peer-message.ts";

/** Any number that may travel, with the edges of varints. */
export const uint53: fc.Arbitrary<number> = fc.oneof(
  fc.constantFrom(
    0,
    1,
    127,
    128,
    16_383,
    16_384,
    2 ** 28 - 1,
    2 ** 28,
    2 ** 31,
    2 ** 32 - 1,
    2 ** 32,
  ),
  fc.constant(Number.MAX_SAFE_INTEGER),
  fc.nat(),
  fc.maxSafeNat(),
);

const bytes = fc.uint8Array({ maxLength: 400 });
const ids = fc.array(uint53, { maxLength: 4 });

const mark: fc.Arbitrary<SnapshotMark> = fc.record({
  index: uint53,
  term: uint53,
  conf: fc.record({
    voters: ids,
    votersOutgoing: ids,
    learners: ids,
    learnersNext: ids,
    autoLeave: fc.boolean(),
  }),
});

/** A message of the core; its entries follow its index as they must. */
export function raftMessage(from: number, to: number): fc.Arbitrary<RaftMessage> {
  const entry = fc.record({
    term: uint53,
    type: fc.constantFrom<RaftEntry["type"]>(0, 1, 2),
    data: bytes,
  });
  return fc
    .record({
      from: fc.constant(from),
      to: fc.constant(to),
      type: fc.integer({ min: 1, max: 12 }) as fc.Arbitrary<RaftMessage["type"]>,
      term: uint53,
      logTerm: uint53,
      index: uint53.map((index) => Math.min(index, Number.MAX_SAFE_INTEGER - 10)),
      commit: uint53,
      entries: fc.array(entry, { maxLength: 5 }),
      reject: fc.boolean(),
      rejectHint: uint53,
      rejectHintTerm: uint53,
      context: uint53,
      round: uint53,
      snapshot: fc.option(mark),
    })
    .map((drawn) => {
      const entries = drawn.entries.map(({ term, type, data }, at) => {
        return { term, type, data, index: drawn.index + 1 + at };
      });
      return Object.assign(drawn, { entries });
    });
}

const text = fc.string({ maxLength: 40, unit: "binary" });
const address = fc.record({
  host: text,
  peerPort: fc.nat(65_535),
  clientPort: fc.nat(65_535),
  clusterPort: fc.nat(65_535),
  httpPort: fc.nat(65_535),
});
const usage = fc.record({
  commandsPerSecond: uint53,
  inputBytesPerSecond: uint53,
  outputBytesPerSecond: uint53,
  clients: uint53,
  waitingClients: uint53,
  hits: uint53,
  misses: uint53,
  residentBytes: uint53,
  dataBytes: uint53,
  logBytes: uint53,
  busyPermille: fc.nat(1000),
  maxBytes: uint53,
});
const optionalAddress = fc.option(address, { nil: undefined });
const member = fc.record({
  nodeId: uint53,
  incarnation: uint53,
  address: optionalAddress,
  zone: text,
  machine: text,
  isReplica: fc.boolean(),
});

/** One generator per kind: a new kind without one does not compile. */
export const messagesByKind: {
  readonly [K in PeerMessage["kind"]]: fc.Arbitrary<Extract<PeerMessage, { kind: K }>>;
} = {
  snapshotChunk: fc.record({
    kind: fc.constant("snapshotChunk"),
    shard: uint53,
    stream: uint53,
    sequence: uint53,
    term: uint53,
    last: fc.boolean(),
    mark: fc.option(mark),
    totalBytes: uint53,
    indexMin: uint53,
    data: bytes,
  }),
  snapshotStatus: fc.record({
    kind: fc.constant("snapshotStatus"),
    shard: uint53,
    stream: uint53,
    chunksTaken: uint53,
    outcome: fc.nat(5),
    detail: text,
    isWorking: fc.boolean(),
    loadedBytes: uint53,
    index: uint53,
  }),
  forward: fc.record({
    kind: fc.constant("forward"),
    request: uint53,
    shard: uint53,
    session: uint53,
    sequence: uint53,
    acknowledged: uint53,
    protocol: fc.nat(3),
    database: fc.nat(15),
    hops: fc.nat(9),
    epoch: fc.maxSafeNat(),
    term: fc.maxSafeNat(),
    orderMs: uint53,
    operation: bytes,
  }),
  forwardReply: fc.record({
    kind: fc.constant("forwardReply"),
    request: uint53,
    outcome: fc.nat(3),
    leader: uint53,
    orderMs: uint53,
    reply: bytes,
  }),
  forwardPart: fc.record({
    kind: fc.constant("forwardPart"),
    request: uint53,
    at: uint53,
    length: uint53,
    orderMs: uint53,
    data: bytes,
  }),
  forwardsHeld: fc.record({ kind: fc.constant("forwardsHeld"), shard: uint53, sessions: ids }),
  forwardsLeft: fc.record({ kind: fc.constant("forwardsLeft"), shard: uint53, requests: ids }),
  nodeHeartbeat: fc.record({
    kind: fc.constant("nodeHeartbeat"),
    nodeId: uint53,
    incarnation: uint53,
    wallMs: uint53,
    memoryPressurePermille: fc.nat(2000),
    maxMemoryBytes: uint53,
    isLogFull: fc.boolean(),
    isDiskFull: fc.boolean(),
    usage: fc.option(usage, { nil: undefined }),
    address: optionalAddress,
    release: text,
    lags: fc.array(fc.record({ nodeId: uint53, bytes: uint53, ms: uint53 })),
    isEnding: fc.boolean(),
    isBusy: fc.boolean(),
  }),
  joinRequest: fc.record({
    kind: fc.constant("joinRequest"),
    nodeId: uint53,
    incarnation: uint53,
    address: optionalAddress,
    zone: text,
    machine: text,
    isReplica: fc.boolean(),
    release: text,
    token: text,
  }),
  joinReply: fc.record({
    kind: fc.constant("joinReply"),
    outcome: fc.nat(3),
    clusterId: text,
    nodeId: uint53,
    redirect: optionalAddress,
    members: fc.array(member, { maxLength: 3 }),
    detail: text,
    hashSeed: fc.array(fc.nat(0xffff_ffff), { maxLength: 3 }),
    firstVoters: ids,
  }),
  bootstrapRequest: fc.record({
    kind: fc.constant("bootstrapRequest"),
    bootstrapId: text,
    candidate: uint53,
    expect: fc.nat(9),
    address: optionalAddress,
  }),
  bootstrapReply: fc.record({
    kind: fc.constant("bootstrapReply"),
    outcome: fc.nat(4),
    bootstrapId: text,
    candidate: uint53,
    clusterId: text,
    address: optionalAddress,
    detail: text,
  }),
  channelMessage: fc.record({
    kind: fc.constant("channelMessage"),
    scope: fc.nat(2),
    channel: bytes,
    data: bytes,
  }),
  channelInterest: fc.record({
    kind: fc.constant("channelInterest"),
    version: uint53,
    isFirst: fc.boolean(),
    listeners: fc.array(fc.record({ scope: fc.nat(2), name: bytes, count: uint53 })),
    isPart: fc.boolean(),
  }),
  channelInterestTaken: fc.record({
    kind: fc.constant("channelInterestTaken"),
    version: uint53,
  }),
  shardNews: fc.record({
    kind: fc.constant("shardNews"),
    shard: uint53,
    term: uint53,
    index: uint53,
    epoch: uint53,
    slots: fc.array(uint53),
    voters: fc.array(uint53),
    learners: fc.array(uint53),
    takers: fc.array(uint53),
    isEmpty: fc.boolean(),
    keys: uint53,
    bytes: uint53,
    databases: fc.array(uint53),
  }),
  shardWatch: fc.record({
    kind: fc.constant("shardWatch"),
    shard: uint53,
    slots: fc.array(uint53),
    isTracked: fc.boolean(),
    stream: uint53,
    hearsEvents: fc.boolean(),
    index: uint53,
    count: uint53,
  }),
  nodeLoad: fc.record({
    kind: fc.constant("nodeLoad"),
    busyPermille: fc.nat(1000),
    commands: uint53,
    parted: uint53,
    slots: fc.array(uint53),
    isMapped: fc.boolean(),
  }),
  feedRequest: fc.record({
    kind: fc.constant("feedRequest"),
    request: uint53,
    question: fc.nat(2),
    shard: uint53,
    afterMs: uint53,
    afterCount: uint53,
    waitMs: fc.nat(),
    untilMs: uint53,
    untilCount: uint53,
    database: fc.nat(15),
    allDatabases: fc.boolean(),
    cursor: uint53,
    prefix: bytes,
    bytesMax: fc.nat(),
  }),
  feedReply: fc.record({
    kind: fc.constant("feedReply"),
    request: uint53,
    isKnown: fc.boolean(),
    orderMs: uint53,
    untilMs: uint53,
    untilCount: uint53,
    cursor: uint53,
    stretches: fc.array(uint53),
    data: bytes,
  }),
  keyNews: fc.record({
    kind: fc.constant("keyNews"),
    shard: uint53,
    slots: fc.array(uint53),
    isAll: fc.boolean(),
    writes: fc.array(fc.record({ key: bytes, session: uint53 })),
    stream: uint53,
    number: uint53,
    events: fc.array(fc.record({ name: text, database: uint53, key: bytes })),
    index: uint53,
    count: uint53,
  }),
  statusRequest: fc.record({ kind: fc.constant("statusRequest"), withShards: fc.boolean() }),
  actRequest: fc.record({
    kind: fc.constant("actRequest"),
    act: fc.nat(1),
    nodeId: uint53,
    dryRun: fc.boolean(),
  }),
  actReply: fc.record({
    kind: fc.constant("actReply"),
    outcome: fc.nat(2),
    detail: text,
  }),
  statusReply: fc.record({
    kind: fc.constant("statusReply"),
    isStarting: fc.boolean(),
    readBytes: uint53,
    clusterId: text,
    nodeId: uint53,
    incarnation: uint53,
    release: text,
    address: optionalAddress,
    ready: fc.boolean(),
    members: fc.array(member, { maxLength: 3 }),
    shards: fc.array(
      fc.record({
        shard: uint53,
        leader: uint53,
        term: uint53,
        commit: uint53,
        applied: uint53,
        firstSlot: fc.nat(16_383),
        lastSlot: fc.nat(16_383),
        voters: ids,
        learners: ids,
      }),
      { maxLength: 3 },
    ),
  }),
};
