// Assigns session IDs (identities) to the clients and internal writers of a node. They must be
// unique, because a shard stores replies by session ID and sequence number, and two writers with
// the same ID would get each other's replies.
import { invariant } from "../../base/invariant.ts";
import { type SessionRange, ActiveClients } from "./active-clients.ts";

/**
 * The size of a block of IDs. The first block of each start of a node is given by its incarnation,
 * a random number that identifies that start.
 */
const BLOCK_SIZE = 2 ** 21;
/** The first ID and the last 16 IDs of a block are reserved for internal writers. */
const CLIENT_IDENTITIES = BLOCK_SIZE - 17;
/** The step from one block of client IDs to the next. It is odd, so no block number repeats. */
const BLOCK_STEP = 0x9e3779b1;
/**
 * The step between the blocks of internal writers of different shards. It is odd, so no block
 * number repeats.
 */
const SHARD_STEP = 0x85ebca6b;
/** Added to the shard number for each re-creation of a replica. It exceeds any shard number. */
const REPLICA_STEP = 2 ** 20;

/**
 * The components of a node that write to shards, in addition to its clients. `following` is standby
 * replication. For `transactions`, `borrower`, `settler` and `allKeys`, see `StepSessionKind`.
 */
export type InternalWriter =
  | "expirer"
  | "releaser"
  | "coordinator"
  | "transactions"
  | "borrower"
  | "settler"
  | "following"
  | "allKeys"
  | "evictor"
  | "embeddedProgram"
  | "systemData"
  | "tokenLookups"
  | "waitingClientsResp3"
  | "waitingClientsResp2";

/** The offset of each internal writer in a block. An offset is never reused for another writer. */
const OFFSETS: Readonly<Record<InternalWriter, number>> = {
  expirer: 0,
  tokenLookups: BLOCK_SIZE - 15,
  releaser: BLOCK_SIZE - 14,
  following: BLOCK_SIZE - 11,
  settler: BLOCK_SIZE - 10,
  borrower: BLOCK_SIZE - 9,
  allKeys: BLOCK_SIZE - 8,
  coordinator: BLOCK_SIZE - 7,
  transactions: BLOCK_SIZE - 6,
  evictor: BLOCK_SIZE - 5,
  embeddedProgram: BLOCK_SIZE - 4,
  systemData: BLOCK_SIZE - 3,
  waitingClientsResp3: BLOCK_SIZE - 2,
  waitingClientsResp2: BLOCK_SIZE - 1,
};
export const INTERNAL_WRITERS: readonly InternalWriter[] = Object.keys(OFFSETS) as InternalWriter[];

/** Whether a session ID belongs to a client, rather than to an internal writer. */
export function isClientSession(identity: number): boolean {
  const offset = identity % BLOCK_SIZE;
  return offset > 0 && offset <= CLIENT_IDENTITIES;
}

/** Whether a session ID belongs to one of these internal writers, on any node. */
export function isSessionOf(identity: number, writers: readonly InternalWriter[]): boolean {
  return writers.some((writer) => OFFSETS[writer] === identity % BLOCK_SIZE);
}

/** Assigns the session IDs for one start of one node. */
export class WriterIdentities {
  readonly clients: ActiveClients = new ActiveClients();
  readonly #incarnation: number;
  readonly #allocated = new Set<string>();
  /** By writer and shard, the number of replicas that have been created since the node started. */
  readonly #replicaCounts = new Map<string, number>();

  /** @param incarnation Below 2^32, and distinct from that of every other start of any node. */
  constructor(incarnation: number) {
    this.#incarnation = incarnation;
  }

  /**
   * Returns the session ID of an internal writer. Each ID may be allocated only once.
   *
   * @param shard For writers that exist once per shard. They need distinct IDs, because stored
   *   replies migrate between shards with their keys.
   */
  allocate(writer: InternalWriter, shard: number = 1): number {
    const name = `${writer} ${shard}`;
    invariant(
      !this.#allocated.has(name),
      "each internal writer allocates its session ID only once",
    );
    this.#allocated.add(name);
    const block = (this.#incarnation + Math.imul(shard - 1, SHARD_STEP)) >>> 0;
    return block * BLOCK_SIZE + OFFSETS[writer];
  }

  /**
   * Allocates the ID of a writer that belongs to one replica. A re-created replica gets a new ID,
   * because its writers start their sequence numbers again.
   */
  allocateForReplica(writer: InternalWriter, shard: number): number {
    const name = `${writer} ${shard}`;
    const replicas = this.#replicaCounts.get(name) ?? 0;
    this.#replicaCounts.set(name, replicas + 1);
    return this.allocate(writer, shard + replicas * REPLICA_STEP);
  }

  /** Returns the session ID of the client with connection number `id`, and marks it as active. */
  ofClient(id: number): number {
    invariant(id > 0, "client numbers start at 1");
    // After about two million clients, continue in another block, so that no ID is reused.
    const block = Math.floor((id - 1) / CLIENT_IDENTITIES);
    const blockNumber = (this.#incarnation + Math.imul(block, BLOCK_STEP)) >>> 0;
    const identity = blockNumber * BLOCK_SIZE + 1 + ((id - 1) % CLIENT_IDENTITIES);
    this.clients.connect(identity);
    return identity;
  }

  /** Whether a session ID of this start belongs to a client that will never write again. */
  hasEnded(identity: number): boolean {
    return isClientSession(identity) && !this.clients.has(identity);
  }

  /**
   * Extends the ascending IDs of ended sessions to the largest ranges of ended sessions around
   * them.
   */
  rangesAround(ended: readonly number[]): readonly SessionRange[] {
    return this.clients.rangesAround(ended, (identity) => {
      const block = identity - (identity % BLOCK_SIZE);
      return [block + 1, block + CLIENT_IDENTITIES];
    });
  }
}
