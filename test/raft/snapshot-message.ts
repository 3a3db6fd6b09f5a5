// The message that begins a snapshot.
import type { Raft } from "../../src/raft/raft-core.ts";
import { MessageType } from "../../src/raft/types.ts";
import type { Message, NodeId, SnapshotMark } from "../../src/raft/types.ts";

/** What tells a follower that a snapshot is on its way, as the product sends it. */
export function snapshotMessage(core: Raft, to: NodeId, snapshot: SnapshotMark): Message {
  return {
    type: MessageType.snapshot,
    from: core.id,
    to,
    term: core.term,
    logTerm: 0,
    index: 0,
    commit: 0,
    entries: [],
    reject: false,
    rejectHint: 0,
    rejectHintTerm: 0,
    context: 0,
    round: 0,
    snapshot,
  };
}
