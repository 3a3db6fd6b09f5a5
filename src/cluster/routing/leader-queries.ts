// Asks the leader of a shard for facts that are not part of the replicated state, so that no read
// command can return them: the progress of its followers, how it stores a key, and slot sizes.
import { limits } from "../../base/limits/limits.ts";
import { slotOfKey } from "../../base/slot.ts";
import { describeKey } from "../../commands/keys/describe-key.ts";
import type { Scheduler } from "../../platform/clock.ts";
import type { Replica } from "../../replica/replica.ts";
import { RespWriter } from "../../resp/writer.ts";
import { DATABASE_COUNT } from "../../storage/keyspace.ts";
import type { ReplicationProgress } from "../../transport/generated/messages.ts";
import type { LeaderQuery, LeaderQueryReply } from "../../transport/peer-message.ts";
import { levelSupports } from "../../base/features.ts";

const NO_BYTES = new Uint8Array(0);
const EMPTY_QUERY = {
  progress: [],
  keyShard: 0,
  database: 0,
  key: NO_BYTES,
  slotShard: 0,
  slots: [],
  syncs: false,
};

/** What the queries need from their node. */
export interface LeaderQueriesOwner {
  readonly shards: ReadonlyMap<number, { readonly replica: Replica }>;
  readonly environment: { readonly scheduler: Scheduler; readonly onFatal: (error: Error) => void };
  readonly balancer: {
    readonly meter: { measureLocally(shard: number, slots: readonly number[]): Promise<number[]> };
  };
  readonly identity: { readonly nodeId: number };
  readonly wal: { sync(): Promise<void> };
  readonly counterBase: number;
  versionOf(id: number): number;
  send(to: number, message: LeaderQuery | LeaderQueryReply): boolean;
}

export class LeaderQueries {
  readonly #node: LeaderQueriesOwner;
  readonly #open = new Map<number, (reply: LeaderQueryReply | null) => void>();
  #nextRequest: number;

  constructor(node: LeaderQueriesOwner) {
    this.#node = node;
    this.#nextRequest = node.counterBase;
  }

  /** Returns the current progress of those shards that the node leads, if it responds. */
  async progress(
    leader: number,
    progress: readonly ReplicationProgress[],
  ): Promise<readonly ReplicationProgress[]> {
    const reply = await this.#ask(leader, { progress });
    return reply?.progress ?? [];
  }

  /** Makes any node sync its log, and returns those of the log indexes that it then has on disk. */
  async sync(
    id: number,
    progress: readonly ReplicationProgress[],
  ): Promise<readonly ReplicationProgress[]> {
    if (id !== this.#node.identity.nodeId)
      return (await this.#ask(id, { progress, syncs: true }))?.progress ?? [];
    const logged = progress.flatMap(({ shard, index }) => {
      const replica = this.#node.shards.get(shard)?.replica;
      if (replica === undefined || (index === 0 && !replica.serving)) return [];
      const { commitIndex } = replica;
      const { persistedIndex } = replica.log;
      const wanted = index === 0 ? commitIndex : index;
      if (Math.min(commitIndex, persistedIndex) < wanted) return [];
      return { shard, index: wanted, replicas: 1 };
    });
    if (logged.length > 0) await this.#node.wal.sync();
    return logged;
  }

  /** Returns the encoded reply of `DEBUG OBJECT`, or null if the node does not supply it. */
  async describeKey(
    leader: number,
    keyShard: number,
    database: number,
    key: Uint8Array,
  ): Promise<string | null> {
    const reply = await this.#ask(leader, { keyShard, database, key });
    return reply === null || reply.description === "" ? null : reply.description;
  }

  /** Returns the sizes of the first of these slots, or none if the node does not respond. */
  async slotBytes(
    leader: number,
    slotShard: number,
    slots: readonly number[],
  ): Promise<readonly number[]> {
    return (await this.#ask(leader, { slotShard, slots }))?.slotBytes ?? [];
  }

  onMessage(from: number, message: LeaderQuery | LeaderQueryReply): void {
    if (message.kind === "leaderQueryReply") this.#open.get(message.request)?.(message);
    else if (message.syncs) {
      this.sync(this.#node.identity.nodeId, message.progress)
        .then((progress) => this.#answer(from, message, { progress }))
        .catch(this.#node.environment.onFatal);
    } else if (message.slotShard === 0) this.#answer(from, message, {});
    else {
      this.#node.balancer.meter
        .measureLocally(message.slotShard, message.slots)
        .then((slotBytes) => this.#answer(from, message, { slotBytes }))
        .catch(this.#node.environment.onFatal);
    }
  }

  #answer(from: number, query: LeaderQuery, results: Partial<LeaderQueryReply>): void {
    this.#node.send(from, {
      kind: "leaderQueryReply",
      request: query.request,
      progress: query.progress.flatMap((each) => this.#progressOf(each) ?? []),
      description: this.#descriptionOf(query),
      slotBytes: [],
      ...results,
    });
  }

  #progressOf({ shard, index: wanted }: ReplicationProgress): ReplicationProgress | null {
    const replica = this.#node.shards.get(shard)?.replica;
    // Until a leader serves, its commit index may be below that of an acknowledged write.
    if (replica?.serving !== true) return null;
    const index = wanted === 0 ? replica.commitIndex : wanted;
    const hasIndex = (id: number): boolean =>
      (id === replica.nodeId ? replica.log.persistedIndex : (replica.progressOf(id)?.match ?? 0)) >=
      index;
    return { shard, index, replicas: [...replica.members()].filter(hasIndex).length };
  }

  #descriptionOf({ keyShard, database, key = NO_BYTES }: LeaderQuery): string {
    const replica = this.#node.shards.get(keyShard)?.replica;
    if (replica?.serving !== true || database >= DATABASE_COUNT) return "";
    if (!replica.keyspace.ownership.has(slotOfKey(key))) return "";
    const writer = new RespWriter(256);
    describeKey(replica.localContext(database), key, writer);
    return Buffer.from(writer.take()).toString();
  }

  #ask(
    to: number,
    query: Partial<Omit<LeaderQuery, "kind" | "request">>,
  ): Promise<LeaderQueryReply | null> {
    const node = this.#node;
    const request = this.#nextRequest++;
    const isSent =
      levelSupports(node.versionOf(to), "leaderQueries") &&
      node.send(to, { kind: "leaderQuery", request, ...EMPTY_QUERY, ...query });
    if (!isSent) return Promise.resolve(null);
    return new Promise((resolve) => {
      const end = (reply: LeaderQueryReply | null): void => {
        timer.cancel();
        this.#open.delete(request);
        resolve(reply);
      };
      const timer = node.environment.scheduler.after(limits.leaderQueryMsMax, () => end(null));
      this.#open.set(request, end);
    });
  }
}
