// Delays reads that other nodes have forwarded to this leader until their cold (offloaded) keys are
// in memory, as a session does for local reads. To the sender, this looks like a slow network,
// because each session's operations stay in order.
import { viewOf } from "../../base/bytes.ts";
import { Fifo } from "../../base/fifo.ts";
import { injectedBugs } from "../../base/injected-bugs.ts";
import { appliedCommands } from "../../commands/internal/applied-commands.ts";
import {
  decodeOperation,
  OPERATION_HEADER_BYTES,
  operationCommandId,
  operationDatabase,
} from "../../commands/internal/operation.ts";
import { Args } from "../../resp/args.ts";
import type { Forward } from "../../transport/peer-message.ts";
import { awaitKeys } from "../routing/cold-keys.ts";
import type { LocalShard } from "../local-shards.ts";

export class ColdForwards {
  /** The operations that are queued after a waiting read, by sending node, shard and session. */
  readonly #queued = new Map<string, Fifo<Forward>>();
  readonly #dispatch: (from: number, forward: Forward) => void;
  readonly #args = new Args();

  constructor(dispatch: (from: number, forward: Forward) => void) {
    this.#dispatch = dispatch;
  }

  /** Keeps an operation until it and its predecessors have their keys, unless they have them. */
  tryHold(shard: LocalShard, from: number, forward: Forward): boolean {
    const isFree = this.#queued.size === 0 || injectedBugs.diskReadOvertaken;
    const queue = isFree ? undefined : this.#queued.get(keyOf(from, forward));
    if (queue !== undefined) {
      // Prefetch, so that the keys of a pipeline are read concurrently.
      if (shard.memory.cache?.isFull === false) void this.#loadKeys(shard, forward);
      queue.push(copyOf(forward));
      return true;
    }
    const loading = this.#loadKeys(shard, forward);
    if (loading !== null) void this.#dispatchWhenLoaded(shard, from, copyOf(forward), loading);
    return loading !== null;
  }

  async #dispatchWhenLoaded(
    shard: LocalShard,
    from: number,
    first: Forward,
    loading: Promise<unknown>,
  ): Promise<void> {
    const queue = new Fifo<Forward>();
    this.#queued.set(keyOf(from, first), queue);
    await loading;
    this.#dispatch(from, first);
    for (let next = queue.shift(); next !== undefined; next = queue.shift()) {
      // Prefetched keys may have been offloaded again.
      const again = this.#loadKeys(shard, next);
      if (again !== null) await again;
      this.#dispatch(from, next);
    }
    this.#queued.delete(keyOf(from, first));
  }

  /**
   * Starts loading the keys of a read. Returns null if there is nothing to wait for. A write waits
   * only for pages from a slow disk, because its keys are prefetched while it becomes durable.
   */
  #loadKeys(shard: LocalShard, { operation: bytes }: Forward): Promise<unknown> | null {
    const { isLeader, keyspace } = shard.replica;
    if (!keyspace.hasColdValues || !isLeader) return null;
    if (bytes.length < OPERATION_HEADER_BYTES) return null;
    const view = viewOf(bytes);
    const command = appliedCommands.byId(operationCommandId(view, 0));
    if (command === undefined) return null;
    const { hasPages, isDiskSlow } = keyspace.pages!;
    const isRead = command.flags.includes("readonly") || command.loadDerivedKeys !== undefined;
    if (!isRead && !(hasPages && isDiskSlow)) return null;
    decodeOperation(bytes, view, 0, this.#args);
    return awaitKeys(shard, command, operationDatabase(bytes, 0), this.#args);
  }
}

function keyOf(from: number, { shard, session }: Forward): string {
  return `${from}:${shard}:${session}`;
}

/** Copies an operation that must wait, because its bytes are valid only during the call. */
function copyOf(forward: Forward): Forward {
  return { ...forward, operation: Uint8Array.from(forward.operation) };
}
