// Splits slots off a keyspace in a time that does not depend on the number of their keys. The data
// follows later: see `SlotAdoption` and `DetachedSlots`.
import { Wakeup } from "../../base/wakeups.ts";
import { invariant, strict } from "../../base/invariant.ts";
import { SLOT_COUNT } from "../../base/slot.ts";
import type { KeyspaceStore } from "../store.ts";
import { DetachedSlots } from "./detached-slots.ts";
import { SlotAdoption } from "./slot-adoption.ts";

/** One of the new shards of a split. */
export interface KeyspacePart {
  readonly shard: number;
  readonly slots: readonly number[];
  /** The empty keyspace that gets the slots. If it is null, their data is only deleted. */
  readonly target: KeyspaceStore | null;
}

/**
 * Gives slots of `source`, which it must own and not have locked, to new shards. Each target also
 * gets the source's record of slot owners, and continues the source's versions.
 *
 * @param ownerVersion The new ownership version of the slots.
 */
export function splitKeyspace(
  source: KeyspaceStore,
  parts: readonly KeyspacePart[],
  ownerVersion: number,
): void {
  invariant(!source.isTentative, "no shard is split during tentative writes");
  const { ownership, removals, signals } = source;
  source.freePending();
  source.adoption?.step(Infinity);
  source.detached?.finishAdoption();
  const leaving = parts.flatMap(({ slots }) => slots);
  strict.invariant?.(
    leaving.every((slot) => ownership.has(slot)),
    "a split takes only slots that its source owns",
  );
  // A snapshot omits the epoch until a slot has changed owners, so it must not change before that.
  if (leaving.length > 0) ownership.epoch++;
  for (const { shard, slots } of parts) {
    for (const slot of slots) ownership.setOwner(slot, shard, ownerVersion);
  }
  if (leaving.length > 0) (source.detached ??= new DetachedSlots(source)).detach(leaving);
  source.wakeups.raise(Wakeup.garbage);
  for (const { slots, target } of parts) {
    if (target !== null) initializeTarget(source, target, slots);
    else for (const slot of slots) source.detached!.release(slot);
  }
  if (leaving.length > 0) {
    const adoptions = parts.flatMap(({ target }) => target?.adoption ?? []);
    source.detached!.finishAdoption = () => {
      for (const adoption of adoptions.splice(0)) adoption.step(Infinity);
    };
  }
  // The observer of a target takes over the work for its slots.
  source.observer?.slotsChanged(parts.flatMap(({ slots, target }) => (target ? [] : slots)));
  for (const slot of leaving) removals[slot] = 0;
  source.writeCount++;
  if (signals.watchCount > 0) signals.signalAll();
}

function initializeTarget(
  source: KeyspaceStore,
  target: KeyspaceStore,
  slots: readonly number[],
): void {
  const [from, to] = [source.ownership, target.ownership];
  invariant(
    to.changes === 0 && target.databases.every(({ keys }) => keys === 0),
    "the target of a split is empty",
  );
  for (let slot = 0; slot < SLOT_COUNT; slot++) {
    if (from.versionOf(slot) > 0) to.setOwner(slot, from.ownerOf(slot), from.versionOf(slot));
  }
  to.versionBase = from.versionBase;
  target.nowMs = source.nowMs;
  target.writeIndex = source.writeIndex;
  target.writePosition = source.writePosition;
  target.lastFlushIndex = source.lastFlushIndex;
  target.keepsFieldOrder = source.keepsFieldOrder;
  for (const slot of slots) target.removals[slot] = source.removals[slot]!;
  if (slots.length > 0) target.adoption = new SlotAdoption(source, target, slots);
}
