// Generated from proto/kvorum.proto by proto/generate.ts: do not edit.
import type { PbfReader, PbfWriter } from "pbf";

/** The mutable form of a message, used while it is decoded. */
type Filling<T> = {
  -readonly [K in keyof T]: T[K] extends readonly (infer Item)[] ? Item[] : T[K];
};

/** `FrameType` in proto/kvorum.proto. */
export const FrameType = {
  unused: 0,
  raftMessage: 1,
  snapshotChunk: 2,
  snapshotStatus: 3,
  forward: 4,
  forwardReply: 5,
  nodeHeartbeat: 6,
  joinRequest: 7,
  joinReply: 8,
  bootstrapRequest: 9,
  bootstrapReply: 10,
  statusRequest: 11,
  statusReply: 12,
  adminRequest: 13,
  adminReply: 14,
  channelMessage: 15,
  channelInterest: 16,
  channelInterestAck: 17,
  shardUpdate: 18,
  shardWatch: 19,
  keyUpdate: 20,
  nodeLoad: 21,
  forwardPart: 22,
  forwardsPending: 23,
  forwardsCanceled: 24,
  feedRequest: 25,
  feedReply: 26,
  repairRequest: 27,
  repairReply: 28,
  accessSync: 29,
  leaderQuery: 30,
  leaderQueryReply: 31,
  quiescentShards: 32,
  timestampQuery: 33,
  ping: 240,
  pong: 241,
  fragmentFirst: 242,
  fragmentNext: 243,
} as const;

/** `SnapshotOutcome` in proto/kvorum.proto. */
export const SnapshotOutcome = {
  receiving: 0,
  installed: 1,
  refused: 2,
  wanted: 3,
  waiting: 4,
  elsewhere: 5,
} as const;

/** `ForwardOutcome` in proto/kvorum.proto. */
export const ForwardOutcome = {
  done: 0,
  notLeader: 1,
  uncertain: 2,
  forwardRefused: 3,
  moved: 4,
} as const;

/** `Sickness` in proto/kvorum.proto. */
export const Sickness = {
  notSick: 0,
  diskStalled: 1,
  diskSlow: 2,
  cpuStarved: 3,
  linkSlow: 4,
} as const;

/** `JoinOutcome` in proto/kvorum.proto. */
export const JoinOutcome = {
  joined: 0,
  redirect: 1,
  tryLater: 2,
  joinRefused: 3,
} as const;

/** `BootstrapOutcome` in proto/kvorum.proto. */
export const BootstrapOutcome = {
  promised: 0,
  promisedElsewhere: 1,
  hasCluster: 2,
  bootstrapRefused: 3,
  introduced: 4,
} as const;

/** `AdminAction` in proto/kvorum.proto. */
export const AdminAction = {
  removeNode: 0,
  transferLeadership: 1,
  killScript: 2,
  killFunction: 3,
} as const;

/** `AdminOutcome` in proto/kvorum.proto. */
export const AdminOutcome = {
  adminDone: 0,
  adminRefused: 1,
  adminNotLeader: 2,
  adminUncertain: 3,
  adminNotBusy: 4,
} as const;

/** `FeedRequestType` in proto/kvorum.proto. */
export const FeedRequestType = {
  changes: 0,
  keys: 1,
  ranges: 2,
} as const;

/** `RepairOutcome` in proto/kvorum.proto. */
export const RepairOutcome = {
  repairUnavailable: 0,
  repairSupplied: 1,
  repairChanged: 2,
  repairTooLarge: 3,
} as const;

/** `RaftMessage` in proto/kvorum.proto. */
export interface RaftMessage {
  readonly shard: number;
  readonly type: number;
  readonly term: number;
  readonly logTerm: number;
  readonly index: number;
  readonly commit: number;
  readonly round: number;
  readonly reject: boolean;
  readonly rejectHint: number;
  readonly rejectHintTerm: number;
  readonly context: number;
  readonly snapshot: SnapshotMetadata | undefined;
  readonly entries: readonly Entry[];
}

/** Decodes `RaftMessage`. Missing fields are zero, empty or undefined. */
export function readRaftMessage(pbf: PbfReader, end?: number): RaftMessage {
  const obj: Filling<RaftMessage> = {
    shard: 0,
    type: 0,
    term: 0,
    logTerm: 0,
    index: 0,
    commit: 0,
    round: 0,
    reject: false,
    rejectHint: 0,
    rejectHintTerm: 0,
    context: 0,
    snapshot: undefined,
    entries: [],
  };
  let field: number;
  while ((field = pbf.nextField(end))) {
    if (field === 1) obj.shard = pbf.readVarint();
    else if (field === 2) obj.type = pbf.readVarint();
    else if (field === 3) obj.term = pbf.readVarint();
    else if (field === 4) obj.logTerm = pbf.readVarint();
    else if (field === 5) obj.index = pbf.readVarint();
    else if (field === 6) obj.commit = pbf.readVarint();
    else if (field === 7) obj.round = pbf.readVarint();
    else if (field === 8) obj.reject = pbf.readBoolean();
    else if (field === 9) obj.rejectHint = pbf.readVarint();
    else if (field === 10) obj.rejectHintTerm = pbf.readVarint();
    else if (field === 11) obj.context = pbf.readVarint();
    else if (field === 12) obj.snapshot = readSnapshotMetadata(pbf, pbf.readVarint() + pbf.pos, obj.snapshot);
    else if (field === 15) obj.entries.push(readEntry(pbf, pbf.readVarint() + pbf.pos));
  }
  return obj;
}

/** Encodes `RaftMessage`, omitting zero and empty fields. */
export function writeRaftMessage(obj: RaftMessage, pbf: PbfWriter): void {
  if (obj.shard) pbf.writeVarintField(1, obj.shard);
  if (obj.type) pbf.writeVarintField(2, obj.type);
  if (obj.term) pbf.writeVarintField(3, obj.term);
  if (obj.logTerm) pbf.writeVarintField(4, obj.logTerm);
  if (obj.index) pbf.writeVarintField(5, obj.index);
  if (obj.commit) pbf.writeVarintField(6, obj.commit);
  if (obj.round) pbf.writeVarintField(7, obj.round);
  if (obj.reject) pbf.writeBooleanField(8, obj.reject);
  if (obj.rejectHint) pbf.writeVarintField(9, obj.rejectHint);
  if (obj.rejectHintTerm) pbf.writeVarintField(10, obj.rejectHintTerm);
  if (obj.context) pbf.writeVarintField(11, obj.context);
  if (obj.snapshot) pbf.writeMessage(12, writeSnapshotMetadata, obj.snapshot);
  if (obj.entries) for (const item of obj.entries) pbf.writeMessage(15, writeEntry, item);
}

/** `Entry` in proto/kvorum.proto. */
export interface Entry {
  readonly term: number;
  readonly type: number;
  readonly data: Uint8Array | undefined;
}

/** Decodes `Entry`. Missing fields are zero, empty or undefined. */
export function readEntry(pbf: PbfReader, end?: number): Entry {
  const obj: Filling<Entry> = {
    term: 0,
    type: 0,
    data: undefined,
  };
  let field: number;
  while ((field = pbf.nextField(end))) {
    if (field === 1) obj.term = pbf.readVarint();
    else if (field === 2) obj.type = pbf.readVarint();
    else if (field === 3) obj.data = pbf.readBytes();
  }
  return obj;
}

/** Encodes `Entry`, omitting zero and empty fields. */
export function writeEntry(obj: Entry, pbf: PbfWriter): void {
  if (obj.term) pbf.writeVarintField(1, obj.term);
  if (obj.type) pbf.writeVarintField(2, obj.type);
  if (obj.data != null) pbf.writeBytesField(3, obj.data);
}

/** `SnapshotMetadata` in proto/kvorum.proto. */
export interface SnapshotMetadata {
  readonly index: number;
  readonly term: number;
  readonly conf: ConfState | undefined;
}

/** Decodes `SnapshotMetadata`. Missing fields are zero, empty or undefined. */
export function readSnapshotMetadata(pbf: PbfReader, end?: number, begun?: SnapshotMetadata): SnapshotMetadata {
  const obj: Filling<SnapshotMetadata> = (begun as Filling<SnapshotMetadata> | undefined) ?? {
    index: 0,
    term: 0,
    conf: undefined,
  };
  let field: number;
  while ((field = pbf.nextField(end))) {
    if (field === 1) obj.index = pbf.readVarint();
    else if (field === 2) obj.term = pbf.readVarint();
    else if (field === 3) obj.conf = readConfState(pbf, pbf.readVarint() + pbf.pos, obj.conf);
  }
  return obj;
}

/** Encodes `SnapshotMetadata`, omitting zero and empty fields. */
export function writeSnapshotMetadata(obj: SnapshotMetadata, pbf: PbfWriter): void {
  if (obj.index) pbf.writeVarintField(1, obj.index);
  if (obj.term) pbf.writeVarintField(2, obj.term);
  if (obj.conf) pbf.writeMessage(3, writeConfState, obj.conf);
}

/** `ConfState` in proto/kvorum.proto. */
export interface ConfState {
  readonly voters: readonly number[];
  readonly votersOutgoing: readonly number[];
  readonly learners: readonly number[];
  readonly learnersNext: readonly number[];
  readonly autoLeave: boolean;
}

/** Decodes `ConfState`. Missing fields are zero, empty or undefined. */
export function readConfState(pbf: PbfReader, end?: number, begun?: ConfState): ConfState {
  const obj: Filling<ConfState> = (begun as Filling<ConfState> | undefined) ?? {
    voters: [],
    votersOutgoing: [],
    learners: [],
    learnersNext: [],
    autoLeave: false,
  };
  let field: number;
  while ((field = pbf.nextField(end))) {
    if (field === 1) pbf.readPackedVarint(obj.voters);
    else if (field === 2) pbf.readPackedVarint(obj.votersOutgoing);
    else if (field === 3) pbf.readPackedVarint(obj.learners);
    else if (field === 4) pbf.readPackedVarint(obj.learnersNext);
    else if (field === 5) obj.autoLeave = pbf.readBoolean();
  }
  return obj;
}

/** Encodes `ConfState`, omitting zero and empty fields. */
export function writeConfState(obj: ConfState, pbf: PbfWriter): void {
  if (obj.voters) pbf.writePackedVarint(1, obj.voters as number[]);
  if (obj.votersOutgoing) pbf.writePackedVarint(2, obj.votersOutgoing as number[]);
  if (obj.learners) pbf.writePackedVarint(3, obj.learners as number[]);
  if (obj.learnersNext) pbf.writePackedVarint(4, obj.learnersNext as number[]);
  if (obj.autoLeave) pbf.writeBooleanField(5, obj.autoLeave);
}

/** `QuiescentShards` in proto/kvorum.proto. */
export interface QuiescentShards {
  readonly request: number;
  readonly isReply: boolean;
  readonly shards: readonly number[];
  readonly terms: readonly number[];
}

/** Decodes `QuiescentShards`. Missing fields are zero, empty or undefined. */
export function readQuiescentShards(pbf: PbfReader, end?: number): QuiescentShards {
  const obj: Filling<QuiescentShards> = {
    request: 0,
    isReply: false,
    shards: [],
    terms: [],
  };
  let field: number;
  while ((field = pbf.nextField(end))) {
    if (field === 1) obj.request = pbf.readVarint();
    else if (field === 2) obj.isReply = pbf.readBoolean();
    else if (field === 3) pbf.readPackedVarint(obj.shards);
    else if (field === 4) pbf.readPackedVarint(obj.terms);
  }
  return obj;
}

/** Encodes `QuiescentShards`, omitting zero and empty fields. */
export function writeQuiescentShards(obj: QuiescentShards, pbf: PbfWriter): void {
  if (obj.request) pbf.writeVarintField(1, obj.request);
  if (obj.isReply) pbf.writeBooleanField(2, obj.isReply);
  if (obj.shards) pbf.writePackedVarint(3, obj.shards as number[]);
  if (obj.terms) pbf.writePackedVarint(4, obj.terms as number[]);
}

/** `SnapshotChunk` in proto/kvorum.proto. */
export interface SnapshotChunk {
  readonly shard: number;
  readonly stream: number;
  readonly sequence: number;
  readonly term: number;
  readonly last: boolean;
  readonly metadata: SnapshotMetadata | undefined;
  readonly totalBytes: number;
  readonly indexMin: number;
  readonly data: Uint8Array | undefined;
}

/** Decodes `SnapshotChunk`. Missing fields are zero, empty or undefined. */
export function readSnapshotChunk(pbf: PbfReader, end?: number): SnapshotChunk {
  const obj: Filling<SnapshotChunk> = {
    shard: 0,
    stream: 0,
    sequence: 0,
    term: 0,
    last: false,
    metadata: undefined,
    totalBytes: 0,
    indexMin: 0,
    data: undefined,
  };
  let field: number;
  while ((field = pbf.nextField(end))) {
    if (field === 1) obj.shard = pbf.readVarint();
    else if (field === 2) obj.stream = pbf.readVarint();
    else if (field === 3) obj.sequence = pbf.readVarint();
    else if (field === 4) obj.term = pbf.readVarint();
    else if (field === 5) obj.last = pbf.readBoolean();
    else if (field === 6) obj.metadata = readSnapshotMetadata(pbf, pbf.readVarint() + pbf.pos, obj.metadata);
    else if (field === 7) obj.totalBytes = pbf.readVarint();
    else if (field === 8) obj.indexMin = pbf.readVarint();
    else if (field === 15) obj.data = pbf.readBytes();
  }
  return obj;
}

/** Encodes `SnapshotChunk`, omitting zero and empty fields. */
export function writeSnapshotChunk(obj: SnapshotChunk, pbf: PbfWriter): void {
  if (obj.shard) pbf.writeVarintField(1, obj.shard);
  if (obj.stream) pbf.writeVarintField(2, obj.stream);
  if (obj.sequence) pbf.writeVarintField(3, obj.sequence);
  if (obj.term) pbf.writeVarintField(4, obj.term);
  if (obj.last) pbf.writeBooleanField(5, obj.last);
  if (obj.metadata) pbf.writeMessage(6, writeSnapshotMetadata, obj.metadata);
  if (obj.totalBytes) pbf.writeVarintField(7, obj.totalBytes);
  if (obj.indexMin) pbf.writeVarintField(8, obj.indexMin);
  if (obj.data != null) pbf.writeBytesField(15, obj.data);
}

/** `SnapshotStatus` in proto/kvorum.proto. */
export interface SnapshotStatus {
  readonly shard: number;
  readonly stream: number;
  readonly chunksAccepted: number;
  readonly outcome: number;
  readonly detail: string;
  readonly isWorking: boolean;
  readonly loadedBytes: number;
  readonly index: number;
  readonly bytesMax: number;
}

/** Decodes `SnapshotStatus`. Missing fields are zero, empty or undefined. */
export function readSnapshotStatus(pbf: PbfReader, end?: number): SnapshotStatus {
  const obj: Filling<SnapshotStatus> = {
    shard: 0,
    stream: 0,
    chunksAccepted: 0,
    outcome: 0,
    detail: "",
    isWorking: false,
    loadedBytes: 0,
    index: 0,
    bytesMax: 0,
  };
  let field: number;
  while ((field = pbf.nextField(end))) {
    if (field === 1) obj.shard = pbf.readVarint();
    else if (field === 2) obj.stream = pbf.readVarint();
    else if (field === 3) obj.chunksAccepted = pbf.readVarint();
    else if (field === 4) obj.outcome = pbf.readVarint();
    else if (field === 5) obj.detail = pbf.readString();
    else if (field === 6) obj.isWorking = pbf.readBoolean();
    else if (field === 7) obj.loadedBytes = pbf.readVarint();
    else if (field === 8) obj.index = pbf.readVarint();
    else if (field === 9) obj.bytesMax = pbf.readVarint();
  }
  return obj;
}

/** Encodes `SnapshotStatus`, omitting zero and empty fields. */
export function writeSnapshotStatus(obj: SnapshotStatus, pbf: PbfWriter): void {
  if (obj.shard) pbf.writeVarintField(1, obj.shard);
  if (obj.stream) pbf.writeVarintField(2, obj.stream);
  if (obj.chunksAccepted) pbf.writeVarintField(3, obj.chunksAccepted);
  if (obj.outcome) pbf.writeVarintField(4, obj.outcome);
  if (obj.detail) pbf.writeStringField(5, obj.detail);
  if (obj.isWorking) pbf.writeBooleanField(6, obj.isWorking);
  if (obj.loadedBytes) pbf.writeVarintField(7, obj.loadedBytes);
  if (obj.index) pbf.writeVarintField(8, obj.index);
  if (obj.bytesMax) pbf.writeVarintField(9, obj.bytesMax);
}

/** `Forward` in proto/kvorum.proto. */
export interface Forward {
  readonly request: number;
  readonly shard: number;
  readonly session: number;
  readonly sequence: number;
  readonly acknowledged: number;
  readonly protocol: number;
  readonly database: number;
  readonly flags: number;
  readonly epoch: number;
  readonly term: number;
  readonly hlcMs: number;
  readonly operation: Uint8Array | undefined;
}

/** Decodes `Forward`. Missing fields are zero, empty or undefined. */
export function readForward(pbf: PbfReader, end?: number): Forward {
  const obj: Filling<Forward> = {
    request: 0,
    shard: 0,
    session: 0,
    sequence: 0,
    acknowledged: 0,
    protocol: 0,
    database: 0,
    flags: 0,
    epoch: 0,
    term: 0,
    hlcMs: 0,
    operation: undefined,
  };
  let field: number;
  while ((field = pbf.nextField(end))) {
    if (field === 1) obj.request = pbf.readVarint();
    else if (field === 2) obj.shard = pbf.readVarint();
    else if (field === 3) obj.session = pbf.readVarint();
    else if (field === 4) obj.sequence = pbf.readVarint();
    else if (field === 5) obj.acknowledged = pbf.readVarint();
    else if (field === 6) obj.protocol = pbf.readVarint();
    else if (field === 7) obj.database = pbf.readVarint();
    else if (field === 8) obj.flags = pbf.readVarint();
    else if (field === 9) obj.epoch = pbf.readVarint();
    else if (field === 10) obj.term = pbf.readVarint();
    else if (field === 11) obj.hlcMs = pbf.readVarint();
    else if (field === 15) obj.operation = pbf.readBytes();
  }
  return obj;
}

/** Encodes `Forward`, omitting zero and empty fields. */
export function writeForward(obj: Forward, pbf: PbfWriter): void {
  if (obj.request) pbf.writeVarintField(1, obj.request);
  if (obj.shard) pbf.writeVarintField(2, obj.shard);
  if (obj.session) pbf.writeVarintField(3, obj.session);
  if (obj.sequence) pbf.writeVarintField(4, obj.sequence);
  if (obj.acknowledged) pbf.writeVarintField(5, obj.acknowledged);
  if (obj.protocol) pbf.writeVarintField(6, obj.protocol);
  if (obj.database) pbf.writeVarintField(7, obj.database);
  if (obj.flags) pbf.writeVarintField(8, obj.flags);
  if (obj.epoch) pbf.writeVarintField(9, obj.epoch);
  if (obj.term) pbf.writeVarintField(10, obj.term);
  if (obj.hlcMs) pbf.writeVarintField(11, obj.hlcMs);
  if (obj.operation != null) pbf.writeBytesField(15, obj.operation);
}

/** `ForwardReply` in proto/kvorum.proto. */
export interface ForwardReply {
  readonly request: number;
  readonly outcome: number;
  readonly leader: number;
  readonly hlcMs: number;
  readonly reply: Uint8Array | undefined;
}

/** Decodes `ForwardReply`. Missing fields are zero, empty or undefined. */
export function readForwardReply(pbf: PbfReader, end?: number): ForwardReply {
  const obj: Filling<ForwardReply> = {
    request: 0,
    outcome: 0,
    leader: 0,
    hlcMs: 0,
    reply: undefined,
  };
  let field: number;
  while ((field = pbf.nextField(end))) {
    if (field === 1) obj.request = pbf.readVarint();
    else if (field === 2) obj.outcome = pbf.readVarint();
    else if (field === 3) obj.leader = pbf.readVarint();
    else if (field === 4) obj.hlcMs = pbf.readVarint();
    else if (field === 15) obj.reply = pbf.readBytes();
  }
  return obj;
}

/** Encodes `ForwardReply`, omitting zero and empty fields. */
export function writeForwardReply(obj: ForwardReply, pbf: PbfWriter): void {
  if (obj.request) pbf.writeVarintField(1, obj.request);
  if (obj.outcome) pbf.writeVarintField(2, obj.outcome);
  if (obj.leader) pbf.writeVarintField(3, obj.leader);
  if (obj.hlcMs) pbf.writeVarintField(4, obj.hlcMs);
  if (obj.reply != null) pbf.writeBytesField(15, obj.reply);
}

/** `ForwardPart` in proto/kvorum.proto. */
export interface ForwardPart {
  readonly request: number;
  readonly at: number;
  readonly length: number;
  readonly hlcMs: number;
  readonly data: Uint8Array | undefined;
}

/** Decodes `ForwardPart`. Missing fields are zero, empty or undefined. */
export function readForwardPart(pbf: PbfReader, end?: number): ForwardPart {
  const obj: Filling<ForwardPart> = {
    request: 0,
    at: 0,
    length: 0,
    hlcMs: 0,
    data: undefined,
  };
  let field: number;
  while ((field = pbf.nextField(end))) {
    if (field === 1) obj.request = pbf.readVarint();
    else if (field === 2) obj.at = pbf.readVarint();
    else if (field === 3) obj.length = pbf.readVarint();
    else if (field === 4) obj.hlcMs = pbf.readVarint();
    else if (field === 15) obj.data = pbf.readBytes();
  }
  return obj;
}

/** Encodes `ForwardPart`, omitting zero and empty fields. */
export function writeForwardPart(obj: ForwardPart, pbf: PbfWriter): void {
  if (obj.request) pbf.writeVarintField(1, obj.request);
  if (obj.at) pbf.writeVarintField(2, obj.at);
  if (obj.length) pbf.writeVarintField(3, obj.length);
  if (obj.hlcMs) pbf.writeVarintField(4, obj.hlcMs);
  if (obj.data != null) pbf.writeBytesField(15, obj.data);
}

/** `ForwardsPending` in proto/kvorum.proto. */
export interface ForwardsPending {
  readonly shard: number;
  readonly sessions: readonly number[];
}

/** Decodes `ForwardsPending`. Missing fields are zero, empty or undefined. */
export function readForwardsPending(pbf: PbfReader, end?: number): ForwardsPending {
  const obj: Filling<ForwardsPending> = {
    shard: 0,
    sessions: [],
  };
  let field: number;
  while ((field = pbf.nextField(end))) {
    if (field === 1) obj.shard = pbf.readVarint();
    else if (field === 2) pbf.readPackedVarint(obj.sessions);
  }
  return obj;
}

/** Encodes `ForwardsPending`, omitting zero and empty fields. */
export function writeForwardsPending(obj: ForwardsPending, pbf: PbfWriter): void {
  if (obj.shard) pbf.writeVarintField(1, obj.shard);
  if (obj.sessions) pbf.writePackedVarint(2, obj.sessions as number[]);
}

/** `ForwardsCanceled` in proto/kvorum.proto. */
export interface ForwardsCanceled {
  readonly shard: number;
  readonly requests: readonly number[];
}

/** Decodes `ForwardsCanceled`. Missing fields are zero, empty or undefined. */
export function readForwardsCanceled(pbf: PbfReader, end?: number): ForwardsCanceled {
  const obj: Filling<ForwardsCanceled> = {
    shard: 0,
    requests: [],
  };
  let field: number;
  while ((field = pbf.nextField(end))) {
    if (field === 1) obj.shard = pbf.readVarint();
    else if (field === 2) pbf.readPackedVarint(obj.requests);
  }
  return obj;
}

/** Encodes `ForwardsCanceled`, omitting zero and empty fields. */
export function writeForwardsCanceled(obj: ForwardsCanceled, pbf: PbfWriter): void {
  if (obj.shard) pbf.writeVarintField(1, obj.shard);
  if (obj.requests) pbf.writePackedVarint(2, obj.requests as number[]);
}

/** `ShardUpdate` in proto/kvorum.proto. */
export interface ShardUpdate {
  readonly shard: number;
  readonly term: number;
  readonly index: number;
  readonly epoch: number;
  readonly slots: readonly number[];
  readonly voters: readonly number[];
  readonly learners: readonly number[];
  readonly targetShards: readonly number[];
  readonly isEmpty: boolean;
  readonly keys: number;
  readonly bytes: number;
  readonly databases: readonly number[];
  readonly largeSlots: readonly number[];
  readonly addressedPermille: number;
  readonly isSplitting: boolean;
}

/** Decodes `ShardUpdate`. Missing fields are zero, empty or undefined. */
export function readShardUpdate(pbf: PbfReader, end?: number): ShardUpdate {
  const obj: Filling<ShardUpdate> = {
    shard: 0,
    term: 0,
    index: 0,
    epoch: 0,
    slots: [],
    voters: [],
    learners: [],
    targetShards: [],
    isEmpty: false,
    keys: 0,
    bytes: 0,
    databases: [],
    largeSlots: [],
    addressedPermille: 0,
    isSplitting: false,
  };
  let field: number;
  while ((field = pbf.nextField(end))) {
    if (field === 1) obj.shard = pbf.readVarint();
    else if (field === 2) obj.term = pbf.readVarint();
    else if (field === 3) obj.index = pbf.readVarint();
    else if (field === 4) obj.epoch = pbf.readVarint();
    else if (field === 5) pbf.readPackedVarint(obj.slots);
    else if (field === 6) pbf.readPackedVarint(obj.voters);
    else if (field === 7) pbf.readPackedVarint(obj.learners);
    else if (field === 8) pbf.readPackedVarint(obj.targetShards);
    else if (field === 9) obj.isEmpty = pbf.readBoolean();
    else if (field === 10) obj.keys = pbf.readVarint();
    else if (field === 11) obj.bytes = pbf.readVarint();
    else if (field === 12) pbf.readPackedVarint(obj.databases);
    else if (field === 13) pbf.readPackedVarint(obj.largeSlots);
    else if (field === 14) obj.addressedPermille = pbf.readVarint();
    else if (field === 15) obj.isSplitting = pbf.readBoolean();
  }
  return obj;
}

/** Encodes `ShardUpdate`, omitting zero and empty fields. */
export function writeShardUpdate(obj: ShardUpdate, pbf: PbfWriter): void {
  if (obj.shard) pbf.writeVarintField(1, obj.shard);
  if (obj.term) pbf.writeVarintField(2, obj.term);
  if (obj.index) pbf.writeVarintField(3, obj.index);
  if (obj.epoch) pbf.writeVarintField(4, obj.epoch);
  if (obj.slots) pbf.writePackedVarint(5, obj.slots as number[]);
  if (obj.voters) pbf.writePackedVarint(6, obj.voters as number[]);
  if (obj.learners) pbf.writePackedVarint(7, obj.learners as number[]);
  if (obj.targetShards) pbf.writePackedVarint(8, obj.targetShards as number[]);
  if (obj.isEmpty) pbf.writeBooleanField(9, obj.isEmpty);
  if (obj.keys) pbf.writeVarintField(10, obj.keys);
  if (obj.bytes) pbf.writeVarintField(11, obj.bytes);
  if (obj.databases) pbf.writePackedVarint(12, obj.databases as number[]);
  if (obj.largeSlots) pbf.writePackedVarint(13, obj.largeSlots as number[]);
  if (obj.addressedPermille) pbf.writeVarintField(14, obj.addressedPermille);
  if (obj.isSplitting) pbf.writeBooleanField(15, obj.isSplitting);
}

/** `ShardWatch` in proto/kvorum.proto. */
export interface ShardWatch {
  readonly shard: number;
  readonly slots: readonly number[];
  readonly isTracked: boolean;
  readonly stream: number;
  readonly needsEvents: boolean;
  readonly index: number;
  readonly count: number;
}

/** Decodes `ShardWatch`. Missing fields are zero, empty or undefined. */
export function readShardWatch(pbf: PbfReader, end?: number): ShardWatch {
  const obj: Filling<ShardWatch> = {
    shard: 0,
    slots: [],
    isTracked: false,
    stream: 0,
    needsEvents: false,
    index: 0,
    count: 0,
  };
  let field: number;
  while ((field = pbf.nextField(end))) {
    if (field === 1) obj.shard = pbf.readVarint();
    else if (field === 2) pbf.readPackedVarint(obj.slots);
    else if (field === 3) obj.isTracked = pbf.readBoolean();
    else if (field === 4) obj.stream = pbf.readVarint();
    else if (field === 5) obj.needsEvents = pbf.readBoolean();
    else if (field === 6) obj.index = pbf.readVarint();
    else if (field === 7) obj.count = pbf.readVarint();
  }
  return obj;
}

/** Encodes `ShardWatch`, omitting zero and empty fields. */
export function writeShardWatch(obj: ShardWatch, pbf: PbfWriter): void {
  if (obj.shard) pbf.writeVarintField(1, obj.shard);
  if (obj.slots) pbf.writePackedVarint(2, obj.slots as number[]);
  if (obj.isTracked) pbf.writeBooleanField(3, obj.isTracked);
  if (obj.stream) pbf.writeVarintField(4, obj.stream);
  if (obj.needsEvents) pbf.writeBooleanField(5, obj.needsEvents);
  if (obj.index) pbf.writeVarintField(6, obj.index);
  if (obj.count) pbf.writeVarintField(7, obj.count);
}

/** `KeyUpdate` in proto/kvorum.proto. */
export interface KeyUpdate {
  readonly shard: number;
  readonly slots: readonly number[];
  readonly isAll: boolean;
  readonly writes: readonly KeyWrite[];
  readonly stream: number;
  readonly number: number;
  readonly events: readonly KeyNotification[];
  readonly index: number;
  readonly count: number;
}

/** Decodes `KeyUpdate`. Missing fields are zero, empty or undefined. */
export function readKeyUpdate(pbf: PbfReader, end?: number): KeyUpdate {
  const obj: Filling<KeyUpdate> = {
    shard: 0,
    slots: [],
    isAll: false,
    writes: [],
    stream: 0,
    number: 0,
    events: [],
    index: 0,
    count: 0,
  };
  let field: number;
  while ((field = pbf.nextField(end))) {
    if (field === 1) obj.shard = pbf.readVarint();
    else if (field === 2) pbf.readPackedVarint(obj.slots);
    else if (field === 3) obj.isAll = pbf.readBoolean();
    else if (field === 4) obj.writes.push(readKeyWrite(pbf, pbf.readVarint() + pbf.pos));
    else if (field === 5) obj.stream = pbf.readVarint();
    else if (field === 6) obj.number = pbf.readVarint();
    else if (field === 7) obj.events.push(readKeyNotification(pbf, pbf.readVarint() + pbf.pos));
    else if (field === 8) obj.index = pbf.readVarint();
    else if (field === 9) obj.count = pbf.readVarint();
  }
  return obj;
}

/** Encodes `KeyUpdate`, omitting zero and empty fields. */
export function writeKeyUpdate(obj: KeyUpdate, pbf: PbfWriter): void {
  if (obj.shard) pbf.writeVarintField(1, obj.shard);
  if (obj.slots) pbf.writePackedVarint(2, obj.slots as number[]);
  if (obj.isAll) pbf.writeBooleanField(3, obj.isAll);
  if (obj.writes) for (const item of obj.writes) pbf.writeMessage(4, writeKeyWrite, item);
  if (obj.stream) pbf.writeVarintField(5, obj.stream);
  if (obj.number) pbf.writeVarintField(6, obj.number);
  if (obj.events) for (const item of obj.events) pbf.writeMessage(7, writeKeyNotification, item);
  if (obj.index) pbf.writeVarintField(8, obj.index);
  if (obj.count) pbf.writeVarintField(9, obj.count);
}

/** `KeyNotification` in proto/kvorum.proto. */
export interface KeyNotification {
  readonly name: string;
  readonly database: number;
  readonly key: Uint8Array | undefined;
  readonly fields: readonly Uint8Array[];
}

/** Decodes `KeyNotification`. Missing fields are zero, empty or undefined. */
export function readKeyNotification(pbf: PbfReader, end?: number): KeyNotification {
  const obj: Filling<KeyNotification> = {
    name: "",
    database: 0,
    key: undefined,
    fields: [],
  };
  let field: number;
  while ((field = pbf.nextField(end))) {
    if (field === 1) obj.name = pbf.readString();
    else if (field === 2) obj.database = pbf.readVarint();
    else if (field === 3) obj.key = pbf.readBytes();
    else if (field === 4) obj.fields.push(pbf.readBytes());
  }
  return obj;
}

/** Encodes `KeyNotification`, omitting zero and empty fields. */
export function writeKeyNotification(obj: KeyNotification, pbf: PbfWriter): void {
  if (obj.name) pbf.writeStringField(1, obj.name);
  if (obj.database) pbf.writeVarintField(2, obj.database);
  if (obj.key != null) pbf.writeBytesField(3, obj.key);
  if (obj.fields) for (const item of obj.fields) pbf.writeBytesField(4, item);
}

/** `KeyWrite` in proto/kvorum.proto. */
export interface KeyWrite {
  readonly key: Uint8Array | undefined;
  readonly session: number;
}

/** Decodes `KeyWrite`. Missing fields are zero, empty or undefined. */
export function readKeyWrite(pbf: PbfReader, end?: number): KeyWrite {
  const obj: Filling<KeyWrite> = {
    key: undefined,
    session: 0,
  };
  let field: number;
  while ((field = pbf.nextField(end))) {
    if (field === 1) obj.key = pbf.readBytes();
    else if (field === 2) obj.session = pbf.readVarint();
  }
  return obj;
}

/** Encodes `KeyWrite`, omitting zero and empty fields. */
export function writeKeyWrite(obj: KeyWrite, pbf: PbfWriter): void {
  if (obj.key != null) pbf.writeBytesField(1, obj.key);
  if (obj.session) pbf.writeVarintField(2, obj.session);
}

/** `AccessSync` in proto/kvorum.proto. */
export interface AccessSync {
  readonly request: number;
  readonly isReply: boolean;
  readonly isLoaded: boolean;
  readonly users: number;
  readonly scripts: number;
  readonly leaseMs: number;
  readonly holders: readonly number[];
  readonly holdersMs: readonly number[];
}

/** Decodes `AccessSync`. Missing fields are zero, empty or undefined. */
export function readAccessSync(pbf: PbfReader, end?: number): AccessSync {
  const obj: Filling<AccessSync> = {
    request: 0,
    isReply: false,
    isLoaded: false,
    users: 0,
    scripts: 0,
    leaseMs: 0,
    holders: [],
    holdersMs: [],
  };
  let field: number;
  while ((field = pbf.nextField(end))) {
    if (field === 1) obj.request = pbf.readVarint();
    else if (field === 2) obj.isReply = pbf.readBoolean();
    else if (field === 3) obj.isLoaded = pbf.readBoolean();
    else if (field === 4) obj.users = pbf.readVarint();
    else if (field === 5) obj.scripts = pbf.readVarint();
    else if (field === 6) obj.leaseMs = pbf.readVarint();
    else if (field === 7) pbf.readPackedVarint(obj.holders);
    else if (field === 8) pbf.readPackedVarint(obj.holdersMs);
  }
  return obj;
}

/** Encodes `AccessSync`, omitting zero and empty fields. */
export function writeAccessSync(obj: AccessSync, pbf: PbfWriter): void {
  if (obj.request) pbf.writeVarintField(1, obj.request);
  if (obj.isReply) pbf.writeBooleanField(2, obj.isReply);
  if (obj.isLoaded) pbf.writeBooleanField(3, obj.isLoaded);
  if (obj.users) pbf.writeVarintField(4, obj.users);
  if (obj.scripts) pbf.writeVarintField(5, obj.scripts);
  if (obj.leaseMs) pbf.writeVarintField(6, obj.leaseMs);
  if (obj.holders) pbf.writePackedVarint(7, obj.holders as number[]);
  if (obj.holdersMs) pbf.writePackedVarint(8, obj.holdersMs as number[]);
}

/** `LeaderQuery` in proto/kvorum.proto. */
export interface LeaderQuery {
  readonly request: number;
  readonly progress: readonly ReplicationProgress[];
  readonly keyShard: number;
  readonly database: number;
  readonly key: Uint8Array | undefined;
  readonly slotShard: number;
  readonly slots: readonly number[];
  readonly syncs: boolean;
  readonly lockedShard: number;
  readonly session: number;
}

/** Decodes `LeaderQuery`. Missing fields are zero, empty or undefined. */
export function readLeaderQuery(pbf: PbfReader, end?: number): LeaderQuery {
  const obj: Filling<LeaderQuery> = {
    request: 0,
    progress: [],
    keyShard: 0,
    database: 0,
    key: undefined,
    slotShard: 0,
    slots: [],
    syncs: false,
    lockedShard: 0,
    session: 0,
  };
  let field: number;
  while ((field = pbf.nextField(end))) {
    if (field === 1) obj.request = pbf.readVarint();
    else if (field === 2) obj.progress.push(readReplicationProgress(pbf, pbf.readVarint() + pbf.pos));
    else if (field === 3) obj.keyShard = pbf.readVarint();
    else if (field === 4) obj.database = pbf.readVarint();
    else if (field === 5) obj.key = pbf.readBytes();
    else if (field === 6) obj.slotShard = pbf.readVarint();
    else if (field === 7) pbf.readPackedVarint(obj.slots);
    else if (field === 8) obj.syncs = pbf.readBoolean();
    else if (field === 9) obj.lockedShard = pbf.readVarint();
    else if (field === 10) obj.session = pbf.readVarint();
  }
  return obj;
}

/** Encodes `LeaderQuery`, omitting zero and empty fields. */
export function writeLeaderQuery(obj: LeaderQuery, pbf: PbfWriter): void {
  if (obj.request) pbf.writeVarintField(1, obj.request);
  if (obj.progress) for (const item of obj.progress) pbf.writeMessage(2, writeReplicationProgress, item);
  if (obj.keyShard) pbf.writeVarintField(3, obj.keyShard);
  if (obj.database) pbf.writeVarintField(4, obj.database);
  if (obj.key != null) pbf.writeBytesField(5, obj.key);
  if (obj.slotShard) pbf.writeVarintField(6, obj.slotShard);
  if (obj.slots) pbf.writePackedVarint(7, obj.slots as number[]);
  if (obj.syncs) pbf.writeBooleanField(8, obj.syncs);
  if (obj.lockedShard) pbf.writeVarintField(9, obj.lockedShard);
  if (obj.session) pbf.writeVarintField(10, obj.session);
}

/** `LeaderQueryReply` in proto/kvorum.proto. */
export interface LeaderQueryReply {
  readonly request: number;
  readonly progress: readonly ReplicationProgress[];
  readonly description: string;
  readonly slotBytes: readonly number[];
  readonly hasNoWaiters: boolean;
  readonly clientAddress: string;
  readonly clientName: string;
}

/** Decodes `LeaderQueryReply`. Missing fields are zero, empty or undefined. */
export function readLeaderQueryReply(pbf: PbfReader, end?: number): LeaderQueryReply {
  const obj: Filling<LeaderQueryReply> = {
    request: 0,
    progress: [],
    description: "",
    slotBytes: [],
    hasNoWaiters: false,
    clientAddress: "",
    clientName: "",
  };
  let field: number;
  while ((field = pbf.nextField(end))) {
    if (field === 1) obj.request = pbf.readVarint();
    else if (field === 2) obj.progress.push(readReplicationProgress(pbf, pbf.readVarint() + pbf.pos));
    else if (field === 3) obj.description = pbf.readString();
    else if (field === 4) pbf.readPackedVarint(obj.slotBytes);
    else if (field === 5) obj.hasNoWaiters = pbf.readBoolean();
    else if (field === 6) obj.clientAddress = pbf.readString();
    else if (field === 7) obj.clientName = pbf.readString();
  }
  return obj;
}

/** Encodes `LeaderQueryReply`, omitting zero and empty fields. */
export function writeLeaderQueryReply(obj: LeaderQueryReply, pbf: PbfWriter): void {
  if (obj.request) pbf.writeVarintField(1, obj.request);
  if (obj.progress) for (const item of obj.progress) pbf.writeMessage(2, writeReplicationProgress, item);
  if (obj.description) pbf.writeStringField(3, obj.description);
  if (obj.slotBytes) pbf.writePackedVarint(4, obj.slotBytes as number[]);
  if (obj.hasNoWaiters) pbf.writeBooleanField(5, obj.hasNoWaiters);
  if (obj.clientAddress) pbf.writeStringField(6, obj.clientAddress);
  if (obj.clientName) pbf.writeStringField(7, obj.clientName);
}

/** `ReplicationProgress` in proto/kvorum.proto. */
export interface ReplicationProgress {
  readonly shard: number;
  readonly index: number;
  readonly replicas: number;
}

/** Decodes `ReplicationProgress`. Missing fields are zero, empty or undefined. */
export function readReplicationProgress(pbf: PbfReader, end?: number): ReplicationProgress {
  const obj: Filling<ReplicationProgress> = {
    shard: 0,
    index: 0,
    replicas: 0,
  };
  let field: number;
  while ((field = pbf.nextField(end))) {
    if (field === 1) obj.shard = pbf.readVarint();
    else if (field === 2) obj.index = pbf.readVarint();
    else if (field === 3) obj.replicas = pbf.readVarint();
  }
  return obj;
}

/** Encodes `ReplicationProgress`, omitting zero and empty fields. */
export function writeReplicationProgress(obj: ReplicationProgress, pbf: PbfWriter): void {
  if (obj.shard) pbf.writeVarintField(1, obj.shard);
  if (obj.index) pbf.writeVarintField(2, obj.index);
  if (obj.replicas) pbf.writeVarintField(3, obj.replicas);
}

/** `NodeLoad` in proto/kvorum.proto. */
export interface NodeLoad {
  readonly busyPermille: number;
  readonly commands: number;
  readonly crossSlotCommands: number;
  readonly slots: readonly number[];
  readonly isMapped: boolean;
  readonly keyUse: KeyUse | undefined;
  readonly runPermille: number;
  readonly clientBytes: number;
}

/** Decodes `NodeLoad`. Missing fields are zero, empty or undefined. */
export function readNodeLoad(pbf: PbfReader, end?: number): NodeLoad {
  const obj: Filling<NodeLoad> = {
    busyPermille: 0,
    commands: 0,
    crossSlotCommands: 0,
    slots: [],
    isMapped: false,
    keyUse: undefined,
    runPermille: 0,
    clientBytes: 0,
  };
  let field: number;
  while ((field = pbf.nextField(end))) {
    if (field === 1) obj.busyPermille = pbf.readVarint();
    else if (field === 2) obj.commands = pbf.readVarint();
    else if (field === 3) obj.crossSlotCommands = pbf.readVarint();
    else if (field === 4) pbf.readPackedVarint(obj.slots);
    else if (field === 5) obj.isMapped = pbf.readBoolean();
    else if (field === 6) obj.keyUse = readKeyUse(pbf, pbf.readVarint() + pbf.pos, obj.keyUse);
    else if (field === 7) obj.runPermille = pbf.readVarint();
    else if (field === 8) obj.clientBytes = pbf.readVarint();
  }
  return obj;
}

/** Encodes `NodeLoad`, omitting zero and empty fields. */
export function writeNodeLoad(obj: NodeLoad, pbf: PbfWriter): void {
  if (obj.busyPermille) pbf.writeVarintField(1, obj.busyPermille);
  if (obj.commands) pbf.writeVarintField(2, obj.commands);
  if (obj.crossSlotCommands) pbf.writeVarintField(3, obj.crossSlotCommands);
  if (obj.slots) pbf.writePackedVarint(4, obj.slots as number[]);
  if (obj.isMapped) pbf.writeBooleanField(5, obj.isMapped);
  if (obj.keyUse) pbf.writeMessage(6, writeKeyUse, obj.keyUse);
  if (obj.runPermille) pbf.writeVarintField(7, obj.runPermille);
  if (obj.clientBytes) pbf.writeVarintField(8, obj.clientBytes);
}

/** `KeyUse` in proto/kvorum.proto. */
export interface KeyUse {
  readonly operations: number;
  readonly crossShardOperations: number;
  readonly pairs: readonly SlotPairRate[];
  readonly prefixes: readonly KeyPrefixRate[];
  readonly gatherFailure: string;
}

/** Decodes `KeyUse`. Missing fields are zero, empty or undefined. */
export function readKeyUse(pbf: PbfReader, end?: number, begun?: KeyUse): KeyUse {
  const obj: Filling<KeyUse> = (begun as Filling<KeyUse> | undefined) ?? {
    operations: 0,
    crossShardOperations: 0,
    pairs: [],
    prefixes: [],
    gatherFailure: "",
  };
  let field: number;
  while ((field = pbf.nextField(end))) {
    if (field === 1) obj.operations = pbf.readVarint();
    else if (field === 2) obj.crossShardOperations = pbf.readVarint();
    else if (field === 3) obj.pairs.push(readSlotPairRate(pbf, pbf.readVarint() + pbf.pos));
    else if (field === 4) obj.prefixes.push(readKeyPrefixRate(pbf, pbf.readVarint() + pbf.pos));
    else if (field === 5) obj.gatherFailure = pbf.readString();
  }
  return obj;
}

/** Encodes `KeyUse`, omitting zero and empty fields. */
export function writeKeyUse(obj: KeyUse, pbf: PbfWriter): void {
  if (obj.operations) pbf.writeVarintField(1, obj.operations);
  if (obj.crossShardOperations) pbf.writeVarintField(2, obj.crossShardOperations);
  if (obj.pairs) for (const item of obj.pairs) pbf.writeMessage(3, writeSlotPairRate, item);
  if (obj.prefixes) for (const item of obj.prefixes) pbf.writeMessage(4, writeKeyPrefixRate, item);
  if (obj.gatherFailure) pbf.writeStringField(5, obj.gatherFailure);
}

/** `SlotPairRate` in proto/kvorum.proto. */
export interface SlotPairRate {
  readonly pair: number;
  readonly rate: number;
}

/** Decodes `SlotPairRate`. Missing fields are zero, empty or undefined. */
export function readSlotPairRate(pbf: PbfReader, end?: number): SlotPairRate {
  const obj: Filling<SlotPairRate> = {
    pair: 0,
    rate: 0,
  };
  let field: number;
  while ((field = pbf.nextField(end))) {
    if (field === 1) obj.pair = pbf.readVarint();
    else if (field === 2) obj.rate = pbf.readVarint();
  }
  return obj;
}

/** Encodes `SlotPairRate`, omitting zero and empty fields. */
export function writeSlotPairRate(obj: SlotPairRate, pbf: PbfWriter): void {
  if (obj.pair) pbf.writeVarintField(1, obj.pair);
  if (obj.rate) pbf.writeVarintField(2, obj.rate);
}

/** `KeyPrefixRate` in proto/kvorum.proto. */
export interface KeyPrefixRate {
  readonly prefix: string;
  readonly rate: number;
}

/** Decodes `KeyPrefixRate`. Missing fields are zero, empty or undefined. */
export function readKeyPrefixRate(pbf: PbfReader, end?: number): KeyPrefixRate {
  const obj: Filling<KeyPrefixRate> = {
    prefix: "",
    rate: 0,
  };
  let field: number;
  while ((field = pbf.nextField(end))) {
    if (field === 1) obj.prefix = pbf.readString();
    else if (field === 2) obj.rate = pbf.readVarint();
  }
  return obj;
}

/** Encodes `KeyPrefixRate`, omitting zero and empty fields. */
export function writeKeyPrefixRate(obj: KeyPrefixRate, pbf: PbfWriter): void {
  if (obj.prefix) pbf.writeStringField(1, obj.prefix);
  if (obj.rate) pbf.writeVarintField(2, obj.rate);
}

/** `ChannelMessage` in proto/kvorum.proto. */
export interface ChannelMessage {
  readonly scope: number;
  readonly channel: Uint8Array | undefined;
  readonly data: Uint8Array | undefined;
}

/** Decodes `ChannelMessage`. Missing fields are zero, empty or undefined. */
export function readChannelMessage(pbf: PbfReader, end?: number): ChannelMessage {
  const obj: Filling<ChannelMessage> = {
    scope: 0,
    channel: undefined,
    data: undefined,
  };
  let field: number;
  while ((field = pbf.nextField(end))) {
    if (field === 1) obj.scope = pbf.readVarint();
    else if (field === 2) obj.channel = pbf.readBytes();
    else if (field === 3) obj.data = pbf.readBytes();
  }
  return obj;
}

/** Encodes `ChannelMessage`, omitting zero and empty fields. */
export function writeChannelMessage(obj: ChannelMessage, pbf: PbfWriter): void {
  if (obj.scope) pbf.writeVarintField(1, obj.scope);
  if (obj.channel != null) pbf.writeBytesField(2, obj.channel);
  if (obj.data != null) pbf.writeBytesField(3, obj.data);
}

/** `ChannelInterest` in proto/kvorum.proto. */
export interface ChannelInterest {
  readonly version: number;
  readonly isFirst: boolean;
  readonly subscriptions: readonly ChannelSubscription[];
  readonly isPart: boolean;
}

/** Decodes `ChannelInterest`. Missing fields are zero, empty or undefined. */
export function readChannelInterest(pbf: PbfReader, end?: number): ChannelInterest {
  const obj: Filling<ChannelInterest> = {
    version: 0,
    isFirst: false,
    subscriptions: [],
    isPart: false,
  };
  let field: number;
  while ((field = pbf.nextField(end))) {
    if (field === 1) obj.version = pbf.readVarint();
    else if (field === 2) obj.isFirst = pbf.readBoolean();
    else if (field === 3) obj.subscriptions.push(readChannelSubscription(pbf, pbf.readVarint() + pbf.pos));
    else if (field === 4) obj.isPart = pbf.readBoolean();
  }
  return obj;
}

/** Encodes `ChannelInterest`, omitting zero and empty fields. */
export function writeChannelInterest(obj: ChannelInterest, pbf: PbfWriter): void {
  if (obj.version) pbf.writeVarintField(1, obj.version);
  if (obj.isFirst) pbf.writeBooleanField(2, obj.isFirst);
  if (obj.subscriptions) for (const item of obj.subscriptions) pbf.writeMessage(3, writeChannelSubscription, item);
  if (obj.isPart) pbf.writeBooleanField(4, obj.isPart);
}

/** `ChannelSubscription` in proto/kvorum.proto. */
export interface ChannelSubscription {
  readonly scope: number;
  readonly name: Uint8Array | undefined;
  readonly count: number;
}

/** Decodes `ChannelSubscription`. Missing fields are zero, empty or undefined. */
export function readChannelSubscription(pbf: PbfReader, end?: number): ChannelSubscription {
  const obj: Filling<ChannelSubscription> = {
    scope: 0,
    name: undefined,
    count: 0,
  };
  let field: number;
  while ((field = pbf.nextField(end))) {
    if (field === 1) obj.scope = pbf.readVarint();
    else if (field === 2) obj.name = pbf.readBytes();
    else if (field === 3) obj.count = pbf.readVarint();
  }
  return obj;
}

/** Encodes `ChannelSubscription`, omitting zero and empty fields. */
export function writeChannelSubscription(obj: ChannelSubscription, pbf: PbfWriter): void {
  if (obj.scope) pbf.writeVarintField(1, obj.scope);
  if (obj.name != null) pbf.writeBytesField(2, obj.name);
  if (obj.count) pbf.writeVarintField(3, obj.count);
}

/** `ChannelInterestAck` in proto/kvorum.proto. */
export interface ChannelInterestAck {
  readonly version: number;
}

/** Decodes `ChannelInterestAck`. Missing fields are zero, empty or undefined. */
export function readChannelInterestAck(pbf: PbfReader, end?: number): ChannelInterestAck {
  const obj: Filling<ChannelInterestAck> = {
    version: 0,
  };
  let field: number;
  while ((field = pbf.nextField(end))) {
    if (field === 1) obj.version = pbf.readVarint();
  }
  return obj;
}

/** Encodes `ChannelInterestAck`, omitting zero and empty fields. */
export function writeChannelInterestAck(obj: ChannelInterestAck, pbf: PbfWriter): void {
  if (obj.version) pbf.writeVarintField(1, obj.version);
}

/** `NodeAddress` in proto/kvorum.proto. */
export interface NodeAddress {
  readonly host: string;
  readonly peerPort: number;
  readonly clientPort: number;
  readonly clusterPort: number;
  readonly httpPort: number;
}

/** Decodes `NodeAddress`. Missing fields are zero, empty or undefined. */
export function readNodeAddress(pbf: PbfReader, end?: number, begun?: NodeAddress): NodeAddress {
  const obj: Filling<NodeAddress> = (begun as Filling<NodeAddress> | undefined) ?? {
    host: "",
    peerPort: 0,
    clientPort: 0,
    clusterPort: 0,
    httpPort: 0,
  };
  let field: number;
  while ((field = pbf.nextField(end))) {
    if (field === 1) obj.host = pbf.readString();
    else if (field === 2) obj.peerPort = pbf.readVarint();
    else if (field === 3) obj.clientPort = pbf.readVarint();
    else if (field === 4) obj.clusterPort = pbf.readVarint();
    else if (field === 5) obj.httpPort = pbf.readVarint();
  }
  return obj;
}

/** Encodes `NodeAddress`, omitting zero and empty fields. */
export function writeNodeAddress(obj: NodeAddress, pbf: PbfWriter): void {
  if (obj.host) pbf.writeStringField(1, obj.host);
  if (obj.peerPort) pbf.writeVarintField(2, obj.peerPort);
  if (obj.clientPort) pbf.writeVarintField(3, obj.clientPort);
  if (obj.clusterPort) pbf.writeVarintField(4, obj.clusterPort);
  if (obj.httpPort) pbf.writeVarintField(5, obj.httpPort);
}

/** `NodeHeartbeat` in proto/kvorum.proto. */
export interface NodeHeartbeat {
  readonly nodeId: number;
  readonly incarnation: number;
  readonly wallMs: number;
  readonly memoryPressurePermille: number;
  readonly address: NodeAddress | undefined;
  readonly release: string;
  readonly lags: readonly MemberLag[];
  readonly isShuttingDown: boolean;
  readonly maxMemoryBytes: number;
  readonly isLogFull: boolean;
  readonly usage: NodeUsage | undefined;
  readonly isBusy: boolean;
  readonly isDiskFull: boolean;
  readonly statelessShards: readonly number[];
  readonly isOnDisk: boolean;
  readonly capacity: NodeCapacity | undefined;
  readonly validUpdates: readonly number[];
  readonly isUpdateMissing: boolean;
  readonly sentinelPort: number;
  readonly vitals: NodeVitals | undefined;
  readonly health: NodeHealth | undefined;
  readonly defersSyncs: boolean;
  readonly logSpaceBytes: number;
  readonly isIndexing: boolean;
  readonly elections: readonly ElectionReport[];
  readonly fullShards: readonly number[];
  readonly clockSteps: number;
  readonly heardClockSteps: number;
  readonly smallWriteBytes: number;
  readonly isDeclining: boolean;
  readonly abandonedIndexes: number;
}

/** Decodes `NodeHeartbeat`. Missing fields are zero, empty or undefined. */
export function readNodeHeartbeat(pbf: PbfReader, end?: number): NodeHeartbeat {
  const obj: Filling<NodeHeartbeat> = {
    nodeId: 0,
    incarnation: 0,
    wallMs: 0,
    memoryPressurePermille: 0,
    address: undefined,
    release: "",
    lags: [],
    isShuttingDown: false,
    maxMemoryBytes: 0,
    isLogFull: false,
    usage: undefined,
    isBusy: false,
    isDiskFull: false,
    statelessShards: [],
    isOnDisk: false,
    capacity: undefined,
    validUpdates: [],
    isUpdateMissing: false,
    sentinelPort: 0,
    vitals: undefined,
    health: undefined,
    defersSyncs: false,
    logSpaceBytes: 0,
    isIndexing: false,
    elections: [],
    fullShards: [],
    clockSteps: 0,
    heardClockSteps: 0,
    smallWriteBytes: 0,
    isDeclining: false,
    abandonedIndexes: 0,
  };
  let field: number;
  while ((field = pbf.nextField(end))) {
    if (field === 1) obj.nodeId = pbf.readVarint();
    else if (field === 2) obj.incarnation = pbf.readVarint();
    else if (field === 3) obj.wallMs = pbf.readVarint();
    else if (field === 4) obj.memoryPressurePermille = pbf.readVarint();
    else if (field === 5) obj.address = readNodeAddress(pbf, pbf.readVarint() + pbf.pos, obj.address);
    else if (field === 6) obj.release = pbf.readString();
    else if (field === 7) obj.lags.push(readMemberLag(pbf, pbf.readVarint() + pbf.pos));
    else if (field === 8) obj.isShuttingDown = pbf.readBoolean();
    else if (field === 9) obj.maxMemoryBytes = pbf.readVarint();
    else if (field === 10) obj.isLogFull = pbf.readBoolean();
    else if (field === 11) obj.usage = readNodeUsage(pbf, pbf.readVarint() + pbf.pos, obj.usage);
    else if (field === 12) obj.isBusy = pbf.readBoolean();
    else if (field === 14) obj.isDiskFull = pbf.readBoolean();
    else if (field === 13) pbf.readPackedVarint(obj.statelessShards);
    else if (field === 15) obj.isOnDisk = pbf.readBoolean();
    else if (field === 16) obj.capacity = readNodeCapacity(pbf, pbf.readVarint() + pbf.pos, obj.capacity);
    else if (field === 20) pbf.readPackedVarint(obj.validUpdates);
    else if (field === 21) obj.isUpdateMissing = pbf.readBoolean();
    else if (field === 22) obj.sentinelPort = pbf.readVarint();
    else if (field === 23) obj.vitals = readNodeVitals(pbf, pbf.readVarint() + pbf.pos, obj.vitals);
    else if (field === 24) obj.health = readNodeHealth(pbf, pbf.readVarint() + pbf.pos, obj.health);
    else if (field === 25) obj.defersSyncs = pbf.readBoolean();
    else if (field === 26) obj.logSpaceBytes = pbf.readVarint();
    else if (field === 27) obj.isIndexing = pbf.readBoolean();
    else if (field === 30) obj.elections.push(readElectionReport(pbf, pbf.readVarint() + pbf.pos));
    else if (field === 31) pbf.readPackedVarint(obj.fullShards);
    else if (field === 32) obj.clockSteps = pbf.readVarint();
    else if (field === 33) obj.heardClockSteps = pbf.readVarint();
    else if (field === 34) obj.smallWriteBytes = pbf.readVarint();
    else if (field === 35) obj.isDeclining = pbf.readBoolean();
    else if (field === 36) obj.abandonedIndexes = pbf.readVarint();
  }
  return obj;
}

/** Encodes `NodeHeartbeat`, omitting zero and empty fields. */
export function writeNodeHeartbeat(obj: NodeHeartbeat, pbf: PbfWriter): void {
  if (obj.nodeId) pbf.writeVarintField(1, obj.nodeId);
  if (obj.incarnation) pbf.writeVarintField(2, obj.incarnation);
  if (obj.wallMs) pbf.writeVarintField(3, obj.wallMs);
  if (obj.memoryPressurePermille) pbf.writeVarintField(4, obj.memoryPressurePermille);
  if (obj.address) pbf.writeMessage(5, writeNodeAddress, obj.address);
  if (obj.release) pbf.writeStringField(6, obj.release);
  if (obj.lags) for (const item of obj.lags) pbf.writeMessage(7, writeMemberLag, item);
  if (obj.isShuttingDown) pbf.writeBooleanField(8, obj.isShuttingDown);
  if (obj.maxMemoryBytes) pbf.writeVarintField(9, obj.maxMemoryBytes);
  if (obj.isLogFull) pbf.writeBooleanField(10, obj.isLogFull);
  if (obj.usage) pbf.writeMessage(11, writeNodeUsage, obj.usage);
  if (obj.isBusy) pbf.writeBooleanField(12, obj.isBusy);
  if (obj.isDiskFull) pbf.writeBooleanField(14, obj.isDiskFull);
  if (obj.statelessShards) pbf.writePackedVarint(13, obj.statelessShards as number[]);
  if (obj.isOnDisk) pbf.writeBooleanField(15, obj.isOnDisk);
  if (obj.capacity) pbf.writeMessage(16, writeNodeCapacity, obj.capacity);
  if (obj.validUpdates) pbf.writePackedVarint(20, obj.validUpdates as number[]);
  if (obj.isUpdateMissing) pbf.writeBooleanField(21, obj.isUpdateMissing);
  if (obj.sentinelPort) pbf.writeVarintField(22, obj.sentinelPort);
  if (obj.vitals) pbf.writeMessage(23, writeNodeVitals, obj.vitals);
  if (obj.health) pbf.writeMessage(24, writeNodeHealth, obj.health);
  if (obj.defersSyncs) pbf.writeBooleanField(25, obj.defersSyncs);
  if (obj.logSpaceBytes) pbf.writeVarintField(26, obj.logSpaceBytes);
  if (obj.isIndexing) pbf.writeBooleanField(27, obj.isIndexing);
  if (obj.elections) for (const item of obj.elections) pbf.writeMessage(30, writeElectionReport, item);
  if (obj.fullShards) pbf.writePackedVarint(31, obj.fullShards as number[]);
  if (obj.clockSteps) pbf.writeVarintField(32, obj.clockSteps);
  if (obj.heardClockSteps) pbf.writeVarintField(33, obj.heardClockSteps);
  if (obj.smallWriteBytes) pbf.writeVarintField(34, obj.smallWriteBytes);
  if (obj.isDeclining) pbf.writeBooleanField(35, obj.isDeclining);
  if (obj.abandonedIndexes) pbf.writeVarintField(36, obj.abandonedIndexes);
}

/** `NodeHealth` in proto/kvorum.proto. */
export interface NodeHealth {
  readonly problems: readonly NodeProblem[];
  readonly release: string;
  readonly freeBytes: number;
}

/** Decodes `NodeHealth`. Missing fields are zero, empty or undefined. */
export function readNodeHealth(pbf: PbfReader, end?: number, begun?: NodeHealth): NodeHealth {
  const obj: Filling<NodeHealth> = (begun as Filling<NodeHealth> | undefined) ?? {
    problems: [],
    release: "",
    freeBytes: 0,
  };
  let field: number;
  while ((field = pbf.nextField(end))) {
    if (field === 1) obj.problems.push(readNodeProblem(pbf, pbf.readVarint() + pbf.pos));
    else if (field === 2) obj.release = pbf.readString();
    else if (field === 3) obj.freeBytes = pbf.readVarint();
  }
  return obj;
}

/** Encodes `NodeHealth`, omitting zero and empty fields. */
export function writeNodeHealth(obj: NodeHealth, pbf: PbfWriter): void {
  if (obj.problems) for (const item of obj.problems) pbf.writeMessage(1, writeNodeProblem, item);
  if (obj.release) pbf.writeStringField(2, obj.release);
  if (obj.freeBytes) pbf.writeVarintField(3, obj.freeBytes);
}

/** `NodeProblem` in proto/kvorum.proto. */
export interface NodeProblem {
  readonly code: string;
  readonly severity: string;
  readonly shards: readonly number[];
  readonly summary: string;
  readonly remedy: string;
}

/** Decodes `NodeProblem`. Missing fields are zero, empty or undefined. */
export function readNodeProblem(pbf: PbfReader, end?: number): NodeProblem {
  const obj: Filling<NodeProblem> = {
    code: "",
    severity: "",
    shards: [],
    summary: "",
    remedy: "",
  };
  let field: number;
  while ((field = pbf.nextField(end))) {
    if (field === 1) obj.code = pbf.readString();
    else if (field === 2) obj.severity = pbf.readString();
    else if (field === 3) pbf.readPackedVarint(obj.shards);
    else if (field === 4) obj.summary = pbf.readString();
    else if (field === 5) obj.remedy = pbf.readString();
  }
  return obj;
}

/** Encodes `NodeProblem`, omitting zero and empty fields. */
export function writeNodeProblem(obj: NodeProblem, pbf: PbfWriter): void {
  if (obj.code) pbf.writeStringField(1, obj.code);
  if (obj.severity) pbf.writeStringField(2, obj.severity);
  if (obj.shards) pbf.writePackedVarint(3, obj.shards as number[]);
  if (obj.summary) pbf.writeStringField(4, obj.summary);
  if (obj.remedy) pbf.writeStringField(5, obj.remedy);
}

/** `ElectionReport` in proto/kvorum.proto. */
export interface ElectionReport {
  readonly shard: number;
  readonly term: number;
  readonly cause: string;
}

/** Decodes `ElectionReport`. Missing fields are zero, empty or undefined. */
export function readElectionReport(pbf: PbfReader, end?: number): ElectionReport {
  const obj: Filling<ElectionReport> = {
    shard: 0,
    term: 0,
    cause: "",
  };
  let field: number;
  while ((field = pbf.nextField(end))) {
    if (field === 1) obj.shard = pbf.readVarint();
    else if (field === 2) obj.term = pbf.readVarint();
    else if (field === 3) obj.cause = pbf.readString();
  }
  return obj;
}

/** Encodes `ElectionReport`, omitting zero and empty fields. */
export function writeElectionReport(obj: ElectionReport, pbf: PbfWriter): void {
  if (obj.shard) pbf.writeVarintField(1, obj.shard);
  if (obj.term) pbf.writeVarintField(2, obj.term);
  if (obj.cause) pbf.writeStringField(3, obj.cause);
}

/** `NodeVitals` in proto/kvorum.proto. */
export interface NodeVitals {
  readonly sickness: number;
  readonly stalledMs: number;
  readonly stalledShards: readonly number[];
  readonly walUsec: number;
  readonly readUsec: number;
  readonly fileUsec: number;
  readonly cpuUsec: number;
  readonly linkUsec: number;
  readonly sentMs: number;
  readonly echoMs: number;
}

/** Decodes `NodeVitals`. Missing fields are zero, empty or undefined. */
export function readNodeVitals(pbf: PbfReader, end?: number, begun?: NodeVitals): NodeVitals {
  const obj: Filling<NodeVitals> = (begun as Filling<NodeVitals> | undefined) ?? {
    sickness: 0,
    stalledMs: 0,
    stalledShards: [],
    walUsec: 0,
    readUsec: 0,
    fileUsec: 0,
    cpuUsec: 0,
    linkUsec: 0,
    sentMs: 0,
    echoMs: 0,
  };
  let field: number;
  while ((field = pbf.nextField(end))) {
    if (field === 1) obj.sickness = pbf.readVarint();
    else if (field === 2) obj.stalledMs = pbf.readVarint();
    else if (field === 3) pbf.readPackedVarint(obj.stalledShards);
    else if (field === 4) obj.walUsec = pbf.readVarint();
    else if (field === 5) obj.readUsec = pbf.readVarint();
    else if (field === 6) obj.fileUsec = pbf.readVarint();
    else if (field === 7) obj.cpuUsec = pbf.readVarint();
    else if (field === 8) obj.linkUsec = pbf.readVarint();
    else if (field === 9) obj.sentMs = pbf.readVarint();
    else if (field === 10) obj.echoMs = pbf.readVarint();
  }
  return obj;
}

/** Encodes `NodeVitals`, omitting zero and empty fields. */
export function writeNodeVitals(obj: NodeVitals, pbf: PbfWriter): void {
  if (obj.sickness) pbf.writeVarintField(1, obj.sickness);
  if (obj.stalledMs) pbf.writeVarintField(2, obj.stalledMs);
  if (obj.stalledShards) pbf.writePackedVarint(3, obj.stalledShards as number[]);
  if (obj.walUsec) pbf.writeVarintField(4, obj.walUsec);
  if (obj.readUsec) pbf.writeVarintField(5, obj.readUsec);
  if (obj.fileUsec) pbf.writeVarintField(6, obj.fileUsec);
  if (obj.cpuUsec) pbf.writeVarintField(7, obj.cpuUsec);
  if (obj.linkUsec) pbf.writeVarintField(8, obj.linkUsec);
  if (obj.sentMs) pbf.writeVarintField(9, obj.sentMs);
  if (obj.echoMs) pbf.writeVarintField(10, obj.echoMs);
}

/** `NodeCapacity` in proto/kvorum.proto. */
export interface NodeCapacity {
  readonly bytes: number;
  readonly heldBytes: number;
  readonly leftMs: number;
  readonly cores: number;
}

/** Decodes `NodeCapacity`. Missing fields are zero, empty or undefined. */
export function readNodeCapacity(pbf: PbfReader, end?: number, begun?: NodeCapacity): NodeCapacity {
  const obj: Filling<NodeCapacity> = (begun as Filling<NodeCapacity> | undefined) ?? {
    bytes: 0,
    heldBytes: 0,
    leftMs: 0,
    cores: 0,
  };
  let field: number;
  while ((field = pbf.nextField(end))) {
    if (field === 1) obj.bytes = pbf.readVarint();
    else if (field === 2) obj.heldBytes = pbf.readVarint();
    else if (field === 3) obj.leftMs = pbf.readVarint();
    else if (field === 4) obj.cores = pbf.readVarint();
  }
  return obj;
}

/** Encodes `NodeCapacity`, omitting zero and empty fields. */
export function writeNodeCapacity(obj: NodeCapacity, pbf: PbfWriter): void {
  if (obj.bytes) pbf.writeVarintField(1, obj.bytes);
  if (obj.heldBytes) pbf.writeVarintField(2, obj.heldBytes);
  if (obj.leftMs) pbf.writeVarintField(3, obj.leftMs);
  if (obj.cores) pbf.writeVarintField(4, obj.cores);
}

/** `NodeUsage` in proto/kvorum.proto. */
export interface NodeUsage {
  readonly commandsPerSecond: number;
  readonly inputBytesPerSecond: number;
  readonly outputBytesPerSecond: number;
  readonly clients: number;
  readonly waitingClients: number;
  readonly hits: number;
  readonly misses: number;
  readonly residentBytes: number;
  readonly dataBytes: number;
  readonly logBytes: number;
  readonly busyPermille: number;
  readonly maxBytes: number;
  readonly traffic: readonly TrafficInterval[];
  readonly logUsedBytes: number;
}

/** Decodes `NodeUsage`. Missing fields are zero, empty or undefined. */
export function readNodeUsage(pbf: PbfReader, end?: number, begun?: NodeUsage): NodeUsage {
  const obj: Filling<NodeUsage> = (begun as Filling<NodeUsage> | undefined) ?? {
    commandsPerSecond: 0,
    inputBytesPerSecond: 0,
    outputBytesPerSecond: 0,
    clients: 0,
    waitingClients: 0,
    hits: 0,
    misses: 0,
    residentBytes: 0,
    dataBytes: 0,
    logBytes: 0,
    busyPermille: 0,
    maxBytes: 0,
    traffic: [],
    logUsedBytes: 0,
  };
  let field: number;
  while ((field = pbf.nextField(end))) {
    if (field === 1) obj.commandsPerSecond = pbf.readVarint();
    else if (field === 2) obj.inputBytesPerSecond = pbf.readVarint();
    else if (field === 3) obj.outputBytesPerSecond = pbf.readVarint();
    else if (field === 4) obj.clients = pbf.readVarint();
    else if (field === 5) obj.waitingClients = pbf.readVarint();
    else if (field === 6) obj.hits = pbf.readVarint();
    else if (field === 7) obj.misses = pbf.readVarint();
    else if (field === 8) obj.residentBytes = pbf.readVarint();
    else if (field === 9) obj.dataBytes = pbf.readVarint();
    else if (field === 10) obj.logBytes = pbf.readVarint();
    else if (field === 11) obj.busyPermille = pbf.readVarint();
    else if (field === 12) obj.maxBytes = pbf.readVarint();
    else if (field === 15) obj.traffic.push(readTrafficInterval(pbf, pbf.readVarint() + pbf.pos));
    else if (field === 16) obj.logUsedBytes = pbf.readVarint();
  }
  return obj;
}

/** Encodes `NodeUsage`, omitting zero and empty fields. */
export function writeNodeUsage(obj: NodeUsage, pbf: PbfWriter): void {
  if (obj.commandsPerSecond) pbf.writeVarintField(1, obj.commandsPerSecond);
  if (obj.inputBytesPerSecond) pbf.writeVarintField(2, obj.inputBytesPerSecond);
  if (obj.outputBytesPerSecond) pbf.writeVarintField(3, obj.outputBytesPerSecond);
  if (obj.clients) pbf.writeVarintField(4, obj.clients);
  if (obj.waitingClients) pbf.writeVarintField(5, obj.waitingClients);
  if (obj.hits) pbf.writeVarintField(6, obj.hits);
  if (obj.misses) pbf.writeVarintField(7, obj.misses);
  if (obj.residentBytes) pbf.writeVarintField(8, obj.residentBytes);
  if (obj.dataBytes) pbf.writeVarintField(9, obj.dataBytes);
  if (obj.logBytes) pbf.writeVarintField(10, obj.logBytes);
  if (obj.busyPermille) pbf.writeVarintField(11, obj.busyPermille);
  if (obj.maxBytes) pbf.writeVarintField(12, obj.maxBytes);
  if (obj.traffic) for (const item of obj.traffic) pbf.writeMessage(15, writeTrafficInterval, item);
  if (obj.logUsedBytes) pbf.writeVarintField(16, obj.logUsedBytes);
}

/** `TrafficInterval` in proto/kvorum.proto. */
export interface TrafficInterval {
  readonly sequence: number;
  readonly ms: number;
  readonly commands: number;
  readonly errors: readonly ErrorCount[];
  readonly waiting: number;
  readonly waitedMs: number;
  readonly inputBytes: number;
  readonly outputBytes: number;
  readonly replyTimes: readonly number[];
  readonly writeTimes: readonly number[];
  readonly runTimes: readonly number[];
}

/** Decodes `TrafficInterval`. Missing fields are zero, empty or undefined. */
export function readTrafficInterval(pbf: PbfReader, end?: number): TrafficInterval {
  const obj: Filling<TrafficInterval> = {
    sequence: 0,
    ms: 0,
    commands: 0,
    errors: [],
    waiting: 0,
    waitedMs: 0,
    inputBytes: 0,
    outputBytes: 0,
    replyTimes: [],
    writeTimes: [],
    runTimes: [],
  };
  let field: number;
  while ((field = pbf.nextField(end))) {
    if (field === 1) obj.sequence = pbf.readVarint();
    else if (field === 2) obj.ms = pbf.readVarint();
    else if (field === 3) obj.commands = pbf.readVarint();
    else if (field === 4) obj.errors.push(readErrorCount(pbf, pbf.readVarint() + pbf.pos));
    else if (field === 5) obj.waiting = pbf.readVarint();
    else if (field === 6) obj.waitedMs = pbf.readVarint();
    else if (field === 7) obj.inputBytes = pbf.readVarint();
    else if (field === 8) obj.outputBytes = pbf.readVarint();
    else if (field === 9) pbf.readPackedVarint(obj.replyTimes);
    else if (field === 10) pbf.readPackedVarint(obj.writeTimes);
    else if (field === 11) pbf.readPackedVarint(obj.runTimes);
  }
  return obj;
}

/** Encodes `TrafficInterval`, omitting zero and empty fields. */
export function writeTrafficInterval(obj: TrafficInterval, pbf: PbfWriter): void {
  if (obj.sequence) pbf.writeVarintField(1, obj.sequence);
  if (obj.ms) pbf.writeVarintField(2, obj.ms);
  if (obj.commands) pbf.writeVarintField(3, obj.commands);
  if (obj.errors) for (const item of obj.errors) pbf.writeMessage(4, writeErrorCount, item);
  if (obj.waiting) pbf.writeVarintField(5, obj.waiting);
  if (obj.waitedMs) pbf.writeVarintField(6, obj.waitedMs);
  if (obj.inputBytes) pbf.writeVarintField(7, obj.inputBytes);
  if (obj.outputBytes) pbf.writeVarintField(8, obj.outputBytes);
  if (obj.replyTimes) pbf.writePackedVarint(9, obj.replyTimes as number[]);
  if (obj.writeTimes) pbf.writePackedVarint(10, obj.writeTimes as number[]);
  if (obj.runTimes) pbf.writePackedVarint(11, obj.runTimes as number[]);
}

/** `ErrorCount` in proto/kvorum.proto. */
export interface ErrorCount {
  readonly code: string;
  readonly count: number;
}

/** Decodes `ErrorCount`. Missing fields are zero, empty or undefined. */
export function readErrorCount(pbf: PbfReader, end?: number): ErrorCount {
  const obj: Filling<ErrorCount> = {
    code: "",
    count: 0,
  };
  let field: number;
  while ((field = pbf.nextField(end))) {
    if (field === 1) obj.code = pbf.readString();
    else if (field === 2) obj.count = pbf.readVarint();
  }
  return obj;
}

/** Encodes `ErrorCount`, omitting zero and empty fields. */
export function writeErrorCount(obj: ErrorCount, pbf: PbfWriter): void {
  if (obj.code) pbf.writeStringField(1, obj.code);
  if (obj.count) pbf.writeVarintField(2, obj.count);
}

/** `MemberLag` in proto/kvorum.proto. */
export interface MemberLag {
  readonly nodeId: number;
  readonly bytes: number;
  readonly ms: number;
}

/** Decodes `MemberLag`. Missing fields are zero, empty or undefined. */
export function readMemberLag(pbf: PbfReader, end?: number): MemberLag {
  const obj: Filling<MemberLag> = {
    nodeId: 0,
    bytes: 0,
    ms: 0,
  };
  let field: number;
  while ((field = pbf.nextField(end))) {
    if (field === 1) obj.nodeId = pbf.readVarint();
    else if (field === 2) obj.bytes = pbf.readVarint();
    else if (field === 3) obj.ms = pbf.readVarint();
  }
  return obj;
}

/** Encodes `MemberLag`, omitting zero and empty fields. */
export function writeMemberLag(obj: MemberLag, pbf: PbfWriter): void {
  if (obj.nodeId) pbf.writeVarintField(1, obj.nodeId);
  if (obj.bytes) pbf.writeVarintField(2, obj.bytes);
  if (obj.ms) pbf.writeVarintField(3, obj.ms);
}

/** `Member` in proto/kvorum.proto. */
export interface Member {
  readonly nodeId: number;
  readonly incarnation: number;
  readonly address: NodeAddress | undefined;
  readonly zone: string;
  readonly hostLabel: string;
  readonly isReplica: boolean;
}

/** Decodes `Member`. Missing fields are zero, empty or undefined. */
export function readMember(pbf: PbfReader, end?: number): Member {
  const obj: Filling<Member> = {
    nodeId: 0,
    incarnation: 0,
    address: undefined,
    zone: "",
    hostLabel: "",
    isReplica: false,
  };
  let field: number;
  while ((field = pbf.nextField(end))) {
    if (field === 1) obj.nodeId = pbf.readVarint();
    else if (field === 2) obj.incarnation = pbf.readVarint();
    else if (field === 3) obj.address = readNodeAddress(pbf, pbf.readVarint() + pbf.pos, obj.address);
    else if (field === 4) obj.zone = pbf.readString();
    else if (field === 5) obj.hostLabel = pbf.readString();
    else if (field === 6) obj.isReplica = pbf.readBoolean();
  }
  return obj;
}

/** Encodes `Member`, omitting zero and empty fields. */
export function writeMember(obj: Member, pbf: PbfWriter): void {
  if (obj.nodeId) pbf.writeVarintField(1, obj.nodeId);
  if (obj.incarnation) pbf.writeVarintField(2, obj.incarnation);
  if (obj.address) pbf.writeMessage(3, writeNodeAddress, obj.address);
  if (obj.zone) pbf.writeStringField(4, obj.zone);
  if (obj.hostLabel) pbf.writeStringField(5, obj.hostLabel);
  if (obj.isReplica) pbf.writeBooleanField(6, obj.isReplica);
}

/** `JoinRequest` in proto/kvorum.proto. */
export interface JoinRequest {
  readonly nodeId: number;
  readonly incarnation: number;
  readonly address: NodeAddress | undefined;
  readonly zone: string;
  readonly hostLabel: string;
  readonly release: string;
  readonly token: string;
  readonly isReplica: boolean;
  readonly lacksPassword: boolean;
}

/** Decodes `JoinRequest`. Missing fields are zero, empty or undefined. */
export function readJoinRequest(pbf: PbfReader, end?: number): JoinRequest {
  const obj: Filling<JoinRequest> = {
    nodeId: 0,
    incarnation: 0,
    address: undefined,
    zone: "",
    hostLabel: "",
    release: "",
    token: "",
    isReplica: false,
    lacksPassword: false,
  };
  let field: number;
  while ((field = pbf.nextField(end))) {
    if (field === 1) obj.nodeId = pbf.readVarint();
    else if (field === 2) obj.incarnation = pbf.readVarint();
    else if (field === 3) obj.address = readNodeAddress(pbf, pbf.readVarint() + pbf.pos, obj.address);
    else if (field === 4) obj.zone = pbf.readString();
    else if (field === 5) obj.hostLabel = pbf.readString();
    else if (field === 6) obj.release = pbf.readString();
    else if (field === 7) obj.token = pbf.readString();
    else if (field === 8) obj.isReplica = pbf.readBoolean();
    else if (field === 9) obj.lacksPassword = pbf.readBoolean();
  }
  return obj;
}

/** Encodes `JoinRequest`, omitting zero and empty fields. */
export function writeJoinRequest(obj: JoinRequest, pbf: PbfWriter): void {
  if (obj.nodeId) pbf.writeVarintField(1, obj.nodeId);
  if (obj.incarnation) pbf.writeVarintField(2, obj.incarnation);
  if (obj.address) pbf.writeMessage(3, writeNodeAddress, obj.address);
  if (obj.zone) pbf.writeStringField(4, obj.zone);
  if (obj.hostLabel) pbf.writeStringField(5, obj.hostLabel);
  if (obj.release) pbf.writeStringField(6, obj.release);
  if (obj.token) pbf.writeStringField(7, obj.token);
  if (obj.isReplica) pbf.writeBooleanField(8, obj.isReplica);
  if (obj.lacksPassword) pbf.writeBooleanField(9, obj.lacksPassword);
}

/** `JoinReply` in proto/kvorum.proto. */
export interface JoinReply {
  readonly outcome: number;
  readonly clusterId: string;
  readonly nodeId: number;
  readonly redirect: NodeAddress | undefined;
  readonly members: readonly Member[];
  readonly detail: string;
  readonly hashSeed: readonly number[];
  readonly firstVoters: readonly number[];
}

/** Decodes `JoinReply`. Missing fields are zero, empty or undefined. */
export function readJoinReply(pbf: PbfReader, end?: number): JoinReply {
  const obj: Filling<JoinReply> = {
    outcome: 0,
    clusterId: "",
    nodeId: 0,
    redirect: undefined,
    members: [],
    detail: "",
    hashSeed: [],
    firstVoters: [],
  };
  let field: number;
  while ((field = pbf.nextField(end))) {
    if (field === 1) obj.outcome = pbf.readVarint();
    else if (field === 2) obj.clusterId = pbf.readString();
    else if (field === 3) obj.nodeId = pbf.readVarint();
    else if (field === 4) obj.redirect = readNodeAddress(pbf, pbf.readVarint() + pbf.pos, obj.redirect);
    else if (field === 5) obj.members.push(readMember(pbf, pbf.readVarint() + pbf.pos));
    else if (field === 6) obj.detail = pbf.readString();
    else if (field === 7) pbf.readPackedVarint(obj.hashSeed);
    else if (field === 8) pbf.readPackedVarint(obj.firstVoters);
  }
  return obj;
}

/** Encodes `JoinReply`, omitting zero and empty fields. */
export function writeJoinReply(obj: JoinReply, pbf: PbfWriter): void {
  if (obj.outcome) pbf.writeVarintField(1, obj.outcome);
  if (obj.clusterId) pbf.writeStringField(2, obj.clusterId);
  if (obj.nodeId) pbf.writeVarintField(3, obj.nodeId);
  if (obj.redirect) pbf.writeMessage(4, writeNodeAddress, obj.redirect);
  if (obj.members) for (const item of obj.members) pbf.writeMessage(5, writeMember, item);
  if (obj.detail) pbf.writeStringField(6, obj.detail);
  if (obj.hashSeed) pbf.writePackedVarint(7, obj.hashSeed as number[]);
  if (obj.firstVoters) pbf.writePackedVarint(8, obj.firstVoters as number[]);
}

/** `BootstrapRequest` in proto/kvorum.proto. */
export interface BootstrapRequest {
  readonly bootstrapId: string;
  readonly candidate: number;
  readonly expect: number;
  readonly address: NodeAddress | undefined;
}

/** Decodes `BootstrapRequest`. Missing fields are zero, empty or undefined. */
export function readBootstrapRequest(pbf: PbfReader, end?: number): BootstrapRequest {
  const obj: Filling<BootstrapRequest> = {
    bootstrapId: "",
    candidate: 0,
    expect: 0,
    address: undefined,
  };
  let field: number;
  while ((field = pbf.nextField(end))) {
    if (field === 1) obj.bootstrapId = pbf.readString();
    else if (field === 2) obj.candidate = pbf.readVarint();
    else if (field === 3) obj.expect = pbf.readVarint();
    else if (field === 4) obj.address = readNodeAddress(pbf, pbf.readVarint() + pbf.pos, obj.address);
  }
  return obj;
}

/** Encodes `BootstrapRequest`, omitting zero and empty fields. */
export function writeBootstrapRequest(obj: BootstrapRequest, pbf: PbfWriter): void {
  if (obj.bootstrapId) pbf.writeStringField(1, obj.bootstrapId);
  if (obj.candidate) pbf.writeVarintField(2, obj.candidate);
  if (obj.expect) pbf.writeVarintField(3, obj.expect);
  if (obj.address) pbf.writeMessage(4, writeNodeAddress, obj.address);
}

/** `BootstrapReply` in proto/kvorum.proto. */
export interface BootstrapReply {
  readonly outcome: number;
  readonly bootstrapId: string;
  readonly candidate: number;
  readonly clusterId: string;
  readonly address: NodeAddress | undefined;
  readonly detail: string;
}

/** Decodes `BootstrapReply`. Missing fields are zero, empty or undefined. */
export function readBootstrapReply(pbf: PbfReader, end?: number): BootstrapReply {
  const obj: Filling<BootstrapReply> = {
    outcome: 0,
    bootstrapId: "",
    candidate: 0,
    clusterId: "",
    address: undefined,
    detail: "",
  };
  let field: number;
  while ((field = pbf.nextField(end))) {
    if (field === 1) obj.outcome = pbf.readVarint();
    else if (field === 2) obj.bootstrapId = pbf.readString();
    else if (field === 3) obj.candidate = pbf.readVarint();
    else if (field === 4) obj.clusterId = pbf.readString();
    else if (field === 5) obj.address = readNodeAddress(pbf, pbf.readVarint() + pbf.pos, obj.address);
    else if (field === 6) obj.detail = pbf.readString();
  }
  return obj;
}

/** Encodes `BootstrapReply`, omitting zero and empty fields. */
export function writeBootstrapReply(obj: BootstrapReply, pbf: PbfWriter): void {
  if (obj.outcome) pbf.writeVarintField(1, obj.outcome);
  if (obj.bootstrapId) pbf.writeStringField(2, obj.bootstrapId);
  if (obj.candidate) pbf.writeVarintField(3, obj.candidate);
  if (obj.clusterId) pbf.writeStringField(4, obj.clusterId);
  if (obj.address) pbf.writeMessage(5, writeNodeAddress, obj.address);
  if (obj.detail) pbf.writeStringField(6, obj.detail);
}

/** `StatusRequest` in proto/kvorum.proto. */
export interface StatusRequest {
  readonly withShards: boolean;
  readonly address: NodeAddress | undefined;
}

/** Decodes `StatusRequest`. Missing fields are zero, empty or undefined. */
export function readStatusRequest(pbf: PbfReader, end?: number): StatusRequest {
  const obj: Filling<StatusRequest> = {
    withShards: false,
    address: undefined,
  };
  let field: number;
  while ((field = pbf.nextField(end))) {
    if (field === 1) obj.withShards = pbf.readBoolean();
    else if (field === 2) obj.address = readNodeAddress(pbf, pbf.readVarint() + pbf.pos, obj.address);
  }
  return obj;
}

/** Encodes `StatusRequest`, omitting zero and empty fields. */
export function writeStatusRequest(obj: StatusRequest, pbf: PbfWriter): void {
  if (obj.withShards) pbf.writeBooleanField(1, obj.withShards);
  if (obj.address) pbf.writeMessage(2, writeNodeAddress, obj.address);
}

/** `StatusReply` in proto/kvorum.proto. */
export interface StatusReply {
  readonly clusterId: string;
  readonly nodeId: number;
  readonly incarnation: number;
  readonly release: string;
  readonly address: NodeAddress | undefined;
  readonly ready: boolean;
  readonly members: readonly Member[];
  readonly shards: readonly ShardStatus[];
  readonly isStarting: boolean;
  readonly readBytes: number;
}

/** Decodes `StatusReply`. Missing fields are zero, empty or undefined. */
export function readStatusReply(pbf: PbfReader, end?: number): StatusReply {
  const obj: Filling<StatusReply> = {
    clusterId: "",
    nodeId: 0,
    incarnation: 0,
    release: "",
    address: undefined,
    ready: false,
    members: [],
    shards: [],
    isStarting: false,
    readBytes: 0,
  };
  let field: number;
  while ((field = pbf.nextField(end))) {
    if (field === 1) obj.clusterId = pbf.readString();
    else if (field === 2) obj.nodeId = pbf.readVarint();
    else if (field === 3) obj.incarnation = pbf.readVarint();
    else if (field === 4) obj.release = pbf.readString();
    else if (field === 5) obj.address = readNodeAddress(pbf, pbf.readVarint() + pbf.pos, obj.address);
    else if (field === 6) obj.ready = pbf.readBoolean();
    else if (field === 7) obj.members.push(readMember(pbf, pbf.readVarint() + pbf.pos));
    else if (field === 8) obj.shards.push(readShardStatus(pbf, pbf.readVarint() + pbf.pos));
    else if (field === 9) obj.isStarting = pbf.readBoolean();
    else if (field === 10) obj.readBytes = pbf.readVarint();
  }
  return obj;
}

/** Encodes `StatusReply`, omitting zero and empty fields. */
export function writeStatusReply(obj: StatusReply, pbf: PbfWriter): void {
  if (obj.clusterId) pbf.writeStringField(1, obj.clusterId);
  if (obj.nodeId) pbf.writeVarintField(2, obj.nodeId);
  if (obj.incarnation) pbf.writeVarintField(3, obj.incarnation);
  if (obj.release) pbf.writeStringField(4, obj.release);
  if (obj.address) pbf.writeMessage(5, writeNodeAddress, obj.address);
  if (obj.ready) pbf.writeBooleanField(6, obj.ready);
  if (obj.members) for (const item of obj.members) pbf.writeMessage(7, writeMember, item);
  if (obj.shards) for (const item of obj.shards) pbf.writeMessage(8, writeShardStatus, item);
  if (obj.isStarting) pbf.writeBooleanField(9, obj.isStarting);
  if (obj.readBytes) pbf.writeVarintField(10, obj.readBytes);
}

/** `ShardStatus` in proto/kvorum.proto. */
export interface ShardStatus {
  readonly shard: number;
  readonly leader: number;
  readonly term: number;
  readonly commit: number;
  readonly applied: number;
  readonly firstSlot: number;
  readonly lastSlot: number;
  readonly voters: readonly number[];
  readonly learners: readonly number[];
}

/** Decodes `ShardStatus`. Missing fields are zero, empty or undefined. */
export function readShardStatus(pbf: PbfReader, end?: number): ShardStatus {
  const obj: Filling<ShardStatus> = {
    shard: 0,
    leader: 0,
    term: 0,
    commit: 0,
    applied: 0,
    firstSlot: 0,
    lastSlot: 0,
    voters: [],
    learners: [],
  };
  let field: number;
  while ((field = pbf.nextField(end))) {
    if (field === 1) obj.shard = pbf.readVarint();
    else if (field === 2) obj.leader = pbf.readVarint();
    else if (field === 3) obj.term = pbf.readVarint();
    else if (field === 4) obj.commit = pbf.readVarint();
    else if (field === 5) obj.applied = pbf.readVarint();
    else if (field === 6) obj.firstSlot = pbf.readVarint();
    else if (field === 7) obj.lastSlot = pbf.readVarint();
    else if (field === 8) pbf.readPackedVarint(obj.voters);
    else if (field === 9) pbf.readPackedVarint(obj.learners);
  }
  return obj;
}

/** Encodes `ShardStatus`, omitting zero and empty fields. */
export function writeShardStatus(obj: ShardStatus, pbf: PbfWriter): void {
  if (obj.shard) pbf.writeVarintField(1, obj.shard);
  if (obj.leader) pbf.writeVarintField(2, obj.leader);
  if (obj.term) pbf.writeVarintField(3, obj.term);
  if (obj.commit) pbf.writeVarintField(4, obj.commit);
  if (obj.applied) pbf.writeVarintField(5, obj.applied);
  if (obj.firstSlot) pbf.writeVarintField(6, obj.firstSlot);
  if (obj.lastSlot) pbf.writeVarintField(7, obj.lastSlot);
  if (obj.voters) pbf.writePackedVarint(8, obj.voters as number[]);
  if (obj.learners) pbf.writePackedVarint(9, obj.learners as number[]);
}

/** `AdminRequest` in proto/kvorum.proto. */
export interface AdminRequest {
  readonly action: number;
  readonly nodeId: number;
  readonly dryRun: boolean;
}

/** Decodes `AdminRequest`. Missing fields are zero, empty or undefined. */
export function readAdminRequest(pbf: PbfReader, end?: number): AdminRequest {
  const obj: Filling<AdminRequest> = {
    action: 0,
    nodeId: 0,
    dryRun: false,
  };
  let field: number;
  while ((field = pbf.nextField(end))) {
    if (field === 1) obj.action = pbf.readVarint();
    else if (field === 2) obj.nodeId = pbf.readVarint();
    else if (field === 3) obj.dryRun = pbf.readBoolean();
  }
  return obj;
}

/** Encodes `AdminRequest`, omitting zero and empty fields. */
export function writeAdminRequest(obj: AdminRequest, pbf: PbfWriter): void {
  if (obj.action) pbf.writeVarintField(1, obj.action);
  if (obj.nodeId) pbf.writeVarintField(2, obj.nodeId);
  if (obj.dryRun) pbf.writeBooleanField(3, obj.dryRun);
}

/** `AdminReply` in proto/kvorum.proto. */
export interface AdminReply {
  readonly outcome: number;
  readonly detail: string;
}

/** Decodes `AdminReply`. Missing fields are zero, empty or undefined. */
export function readAdminReply(pbf: PbfReader, end?: number): AdminReply {
  const obj: Filling<AdminReply> = {
    outcome: 0,
    detail: "",
  };
  let field: number;
  while ((field = pbf.nextField(end))) {
    if (field === 1) obj.outcome = pbf.readVarint();
    else if (field === 2) obj.detail = pbf.readString();
  }
  return obj;
}

/** Encodes `AdminReply`, omitting zero and empty fields. */
export function writeAdminReply(obj: AdminReply, pbf: PbfWriter): void {
  if (obj.outcome) pbf.writeVarintField(1, obj.outcome);
  if (obj.detail) pbf.writeStringField(2, obj.detail);
}

/** `FeedRequest` in proto/kvorum.proto. */
export interface FeedRequest {
  readonly request: number;
  readonly type: number;
  readonly shard: number;
  readonly afterMs: number;
  readonly afterCount: number;
  readonly waitMs: number;
  readonly untilMs: number;
  readonly untilCount: number;
  readonly database: number;
  readonly allDatabases: boolean;
  readonly cursor: number;
  readonly prefix: Uint8Array | undefined;
  readonly bytesMax: number;
  readonly part: FeedPart | undefined;
  readonly hold: FeedHold | undefined;
}

/** Decodes `FeedRequest`. Missing fields are zero, empty or undefined. */
export function readFeedRequest(pbf: PbfReader, end?: number): FeedRequest {
  const obj: Filling<FeedRequest> = {
    request: 0,
    type: 0,
    shard: 0,
    afterMs: 0,
    afterCount: 0,
    waitMs: 0,
    untilMs: 0,
    untilCount: 0,
    database: 0,
    allDatabases: false,
    cursor: 0,
    prefix: undefined,
    bytesMax: 0,
    part: undefined,
    hold: undefined,
  };
  let field: number;
  while ((field = pbf.nextField(end))) {
    if (field === 1) obj.request = pbf.readVarint();
    else if (field === 2) obj.type = pbf.readVarint();
    else if (field === 3) obj.shard = pbf.readVarint();
    else if (field === 4) obj.afterMs = pbf.readVarint();
    else if (field === 5) obj.afterCount = pbf.readVarint();
    else if (field === 6) obj.waitMs = pbf.readVarint();
    else if (field === 7) obj.untilMs = pbf.readVarint();
    else if (field === 8) obj.untilCount = pbf.readVarint();
    else if (field === 9) obj.database = pbf.readVarint();
    else if (field === 10) obj.allDatabases = pbf.readBoolean();
    else if (field === 11) obj.cursor = pbf.readVarint();
    else if (field === 12) obj.prefix = pbf.readBytes();
    else if (field === 13) obj.bytesMax = pbf.readVarint();
    else if (field === 14) obj.part = readFeedPart(pbf, pbf.readVarint() + pbf.pos, obj.part);
    else if (field === 15) obj.hold = readFeedHold(pbf, pbf.readVarint() + pbf.pos, obj.hold);
  }
  return obj;
}

/** Encodes `FeedRequest`, omitting zero and empty fields. */
export function writeFeedRequest(obj: FeedRequest, pbf: PbfWriter): void {
  if (obj.request) pbf.writeVarintField(1, obj.request);
  if (obj.type) pbf.writeVarintField(2, obj.type);
  if (obj.shard) pbf.writeVarintField(3, obj.shard);
  if (obj.afterMs) pbf.writeVarintField(4, obj.afterMs);
  if (obj.afterCount) pbf.writeVarintField(5, obj.afterCount);
  if (obj.waitMs) pbf.writeVarintField(6, obj.waitMs);
  if (obj.untilMs) pbf.writeVarintField(7, obj.untilMs);
  if (obj.untilCount) pbf.writeVarintField(8, obj.untilCount);
  if (obj.database) pbf.writeVarintField(9, obj.database);
  if (obj.allDatabases) pbf.writeBooleanField(10, obj.allDatabases);
  if (obj.cursor) pbf.writeVarintField(11, obj.cursor);
  if (obj.prefix != null) pbf.writeBytesField(12, obj.prefix);
  if (obj.bytesMax) pbf.writeVarintField(13, obj.bytesMax);
  if (obj.part) pbf.writeMessage(14, writeFeedPart, obj.part);
  if (obj.hold) pbf.writeMessage(15, writeFeedHold, obj.hold);
}

/** `FeedHold` in proto/kvorum.proto. */
export interface FeedHold {
  readonly timeMs: number;
}

/** Decodes `FeedHold`. Missing fields are zero, empty or undefined. */
export function readFeedHold(pbf: PbfReader, end?: number, begun?: FeedHold): FeedHold {
  const obj: Filling<FeedHold> = (begun as Filling<FeedHold> | undefined) ?? {
    timeMs: 0,
  };
  let field: number;
  while ((field = pbf.nextField(end))) {
    if (field === 1) obj.timeMs = pbf.readVarint();
  }
  return obj;
}

/** Encodes `FeedHold`, omitting zero and empty fields. */
export function writeFeedHold(obj: FeedHold, pbf: PbfWriter): void {
  if (obj.timeMs) pbf.writeVarintField(1, obj.timeMs);
}

/** `FeedPart` in proto/kvorum.proto. */
export interface FeedPart {
  readonly transfer: number;
  readonly part: number;
  readonly index: number;
}

/** Decodes `FeedPart`. Missing fields are zero, empty or undefined. */
export function readFeedPart(pbf: PbfReader, end?: number, begun?: FeedPart): FeedPart {
  const obj: Filling<FeedPart> = (begun as Filling<FeedPart> | undefined) ?? {
    transfer: 0,
    part: 0,
    index: 0,
  };
  let field: number;
  while ((field = pbf.nextField(end))) {
    if (field === 1) obj.transfer = pbf.readVarint();
    else if (field === 2) obj.part = pbf.readVarint();
    else if (field === 3) obj.index = pbf.readVarint();
  }
  return obj;
}

/** Encodes `FeedPart`, omitting zero and empty fields. */
export function writeFeedPart(obj: FeedPart, pbf: PbfWriter): void {
  if (obj.transfer) pbf.writeVarintField(1, obj.transfer);
  if (obj.part) pbf.writeVarintField(2, obj.part);
  if (obj.index) pbf.writeVarintField(3, obj.index);
}

/** `FeedReply` in proto/kvorum.proto. */
export interface FeedReply {
  readonly request: number;
  readonly isKnown: boolean;
  readonly hlcMs: number;
  readonly untilMs: number;
  readonly untilCount: number;
  readonly cursor: number;
  readonly ranges: readonly number[];
  readonly data: Uint8Array | undefined;
}

/** Decodes `FeedReply`. Missing fields are zero, empty or undefined. */
export function readFeedReply(pbf: PbfReader, end?: number): FeedReply {
  const obj: Filling<FeedReply> = {
    request: 0,
    isKnown: false,
    hlcMs: 0,
    untilMs: 0,
    untilCount: 0,
    cursor: 0,
    ranges: [],
    data: undefined,
  };
  let field: number;
  while ((field = pbf.nextField(end))) {
    if (field === 1) obj.request = pbf.readVarint();
    else if (field === 2) obj.isKnown = pbf.readBoolean();
    else if (field === 3) obj.hlcMs = pbf.readVarint();
    else if (field === 4) obj.untilMs = pbf.readVarint();
    else if (field === 5) obj.untilCount = pbf.readVarint();
    else if (field === 6) obj.cursor = pbf.readVarint();
    else if (field === 7) pbf.readPackedVarint(obj.ranges);
    else if (field === 15) obj.data = pbf.readBytes();
  }
  return obj;
}

/** Encodes `FeedReply`, omitting zero and empty fields. */
export function writeFeedReply(obj: FeedReply, pbf: PbfWriter): void {
  if (obj.request) pbf.writeVarintField(1, obj.request);
  if (obj.isKnown) pbf.writeBooleanField(2, obj.isKnown);
  if (obj.hlcMs) pbf.writeVarintField(3, obj.hlcMs);
  if (obj.untilMs) pbf.writeVarintField(4, obj.untilMs);
  if (obj.untilCount) pbf.writeVarintField(5, obj.untilCount);
  if (obj.cursor) pbf.writeVarintField(6, obj.cursor);
  if (obj.ranges) pbf.writePackedVarint(7, obj.ranges as number[]);
  if (obj.data != null) pbf.writeBytesField(15, obj.data);
}

/** `TimestampQuery` in proto/kvorum.proto. */
export interface TimestampQuery {
  readonly request: number;
  readonly isReply: boolean;
  readonly hlcMs: number;
}

/** Decodes `TimestampQuery`. Missing fields are zero, empty or undefined. */
export function readTimestampQuery(pbf: PbfReader, end?: number): TimestampQuery {
  const obj: Filling<TimestampQuery> = {
    request: 0,
    isReply: false,
    hlcMs: 0,
  };
  let field: number;
  while ((field = pbf.nextField(end))) {
    if (field === 1) obj.request = pbf.readVarint();
    else if (field === 2) obj.isReply = pbf.readBoolean();
    else if (field === 3) obj.hlcMs = pbf.readVarint();
  }
  return obj;
}

/** Encodes `TimestampQuery`, omitting zero and empty fields. */
export function writeTimestampQuery(obj: TimestampQuery, pbf: PbfWriter): void {
  if (obj.request) pbf.writeVarintField(1, obj.request);
  if (obj.isReply) pbf.writeBooleanField(2, obj.isReply);
  if (obj.hlcMs) pbf.writeVarintField(3, obj.hlcMs);
}

/** `RepairRequest` in proto/kvorum.proto. */
export interface RepairRequest {
  readonly request: number;
  readonly shard: number;
  readonly database: number;
  readonly slot: number;
  readonly hashFrom: number;
  readonly hashEnd: number;
  readonly version: number;
  readonly count: number;
  readonly requesterVersion: number;
  readonly flushVersion: number;
  readonly page: RepairPage | undefined;
}

/** Decodes `RepairRequest`. Missing fields are zero, empty or undefined. */
export function readRepairRequest(pbf: PbfReader, end?: number): RepairRequest {
  const obj: Filling<RepairRequest> = {
    request: 0,
    shard: 0,
    database: 0,
    slot: 0,
    hashFrom: 0,
    hashEnd: 0,
    version: 0,
    count: 0,
    requesterVersion: 0,
    flushVersion: 0,
    page: undefined,
  };
  let field: number;
  while ((field = pbf.nextField(end))) {
    if (field === 1) obj.request = pbf.readVarint();
    else if (field === 2) obj.shard = pbf.readVarint();
    else if (field === 3) obj.database = pbf.readVarint();
    else if (field === 4) obj.slot = pbf.readVarint();
    else if (field === 5) obj.hashFrom = pbf.readVarint();
    else if (field === 6) obj.hashEnd = pbf.readVarint();
    else if (field === 7) obj.version = pbf.readVarint();
    else if (field === 8) obj.count = pbf.readVarint();
    else if (field === 9) obj.requesterVersion = pbf.readVarint();
    else if (field === 10) obj.flushVersion = pbf.readVarint();
    else if (field === 11) obj.page = readRepairPage(pbf, pbf.readVarint() + pbf.pos, obj.page);
  }
  return obj;
}

/** Encodes `RepairRequest`, omitting zero and empty fields. */
export function writeRepairRequest(obj: RepairRequest, pbf: PbfWriter): void {
  if (obj.request) pbf.writeVarintField(1, obj.request);
  if (obj.shard) pbf.writeVarintField(2, obj.shard);
  if (obj.database) pbf.writeVarintField(3, obj.database);
  if (obj.slot) pbf.writeVarintField(4, obj.slot);
  if (obj.hashFrom) pbf.writeVarintField(5, obj.hashFrom);
  if (obj.hashEnd) pbf.writeVarintField(6, obj.hashEnd);
  if (obj.version) pbf.writeVarintField(7, obj.version);
  if (obj.count) pbf.writeVarintField(8, obj.count);
  if (obj.requesterVersion) pbf.writeVarintField(9, obj.requesterVersion);
  if (obj.flushVersion) pbf.writeVarintField(10, obj.flushVersion);
  if (obj.page) pbf.writeMessage(11, writeRepairPage, obj.page);
}

/** `RepairPage` in proto/kvorum.proto. */
export interface RepairPage {
  readonly tree: number;
  readonly treeCount: number;
  readonly index: number;
  readonly count: number;
  readonly bytes: number;
  readonly checksum: number;
  readonly start: Uint8Array | undefined;
}

/** Decodes `RepairPage`. Missing fields are zero, empty or undefined. */
export function readRepairPage(pbf: PbfReader, end?: number, begun?: RepairPage): RepairPage {
  const obj: Filling<RepairPage> = (begun as Filling<RepairPage> | undefined) ?? {
    tree: 0,
    treeCount: 0,
    index: 0,
    count: 0,
    bytes: 0,
    checksum: 0,
    start: undefined,
  };
  let field: number;
  while ((field = pbf.nextField(end))) {
    if (field === 1) obj.tree = pbf.readVarint();
    else if (field === 2) obj.treeCount = pbf.readVarint();
    else if (field === 3) obj.index = pbf.readVarint();
    else if (field === 4) obj.count = pbf.readVarint();
    else if (field === 5) obj.bytes = pbf.readVarint();
    else if (field === 6) obj.checksum = pbf.readVarint();
    else if (field === 7) obj.start = pbf.readBytes();
  }
  return obj;
}

/** Encodes `RepairPage`, omitting zero and empty fields. */
export function writeRepairPage(obj: RepairPage, pbf: PbfWriter): void {
  if (obj.tree) pbf.writeVarintField(1, obj.tree);
  if (obj.treeCount) pbf.writeVarintField(2, obj.treeCount);
  if (obj.index) pbf.writeVarintField(3, obj.index);
  if (obj.count) pbf.writeVarintField(4, obj.count);
  if (obj.bytes) pbf.writeVarintField(5, obj.bytes);
  if (obj.checksum) pbf.writeVarintField(6, obj.checksum);
  if (obj.start != null) pbf.writeBytesField(7, obj.start);
}

/** `RepairReply` in proto/kvorum.proto. */
export interface RepairReply {
  readonly request: number;
  readonly shard: number;
  readonly outcome: number;
  readonly records: Uint8Array | undefined;
}

/** Decodes `RepairReply`. Missing fields are zero, empty or undefined. */
export function readRepairReply(pbf: PbfReader, end?: number): RepairReply {
  const obj: Filling<RepairReply> = {
    request: 0,
    shard: 0,
    outcome: 0,
    records: undefined,
  };
  let field: number;
  while ((field = pbf.nextField(end))) {
    if (field === 1) obj.request = pbf.readVarint();
    else if (field === 2) obj.shard = pbf.readVarint();
    else if (field === 3) obj.outcome = pbf.readVarint();
    else if (field === 15) obj.records = pbf.readBytes();
  }
  return obj;
}

/** Encodes `RepairReply`, omitting zero and empty fields. */
export function writeRepairReply(obj: RepairReply, pbf: PbfWriter): void {
  if (obj.request) pbf.writeVarintField(1, obj.request);
  if (obj.shard) pbf.writeVarintField(2, obj.shard);
  if (obj.outcome) pbf.writeVarintField(3, obj.outcome);
  if (obj.records != null) pbf.writeBytesField(15, obj.records);
}
