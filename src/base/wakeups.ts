// How the rare events of a shard reach the round, which would otherwise have to ask for each of
// them after every entry. See "The path of a write" in ARCHITECTURE.md.

/** The components that the round skips unless their bit is raised. */
export const Wakeup = {
  /** The slot gate: a slot is locked or has migrated, or an operation waits for a lock. */
  slotGate: 1,
  /** The node's slot map: the recorded owner of a slot has changed. */
  slotMap: 2,
  /** The placement plan: the system data has changed. */
  systemData: 4,
  /** The releaser: a stream has delayed entries. */
  timers: 8,
  /** Eviction and the memory budget of writes: a limit on memory may apply. */
  memory: 16,
  /** The compaction of the keyspace: memory has been freed, or is about to be. */
  garbage: 32,
} as const;

/**
 * Whatever changes the state raises a bit, and the bit's component clears it once it has nothing
 * left to do. Raising a bit needlessly is harmless. A strict invariant checks each clear bit.
 */
export class Wakeups {
  /** A new state, such as that of a snapshot, starts with all bits raised. */
  raised: number = ~0;

  raise(bits: number): void {
    this.raised |= bits;
  }

  clear(bits: number): void {
    this.raised &= ~bits;
  }
}
