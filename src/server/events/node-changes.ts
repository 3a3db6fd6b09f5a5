// Detects the events of nodes: membership, reachability, sickness, and this node's storage.
import type { Observation } from "./observation.ts";
import type { ObservedChange } from "./types.ts";

function nodeChange(level: ObservedChange["level"], id: number, text: string): ObservedChange {
  return { kind: "node", level, text: `Node ${id} ${text}` };
}

/**
 * Yields the changes of the member list, and of the status of each member.
 *
 * @param down The nodes that were seen going down, which this function updates. Any other node that
 *   comes up has just connected for the first time.
 */
export function* memberChanges(
  down: Set<number>,
  before: Observation,
  now: Observation,
): Generator<ObservedChange> {
  const known = new Map(before.nodes.map((node) => [node.id, node]));
  for (const { id, isOnline, isVoter } of now.nodes) {
    const old = known.get(id);
    known.delete(id);
    if (old === undefined) yield nodeChange("info", id, "joined");
    else if (old.isOnline && !isOnline) {
      down.add(id);
      yield nodeChange("warn", id, "is down");
    } else if (!old.isOnline && isOnline) {
      yield nodeChange("info", id, down.delete(id) ? "is up again" : "is up");
    }
    if (isVoter && old?.isVoter === false)
      yield nodeChange("info", id, "caught up and is now a voter");
    const [wasDrained, isDrained] = [before, now].map(({ plan }) => plan.drained?.includes(id));
    if (isDrained && !wasDrained) yield nodeChange("info", id, "is being drained");
    if (wasDrained && !isDrained) yield nodeChange("info", id, "is no longer drained");
    if (now.plan.lost?.includes(id) && !before.plan.lost?.includes(id)) {
      const reason = "It has been down for longer than down-after";
      yield { ...nodeChange("warn", id, "counts as lost"), kind: "repair", cause: "lost", reason };
    }
  }
  for (const id of known.keys()) {
    down.delete(id);
    yield nodeChange("warn", id, "was removed");
  }
}

/**
 * @param sick The last known sickness of each sick node, which this function updates. A sick node
 *   that stops reporting has not recovered.
 */
export function* sicknessChanges(
  sick: Map<number, string>,
  now: Observation,
): Generator<ObservedChange> {
  for (const [id, sickness] of now.sickness) {
    if (sickness === "") {
      if (sick.delete(id)) yield nodeChange("info", id, "has recovered and can lead again");
    } else if (sick.get(id) !== sickness) {
      sick.set(id, sickness);
      yield { ...nodeChange("warn", id, "is sick"), cause: "sick", reason: `It has a ${sickness}` };
    }
  }
}

/** Yields the events of this node's own disk. */
export function* storageChanges(before: Observation, now: Observation): Generator<ObservedChange> {
  const kind = "storage";
  if (before.isLogHealthy && !now.isLogHealthy)
    yield { kind, level: "error", text: "The disk is full, so this node rejects writes" };
  if (!before.isLogHealthy && now.isLogHealthy)
    yield { kind, level: "info", text: "The disk has free space again" };
  if (now.snapshot.lastAtMs !== before.snapshot.lastAtMs) {
    yield now.snapshot.lastOk
      ? { kind, level: "info", text: "A snapshot was written", plural: "snapshots were written" }
      : { kind, level: "error", text: "A snapshot failed", plural: "snapshots failed" };
  }
  const count = now.repairedEntries - before.repairedEntries;
  if (count === 0) return;
  const text = `This node repaired ${count} corrupt value log ${count === 1 ? "entry" : "entries"}`;
  yield { kind: "repair", level: "warn", text, plural: "repairs of this node's value log" };
}
