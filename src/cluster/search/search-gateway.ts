// Sends a client's query to the leader of every shard, and repeats it until the answers cover each
// hash slot exactly once and contain no partial transaction. See docs/internals/search.md.
import { failpoints } from "../../base/failpoints.ts";
import { injectedBugs } from "../../base/injected-bugs.ts";
import { limits } from "../../base/limits/limits.ts";
import { readKeyCount } from "../../commands/internal/count-keys.ts";
import { searchCommand } from "../../commands/internal/leader-requests.ts";
import { sleep } from "../../platform/clock.ts";
import type { IndexDefinition } from "../../search/definition.ts";
import { SearchError } from "../../search/documents.ts";
import type { LocalShards } from "../local-shards.ts";
import type { NodeEnvironment } from "../node-environment.ts";
import { type SlotMap, slotOwnersOf } from "../routing/slot-map.ts";
import type { AtomicReads, ShardAnswers } from "../transactions/atomic-reads.ts";
import { bulkOf, type LogPort } from "../transactions/log-port.ts";
import type { MigrationPauses } from "../transactions/migration-pauses.ts";
import { GatewayQuery, type QueryOptions } from "./gateway-query.ts";
import type { LeaderSearches } from "./leader-searches.ts";
import { coversEachSlotOnce, readShardReply, RETRY, searchArguments } from "./search-format.ts";
import {
  type BuildProgress,
  readProgress,
  type ShardReply,
  type ShardRequest,
  timeoutError,
} from "./search-format.ts";

/** The pause before a request is repeated. It doubles each time, up to the maximum. */
const RETRY_MS_MIN = 2;
const RETRY_MS_MAX = 100;
/** The gateway waits this much longer than the leaders, whose errors name the cause. */
const GRACE_MS = 500;
const NO_BYTES = new Uint8Array(0);

const jsonOfDefinition = new WeakMap<IndexDefinition, string>();

interface SearchGatewayDeps {
  readonly environment: NodeEnvironment;
  readonly shards: LocalShards;
  readonly searches: LeaderSearches;
  readonly slotMap: SlotMap;
  readonly logs: LogPort;
  readonly pauses: MigrationPauses;
  readonly atomicReads: AtomicReads;
}

/** One request to all shards, over all its attempts. */
interface Round {
  readonly query: GatewayQuery;
  readonly request: Omit<ShardRequest, "timeLeftMs" | "hold">;
  /** Whether the answers are no longer wanted. */
  readonly isOver: () => boolean;
}

type Answered = Extract<ShardReply, { status: "answered" }>;
/** The value is null unless the answers cover each slot once. */
type Answers = ShardAnswers<Answered[] | null>;

export class SearchGateway {
  /** Serves the shards that this node leads, for its own gateway and those of other nodes. */
  readonly leader: LeaderSearches;
  readonly #deps: SearchGatewayDeps;

  constructor(deps: SearchGatewayDeps) {
    this.#deps = deps;
    this.leader = deps.searches;
  }

  /** The number of shards with slots. A query that starts now may still get more answers. */
  get shardCount(): number {
    return this.#deps.slotMap.owners.length;
  }

  /** Starts the time of a query. The caller must free its memory when it ends. */
  open(options: QueryOptions): GatewayQuery {
    return new GatewayQuery(this.leader.deps.search, options);
  }

  /**
   * Returns one answer per shard, such that each slot is covered exactly once, and each
   * transaction is seen whole or not at all.
   *
   * @throws SearchError with the error reply.
   */
  async queryShards(
    definition: IndexDefinition,
    body: Uint8Array,
    query: GatewayQuery,
  ): Promise<Uint8Array[]> {
    return (await this.#run(definition, body, query, false)).map(({ answer }) => answer);
  }

  /**
   * Returns how much of an index the leaders have built. It waits for no build.
   *
   * @throws SearchError if a shard has no leader.
   */
  async progress(definition: IndexDefinition): Promise<BuildProgress> {
    const query = this.open({ needsQuorum: false, isGone: () => false });
    const replies = await this.#run(definition, NO_BYTES, query, true);
    const all = replies.map(({ answer }) => readProgress(answer));
    return {
      fraction: all.reduce((sum, { fraction }) => sum + fraction, 0) / all.length,
      error: all.find(({ error }) => error !== null)?.error ?? null,
    };
  }

  get #nowMs(): number {
    return this.#deps.environment.clock.monotonicMs();
  }

  async #run(
    definition: IndexDefinition,
    body: Uint8Array,
    query: GatewayQuery,
    wantsProgress: boolean,
  ): Promise<Answered[]> {
    const { slotMap, pauses } = this.#deps;
    const json = jsonOfDefinition.getOrInsertComputed(definition, JSON.stringify);
    let hasEnded = false;
    const { options } = query;
    const round: Round = {
      query,
      request: { definition: json, body, needsQuorum: options.needsQuorum, wantsProgress },
      isOver: () => hasEnded || this.leader.isClosed || options.isGone(),
    };
    try {
      return await pauses.during(round, slotOwnersOf(slotMap), this.#coverSlots(round));
    } finally {
      // If one shard has failed, the others stop too.
      hasEnded = true;
    }
  }

  async #coverSlots(round: Round): Promise<Answered[]> {
    const { slotMap, atomicReads } = this.#deps;
    const isGone = (): boolean => round.isOver() || this.#nowMs > round.query.deadlineMs;
    const isChecked = !round.request.wantsProgress;
    const { memory } = round.query;
    for (let attempt = 0, { bytes } = memory; ; attempt++) {
      const shards = slotMap.owners;
      const ask = (hold?: number): Promise<Answers> => this.#askAll(shards, round, hold);
      const result = await (isChecked && shards.length > 1 && atomicReads.isSupported
        ? atomicReads.attempt(attempt, { shards, isGone, ask })
        : ask());
      if ("value" in result && result.value !== null) return result.value;
      memory.freeTo(bytes);
      // Otherwise, a query that needs most of its time could never be repeated.
      if (attempt === 0 && "error" in result && result.error === null)
        round.query.deadlineMs = this.#nowMs + limits.searchMsMax;
      await this.#beforeRetry(round, attempt, "a cross-shard transaction or slot migration");
    }
  }

  async #askAll(shards: readonly number[], round: Round, hold?: number): Promise<Answers> {
    const replies = await Promise.all(shards.map((id) => this.#ask(id, round, hold)));
    const answered = replies.filter((reply) => reply !== null);
    const isUnchecked = round.request.wantsProgress || injectedBugs.searchSlotsNotChecked;
    if (isUnchecked && answered.length > 0) return { value: answered, counts: null };
    if (coversEachSlotOnce(answered.map(({ slots }) => slots))) {
      const counts = replies.map((it) => (it?.count === undefined ? null : readKeyCount(it.count)));
      // Leaders count only for a query that is validated.
      return { value: answered, counts: counts.some((count) => count !== null) ? counts : null };
    }
    failpoints.reached?.("search.slotsMoved");
    return { value: null, counts: null };
  }

  /** Asks a shard until it answers. Returns null if the slots have changed meanwhile. */
  async #ask(id: number, round: Round, hold?: number): Promise<Answered | null> {
    const { shards, slotMap } = this.#deps;
    const { version } = slotMap;
    for (let attempt = 0; slotMap.version === version; attempt++) {
      const request = { ...round.request, hold, timeLeftMs: round.query.deadlineMs - this.#nowMs };
      const reply = await (shards.get(id)?.replica.serving === true
        ? this.leader.serve(id, request, round.isOver)
        : this.#forward(id, request, round));
      if (reply.status === "answered") {
        // A late answer must not count, because nothing would free it.
        if (!round.isOver() && !request.wantsProgress)
          round.query.memory.allocate(reply.answer.length);
        return reply;
      }
      if (reply.status === "failed") throw new SearchError(reply.error);
      failpoints.reached?.("search.retried");
      await this.#beforeRetry(round, attempt, `the leader of shard ${id}`);
    }
    return null;
  }

  async #forward(id: number, request: ShardRequest, round: Round): Promise<ShardReply> {
    const isGone = (): boolean => round.isOver() || this.#nowMs > round.query.deadlineMs + GRACE_MS;
    const reply = await this.#deps.logs.read(
      id,
      searchCommand,
      searchArguments(request),
      0,
      isGone,
    );
    // A leader's own errors are inside its reply. Any other means that none has responded.
    const bytes = reply === null ? null : bulkOf(reply);
    return bytes === null ? RETRY : readShardReply(bytes);
  }

  async #beforeRetry(round: Round, attempt: number, awaited: string): Promise<void> {
    const pauseMs = Math.min(RETRY_MS_MIN * 2 ** attempt, RETRY_MS_MAX);
    if (round.isOver()) throw new SearchError("TRYAGAIN the query was canceled");
    if (this.#nowMs + pauseMs >= round.query.deadlineMs)
      throw new SearchError(timeoutError(0, awaited));
    await sleep(this.#deps.environment.scheduler, pauseMs);
  }
}
