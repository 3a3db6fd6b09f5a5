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
import type { LeaderSearches } from "./leader-searches.ts";
import { coversEachSlotOnce, readShardReply, RETRY, searchArguments } from "./search-format.ts";
import {
  type BuildProgress,
  readProgress,
  type ShardReply,
  type ShardRequest,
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

/** How a client wants its query to run. */
export interface QueryOptions {
  /** Whether a quorum must confirm each leader, whatever its lease. */
  readonly needsQuorum: boolean;
  isGone(): boolean;
}

/** One query, over all its attempts. */
interface OpenQuery {
  readonly request: Omit<ShardRequest, "timeLeftMs" | "hold">;
  deadlineMs: number;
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

  /**
   * Returns one answer per shard, such that each slot is covered exactly once, and each
   * transaction is seen whole or not at all.
   *
   * @throws SearchError with the error reply.
   */
  async queryShards(
    definition: IndexDefinition,
    body: Uint8Array,
    options: QueryOptions,
  ): Promise<Uint8Array[]> {
    return (await this.#run(definition, body, options, false)).map(({ answer }) => answer);
  }

  /**
   * Returns how much of an index the leaders have built. It waits for no build.
   *
   * @throws SearchError if a shard has no leader.
   */
  async progress(definition: IndexDefinition): Promise<BuildProgress> {
    const options = { needsQuorum: false, isGone: () => false };
    const replies = await this.#run(definition, NO_BYTES, options, true);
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
    options: QueryOptions,
    wantsProgress: boolean,
  ): Promise<Answered[]> {
    const { slotMap, pauses } = this.#deps;
    const json = jsonOfDefinition.get(definition) ?? JSON.stringify(definition);
    jsonOfDefinition.set(definition, json);
    let hasEnded = false;
    const query: OpenQuery = {
      request: { definition: json, body, needsQuorum: options.needsQuorum, wantsProgress },
      deadlineMs: this.#nowMs + limits.searchMsMax,
      isOver: () => hasEnded || this.leader.isClosed || options.isGone(),
    };
    try {
      return await pauses.during(query, slotOwnersOf(slotMap), this.#coverSlots(query));
    } finally {
      // If one shard has failed, the others stop too.
      hasEnded = true;
    }
  }

  async #coverSlots(query: OpenQuery): Promise<Answered[]> {
    const { slotMap, atomicReads } = this.#deps;
    const isGone = (): boolean => query.isOver() || this.#nowMs > query.deadlineMs;
    const isChecked = !query.request.wantsProgress;
    for (let attempt = 0; ; attempt++) {
      const shards = slotMap.owners;
      const ask = (hold?: number): Promise<Answers> => this.#askAll(shards, query, hold);
      const result = await (isChecked && shards.length > 1 && atomicReads.isSupported
        ? atomicReads.attempt(attempt, { shards, isGone, ask })
        : ask());
      if ("value" in result && result.value !== null) return result.value;
      // Otherwise, a query that needs most of its time could never be repeated.
      if (attempt === 0 && "error" in result && result.error === null)
        query.deadlineMs = this.#nowMs + limits.searchMsMax;
      await this.#beforeRetry(query, attempt, "a cross-shard transaction or slot migration");
    }
  }

  async #askAll(shards: readonly number[], query: OpenQuery, hold?: number): Promise<Answers> {
    const replies = await Promise.all(shards.map((id) => this.#ask(id, query, hold)));
    const answered = replies.filter((reply) => reply !== null);
    const isUnchecked = query.request.wantsProgress || injectedBugs.searchSlotsNotChecked;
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
  async #ask(id: number, query: OpenQuery, hold?: number): Promise<Answered | null> {
    const { shards, slotMap } = this.#deps;
    const { version } = slotMap;
    for (let attempt = 0; slotMap.version === version; attempt++) {
      const request = { ...query.request, hold, timeLeftMs: query.deadlineMs - this.#nowMs };
      const reply = await (shards.get(id)?.replica.serving === true
        ? this.leader.serve(id, request, query.isOver)
        : this.#forward(id, request, query));
      if (reply.status === "answered") return reply;
      if (reply.status === "failed") throw new SearchError(reply.error);
      failpoints.reached?.("search.retried");
      await this.#beforeRetry(query, attempt, `the leader of shard ${id}`);
    }
    return null;
  }

  async #forward(id: number, request: ShardRequest, query: OpenQuery): Promise<ShardReply> {
    const isGone = (): boolean => query.isOver() || this.#nowMs > query.deadlineMs + GRACE_MS;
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

  async #beforeRetry(query: OpenQuery, attempt: number, awaited: string): Promise<void> {
    const pauseMs = Math.min(RETRY_MS_MIN * 2 ** attempt, RETRY_MS_MAX);
    if (query.isOver()) throw new SearchError("TRYAGAIN the query was canceled");
    if (this.#nowMs + pauseMs >= query.deadlineMs)
      throw new SearchError(`TRYAGAIN the query timed out after waiting for ${awaited}`);
    await sleep(this.#deps.environment.scheduler, pauseMs);
  }
}
