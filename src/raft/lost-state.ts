// A member whose log is whole and whose state is not: what was applied is damaged. It keeps its
// vote and goes on taking entries; a leader's state takes the place of its own.
import { failpoints } from "../base/failpoints.ts";
import { resign } from "./membership-change.ts";
import { becomeFollower } from "./roles.ts";
import type { RaftState } from "./state.ts";
import { Role, type SnapshotMark } from "./types.ts";
import { invariant } from "../base/invariant.ts";

/** Nothing is applied any more, and this member leads nobody until it has a state again. */
export function loseState(raft: RaftState): void {
  if (raft.isStateLost) return;
  raft.isStateLost = true;
  failpoints.reached?.("raft.state.lost");
  if (raft.role === Role.leader) resign(raft);
  else if (raft.role !== Role.follower) becomeFollower(raft, raft.term, 0);
}

/** Whether a state can take the place of the lost one: the log goes on from it. */
export function mayReplaceState(raft: RaftState, { index, term }: SnapshotMark): boolean {
  if (!raft.isStateLost || index < raft.applied || index > raft.commit) return false;
  return raft.log.termAt(index) === term;
}

/** Takes a state over whose entries this log has: the log stays as it is. */
export function replaceState(raft: RaftState, mark: SnapshotMark): void {
  invariant(
    mayReplaceState(raft, mark),
    "only a lost state is replaced, by one that the log continues",
  );
  raft.isStateLost = false;
  raft.applying = mark.index;
  raft.applyingBytes = 0;
  raft.confIndexes = raft.confIndexes.filter((index) => index > mark.index);
  raft.stateToInstall = mark;
  raft.installing = mark.index;
  raft.confIndex = mark.index;
  raft.members.install(mark.conf, mark.index + 1);
  failpoints.reached?.("raft.state.replaced");
}
