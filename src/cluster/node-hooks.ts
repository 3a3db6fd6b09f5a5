// The interfaces through which a node calls the two components that are built on top of it: the
// membership and the server. Each of them attaches once, before the node starts.

/** What a node needs from the membership. */
export interface MembershipHooks {
  /** Called when members, their roles or the connections to them may have changed. */
  onChange(): void;
  /** Whether an operation is waiting for the next tick. */
  readonly awaitsTick: boolean;
  /** Called at the end of each tick of the node. */
  onTick(): void;
}

/** What a node needs from the server that handles its clients. */
export interface ServerHooks {
  /** Lets blocked clients retry, because entries were applied. */
  wakeClients(): void;
  /** Sends the written replies. Returns true if it has kept some, as in `ReplyBatcher.flush`. */
  flushReplies(mayKeep: boolean): boolean;
  /** Whether expiration and eviction are suspended, as they are in a standby cluster. */
  isExpirySuspended(): boolean;
  isStandby(): boolean;
}
