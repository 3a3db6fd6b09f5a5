// Pins the numbers that are stored on disk or sent between nodes. A changed number breaks existing
// data or upgrades, so add pins but never edit their numbers. The command IDs are pinned in
// src/commands/table.test.ts, and the events of the change feed in change-recorder.test.ts.
import { expect, test } from "vitest";
import { COMPRESSIONS } from "../../src/base/compression.ts";
import { BlockFlag } from "../../src/cluster/changefeed/change-file.ts";
import { ChannelScope } from "../../src/cluster/pubsub/channel-relay.ts";
import { ReadPurpose } from "../../src/commands/internal/read-keys.ts";
import { LookupStatus } from "../../src/commands/internal/reply-lookup.ts";
import { ScriptFlag } from "../../src/commands/internal/script.ts";
import { TxnStatus } from "../../src/commands/internal/txn-format.ts";
import { RdbKvorumType } from "../../src/commands/rdb/rdb-format.ts";
import {
  ClaimQueue,
  GroupSection,
  ProducerSection,
} from "../../src/commands/streams/stream-map-key.ts";
import { EntryType, MessageType } from "../../src/raft/types.ts";
import { Trailer } from "../../src/replica/apply/session-format.ts";
import { Section } from "../../src/replica/snapshots/snapshot-file.ts";
import { RecordType } from "../../src/storage/keyspace.ts";
import { ChunkItem, PagePart } from "../../src/storage/snapshots/format.ts";
import {
  AdminAction,
  AdminOutcome,
  BootstrapOutcome,
  FeedRequestType,
  ForwardOutcome,
  FrameType,
  JoinOutcome,
  RepairOutcome,
  SnapshotOutcome,
} from "../../src/transport/generated/messages.ts";
import { FrameFlag, RecordKind } from "../../src/wal/wal-format.ts";

const TABLES: readonly (readonly [name: string, table: object, pins: string])[] = [
  ["BlockFlag", BlockFlag, "begins=1 closes=2 ends=4"],
  ["ChannelScope", ChannelScope, "channel=0 pattern=1 sharded=2"],
  ["ReadPurpose", ReadPurpose, "values=0 presence=1 use=2"],
  ["LookupStatus", LookupStatus, "unknown=0 known=1 elsewhere=2"],
  ["ScriptFlag", ScriptFlag, "onlyReads=r ignoresFullMemory=m isAtomic=a isBySha=s"],
  [
    "TxnStatus",
    TxnStatus,
    `
    done=1 finished=2 wrongShard=3 locked=4 tooLarge=5 undeclared=6 changed=8 needsAllSlots=7
    outcomeUnknown=9 pipeline=10`,
  ],
  ["RdbKvorumType", RdbKvorumType, "timedSet=200 timedSortedSet=201"],
  ["ClaimQueue", ClaimQueue, "released=0 delivered=1"],
  ["GroupSection", GroupSection, "number=0 consumers=1 consumerNames=2 end=3"],
  ["ProducerSection", ProducerSection, "metadata=0 byName=1 byProducer=2 byAge=3 end=4"],
  ["EntryType", EntryType, "normal=0 noop=1 config=2"],
  [
    "MessageType",
    MessageType,
    `
    vote=1 voteResponse=2 preVote=3 preVoteResponse=4 append=5 appendResponse=6 heartbeat=7
    heartbeatResponse=8 snapshot=9 timeoutNow=10 readIndex=11 readIndexResponse=12`,
  ],
  ["Trailer", Trailer, "nothing=0 slots=1 slotsAndRanges=2"],
  ["Section", Section, "meta=1 sessions=2 keyspace=3 end=4 leaves=5 base=6 edits=7"],
  ["RecordType", RecordType, "none=0 string=1 list=2 set=3 zset=4 hash=5 stream=6 json=7"],
  [
    "ChunkItem",
    ChunkItem,
    `
    head=1 removals=2 record=3 start=4 part=5 end=6 tree=7 shard=8 slots=9 logged=10 leaf=11
    paged=12`,
  ],
  ["PagePart", PagePart, "endOfTree=0 contents=1 stored=2"],
  ["AdminAction", AdminAction, "removeNode=0 transferLeadership=1 killScript=2 killFunction=3"],
  [
    "AdminOutcome",
    AdminOutcome,
    "adminDone=0 adminRefused=1 adminNotLeader=2 adminUncertain=3 adminNotBusy=4",
  ],
  [
    "BootstrapOutcome",
    BootstrapOutcome,
    "promised=0 promisedElsewhere=1 hasCluster=2 bootstrapRefused=3 introduced=4",
  ],
  ["FeedRequestType", FeedRequestType, "changes=0 keys=1 ranges=2"],
  ["ForwardOutcome", ForwardOutcome, "done=0 notLeader=1 uncertain=2 forwardRefused=3 moved=4"],
  [
    "FrameType",
    FrameType,
    `
    unused=0 raftMessage=1 snapshotChunk=2 snapshotStatus=3 forward=4 forwardReply=5
    nodeHeartbeat=6 joinRequest=7 joinReply=8 bootstrapRequest=9 bootstrapReply=10
    statusRequest=11 statusReply=12 adminRequest=13 adminReply=14 channelMessage=15
    channelInterest=16 channelInterestAck=17 shardUpdate=18 shardWatch=19 keyUpdate=20 nodeLoad=21
    forwardPart=22 forwardsPending=23 forwardsCanceled=24 feedRequest=25 feedReply=26
    repairRequest=27 repairReply=28 accessSync=29 leaderQuery=30 leaderQueryReply=31
    quiescentShards=32 timestampQuery=33 ping=240 pong=241 fragmentFirst=242 fragmentNext=243`,
  ],
  ["JoinOutcome", JoinOutcome, "joined=0 redirect=1 tryLater=2 joinRefused=3"],
  [
    "RepairOutcome",
    RepairOutcome,
    "repairUnavailable=0 repairSupplied=1 repairChanged=2 repairTooLarge=3",
  ],
  [
    "SnapshotOutcome",
    SnapshotOutcome,
    "receiving=0 installed=1 refused=2 wanted=3 waiting=4 elsewhere=5",
  ],
  ["FrameFlag", FrameFlag, "seal=1 open=2 close=4 relaxed=8"],
  ["RecordKind", RecordKind, "entry=1 copy=2 piece=3 hardState=4 mark=5 drop=6"],
];

test.each(TABLES)("%s has exactly the pinned values", (_name, table, pins) => {
  const values = Object.entries(table).map(([name, value]) => `${name}=${value}`);
  expect(values.toSorted()).toEqual(pins.trim().split(/\s+/).toSorted());
});

test("the compression algorithms keep their indexes", () => {
  expect(COMPRESSIONS).toEqual(["no", "lz4", "zstd"]);
});
