// Replaces the Raft heartbeats of all idle shards with one message to each peer and its reply. See
// docs/internals/quiescence.md.
import { failpoints } from "../base/failpoints.ts";
import { limits } from "../base/limits/limits.ts";
import { raftDefaults } from "../raft/raft-config.ts";
import type { Replica } from "../replica/replica.ts";
import type { ReplicaSet } from "../replica/replica-set.ts";
import { SYSTEM_SHARD } from "../storage/ownership.ts";
import type { QuiescentShards } from "../transport/peer-message.ts";
import { TICK_MS, type NodeOptions } from "./node-environment.ts";
import type { PeerTransport } from "../transport/peer-transport.ts";

/** A reply counts as lost after this many election timeouts. */
const REPLY_TIMEOUTS = 4;

interface Round {
  readonly replica: Replica;
  readonly term: number;
  readonly round: number;
}

interface QuiescenceDeps {
  readonly options: NodeOptions;
  readonly counterBase: number;
  readonly transport: PeerTransport;
  readonly replicas: ReplicaSet;
}

export class Quiescence {
  readonly #deps: QuiescenceDeps;
  /** The unanswered rounds, by request and peer. The number of a request is that of its tick. */
  readonly #requests = new Map<number, Map<number, Round[]>>();
  #ticks: number;

  constructor(deps: QuiescenceDeps) {
    this.#deps = deps;
    this.#ticks = deps.counterBase;
  }

  /** Called on each tick of the node, after the ticks of the replicas. */
  tick(): void {
    const { options, transport } = this.#deps;
    const request = ++this.#ticks;
    this.#requests.delete(request - REPLY_TIMEOUTS * options.electionTicks);
    if (request % raftDefaults.heartbeatTicks !== 0) return;
    const byPeer = this.#beginRounds();
    if (byPeer.size > 0) this.#requests.set(request, byPeer);
    for (const [to, rounds] of byPeer) {
      const shards = rounds.map(({ replica }) => replica.options.shard);
      const terms = rounds.map(({ term }) => term);
      transport.send(to, { kind: "quiescentShards", request, isReply: false, shards, terms });
    }
  }

  #beginRounds(): Map<number, Round[]> {
    const { replicas } = this.#deps;
    const nowMs = replicas.clock.monotonicMs();
    const byPeer = new Map<number, Round[]>();
    for (const replica of replicas.all) {
      if (!replica.serving || replica.options.shard === SYSTEM_SHARD) continue;
      const round = replica.beginQuiescentRound(limits.quiescenceIdleMs / TICK_MS, nowMs);
      if (round === 0) continue;
      const begun = { replica, term: replica.term, round };
      for (const { id } of replica.links.peers) byPeer.getOrInsert(id, []).push(begun);
    }
    return byPeer;
  }

  onMessage(from: number, message: QuiescentShards): void {
    if (message.isReply) this.#onReply(from, message);
    else this.#onRequest(from, message);
  }

  #onRequest(from: number, { kind, request, shards, terms }: QuiescentShards): void {
    const { replicas, transport } = this.#deps;
    const nowMs = replicas.clock.monotonicMs();
    const rejected: number[] = [];
    for (let at = 0; at < shards.length; at++) {
      const replica = replicas.get(shards[at]!);
      if (replica?.acceptQuiescentRound(from, terms[at] ?? 0, nowMs) !== true)
        rejected.push(shards[at]!);
    }
    if (rejected.length === 0) failpoints.reached?.("quiescence.accepted");
    else failpoints.reached?.("quiescence.rejected");
    transport.send(from, { kind, request, isReply: true, shards: rejected, terms: [] });
  }

  #onReply(from: number, { request, shards }: QuiescentShards): void {
    const byPeer = this.#requests.get(request);
    const rejected = new Set(shards);
    for (const { replica, term, round } of byPeer?.get(from) ?? []) {
      if (replica.term === term)
        replica.onQuiescentReply(from, round, !rejected.has(replica.options.shard));
    }
    byPeer?.delete(from);
  }
}
