// Reads in every read mode, which changes within pipelines, on any node. Some clients request the
// topology and follow `MOVED`, as cluster clients do.
import { SLOT_COUNT, slotOfKey } from "../../src/base/slot.ts";
import { itemsOf, type ReplyValue, textOf } from "../../src/resp/reply-reader.ts";
import type { CheckResult } from "../checkers/history.ts";
import type { InvariantName } from "../invariants/names.ts";
import { outcomeOf, type WorkloadClient } from "./client.ts";
import {
  type AnsweredRequest,
  type DataRequest,
  DEFAULT_MODE,
  printReply,
  type ReadMode,
  VersionHistory,
} from "./version-history.ts";
import {
  counters,
  plainRequest,
  scoredElements,
  stream,
  type VersionedData,
} from "./versioned-data.ts";
import type { Workload } from "./workload.ts";

const PIPELINE_MAX = 12;
const AGES_MS = [1, 20, 100, 300, 1_000] as const;
/** The maximum age after `READONLY` on a read replica. */
const READ_REPLICA_AGE_MS = 10_000;
const CLUSTER_CLIENT_CHANCE = 0.25;
/** The chance that a request uses the data of the previous one. */
const REPEAT_CHANCE = 0.4;
const ALTERNATING_CHANCE = 0.15;
const ALTERNATING_CONNECTIONS = 3;
/** The chance that a pipeline begins with the keys that span all shards. */
const SPREAD_CHANCE = 0.3;
const REDIRECTS_MAX = 3;

function keysOf(name: string, count: number): string[] {
  return Array.from({ length: count }, (_, at) => `${name}:${at}`);
}

export class ReadModeWorkload implements Workload {
  readonly name = "read modes";
  readonly rule: InvariantName = "reads honor their mode";
  readonly expectedErrors: readonly RegExp[] = [/^MOVED /];
  readonly #history = new VersionHistory();
  readonly #skewMs: number;
  /** With equal ranges, consecutive counters are in different shards. */
  readonly #singles = ["b", "a", "c", "d"].map((tag) =>
    counters(`modes:{${tag}}`, [`modes:{${tag}}`]),
  );
  readonly #spread = counters("modes:spread", keysOf("modes:spread", 10));
  readonly #data: readonly VersionedData[] = [
    ...this.#singles,
    counters("modes:{tagged}", keysOf("modes:{tagged}", 12)),
    this.#spread,
    counters("modes:pair", ["modes:{a}pair", "modes:{b}pair"]),
    scoredElements("modes:hash", "hash"),
    scoredElements("modes:zset", "zset"),
    stream("modes:stream"),
  ];

  /** @param skewMs The maximum error of any clock. Nodes compute the age from two clocks. */
  constructor(skewMs: number) {
    this.#skewMs = skewMs;
  }

  prepare(client: WorkloadClient): Promise<void> {
    return this.#history.setUp(client, this.#data);
  }

  async step(client: WorkloadClient): Promise<number> {
    if (client.random.chance(ALTERNATING_CHANCE)) return this.#alternate(client);
    const own = await client.connectAnother();
    if (own === null) return 0;
    const isClusterClient = client.random.chance(CLUSTER_CLIENT_CHANCE);
    if (isClusterClient) this.#checkTopology((await own.send(["CLUSTER", "SLOTS"])).replies?.[0]);
    const answered = await this.#history.send(own, this.#pipeline(own, isClusterClient));
    own.disconnect();
    const targets = answered.map((each) => this.#redirectionOf(each, isClusterClient));
    const first = targets.findIndex((target) => target !== null);
    if (first >= 0) await this.#follow(client, answered[first]!, targets[first]!);
    return answered.reduce((sum, { request }) => sum + request.commands.length, 1);
  }

  readAll(client: WorkloadClient): Promise<void> {
    return this.#history.readAll(client, this.#data);
  }

  check(): CheckResult[] {
    return this.#history.check();
  }

  /** Sends pipelines that alternate between shards on several connections, which a node batches. */
  async #alternate(client: WorkloadClient): Promise<number> {
    const isWrite = client.random.chance(0.4);
    const pipeline = [...this.#singles, ...this.#singles].map((data) => ({
      data,
      isWrite,
      request: plainRequest(data.name, isWrite),
    }));
    const sending = Array.from({ length: ALTERNATING_CONNECTIONS }, async () => {
      const own = await client.connectAnother(client.server!);
      if (own !== null) await this.#history.send(own, [this.#pickMode(own), ...pipeline]);
      own?.disconnect();
    });
    await Promise.all(sending);
    return ALTERNATING_CONNECTIONS * pipeline.length;
  }

  #pipeline(client: WorkloadClient, isClusterClient: boolean): (DataRequest | ReadMode)[] {
    const { random } = client;
    // Most pipelines only read, because a read behind a write goes to the leader in any mode.
    const writeChance = random.pick([0, 0, 0, 0.3, 0.9]);
    const pipeline: (DataRequest | ReadMode)[] = [this.#pickMode(client)];
    let data = random.chance(SPREAD_CHANCE) ? this.#spread : random.pick(this.#data);
    for (let left = random.between(1, PIPELINE_MAX); left > 0; left--) {
      if (random.chance(0.15)) pipeline.push(this.#pickMode(client));
      if (!random.chance(REPEAT_CHANCE)) data = random.pick(this.#data);
      const next = this.#history.generate(client, data, random.chance(writeChance));
      if (!isClusterClient || !next.request.isKeyless) pipeline.push(next);
    }
    return pipeline;
  }

  #pickMode({ random, server }: WorkloadClient): ReadMode {
    const named = (ageMsMax: number, ...words: string[]): ReadMode => ({
      commands: [["KV.CONSISTENCY", ...words]],
      ageMsMax,
    });
    const allowanceMs = 2 * this.#skewMs;
    const ageMs = random.pick(AGES_MS);
    const bounded = named(ageMs + allowanceMs, "stale", `${ageMs}`);
    const readOnly = {
      commands: [["READWRITE"], ["READONLY"]],
      ageMsMax: server?.isReadReplica === true ? READ_REPLICA_AGE_MS + allowanceMs : 0,
    };
    const latest = [DEFAULT_MODE, named(0, "linearizable"), named(0, "quorum")];
    return random.pick([...latest, bounded, bounded, named(Infinity, "stale"), readOnly]);
  }

  /** Checks that no slot has two masters. */
  #checkTopology(reply: ReplyValue | undefined): void {
    if (outcomeOf(reply) !== "ok") return;
    const ranges = itemsOf(reply)
      .map((range) => itemsOf(range).slice(0, 2).map(textOf).map(Number))
      .toSorted(([left], [right]) => left! - right!);
    const isValid = ranges.every(
      ([from, to], at) => from! <= to! && to! < (ranges[at + 1]?.[0] ?? SLOT_COUNT),
    );
    if (!isValid) this.#history.report("overlapping slot ranges", printReply(reply));
  }

  /** Checks a request's `MOVED` error, and returns the host that it names. Null if it has none. */
  #redirectionOf(
    { request, replies, mode }: AnsweredRequest,
    isClusterClient: boolean,
  ): string | null {
    const at = replies.findIndex((each) => each.kind === "error" && each.text.startsWith("MOVED "));
    if (at < 0) return null;
    const [, slot, address] = textOf(replies[at]).split(" ");
    const command = request.commands[at]!;
    const key = command.find((word) => word.startsWith("modes:")) ?? "";
    const isStale = mode.ageMsMax > 0 && mode.commands[0]![0] === "KV.CONSISTENCY";
    if (!isClusterClient || isStale || Number(slot) !== slotOfKey(Buffer.from(key)))
      this.#history.report("wrong redirection", `${command[0]} ${key}: ${textOf(replies[at])}`);
    return address!.slice(0, address!.lastIndexOf(":"));
  }

  async #follow(client: WorkloadClient, request: DataRequest, first: string): Promise<void> {
    let host: string | null = first;
    for (let count = 0; host !== null && count < REDIRECTS_MAX; count++) {
      const server = client.servers().find((each) => each.host === host);
      if (server === undefined) return this.#history.report("redirected to no node", host);
      const next = await client.connectAnother(server);
      if (next === null) return;
      this.#checkTopology((await next.send(["CLUSTER", "SLOTS"])).replies?.[0]);
      const [answered] = await this.#history.send(next, [request]);
      next.disconnect();
      host = this.#redirectionOf(answered!, true);
    }
  }
}
