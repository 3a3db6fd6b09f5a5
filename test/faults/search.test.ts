// Kills shard leaders and splits a shard while clients write and search. A query may fail with
// TRYAGAIN, but a reply must have every document that was acknowledged before the query was sent.
import { setTimeout as pause } from "node:timers/promises";
import { afterAll, expect, test } from "vitest";
import { Failover } from "../support/failover.ts";
import { Lab } from "../support/lab.ts";
import { ProcessCluster } from "../support/process-cluster.ts";
import type { Reply } from "../support/reply.ts";
import { type Argument, RespConnection } from "../support/resp-connection.ts";
import { counts } from "../support/scale.ts";

const KILLS = counts.searchLeaderKills;
const SHARDS = 3;
/** Each writer rewrites this many documents in turn, so that one reply can hold all of them. */
const DOCUMENTS = 300;
const RETRY_MS = 20;
const SCHEMA = "body TEXT kind TAG version NUMERIC vector VECTOR FLAT 6 TYPE FLOAT32 DIM 2";
const CREATE = `FT.CREATE notes PREFIX 1 note: SCHEMA ${SCHEMA} DISTANCE_METRIC L2`.split(" ");
const ALL = 10_000;
/** A document enters the range of this many versions only when its index row is replaced. */
const RECENT = 30;
/** Each query matches the documents from a version on. Null stands for `FT.INFO`. */
const QUERIES = [
  "@version:[$from +inf]",
  "durable words @version:[$from +inf]",
  "@kind:{note} @version:[$from +inf]",
  `(@version:[$from +inf])=>[KNN ${ALL} @vector $origin]`,
  null,
];

const vectorOf = (x: number, y: number): Uint8Array => new Uint8Array(Float32Array.of(x, y).buffer);

/** One writer and one reader for each node. They move to the next node when theirs is killed. */
class SearchLoad {
  readonly violations: string[] = [];
  readonly totals = { writes: 0, queries: 0, tryAgain: 0, disconnected: 0, misses: 0 };
  /** The last acknowledged version of each document. */
  readonly #versions = new Map<string, number>();
  readonly #clients: Promise<void>[];
  #lastVersion = 0;
  #isStopping = false;

  constructor(ports: readonly number[]) {
    this.#clients = ports.flatMap((_, at) => [
      this.#repeat(ports, at, (connection, round) => this.#write(connection, at, round)),
      this.#repeat(ports, at, (connection, round) => this.#query(connection, round)),
    ]);
  }

  async stop(): Promise<void> {
    this.#isStopping = true;
    await Promise.all(this.#clients);
  }

  async #repeat(
    ports: readonly number[],
    first: number,
    step: (connection: RespConnection, round: number) => Promise<void>,
  ): Promise<void> {
    const failover = new Failover(RespConnection, ports, first);
    for (let round = 1; !this.#isStopping; round++) {
      const attempt = (connection: RespConnection): Promise<void> =>
        step(connection, round).catch((error: unknown) => {
          if (connection.isClosed) this.totals.disconnected++;
          else this.violations.push(String(error));
          throw error;
        });
      await failover.with(attempt).catch(() => pause(RETRY_MS));
    }
    failover.close();
  }

  /** Every third write is a transaction with two documents, which are usually on two shards. */
  async #write(connection: RespConnection, writer: number, version: number): Promise<void> {
    const places = version % 3 === 0 ? [version, version + DOCUMENTS / 2] : [version];
    const keys = places.map((place) => `note:${writer}:${place % DOCUMENTS}`);
    const fields = { body: "some durable words", kind: "note", version };
    const words = [...Object.entries(fields).flat(), "vector", vectorOf(writer, version)];
    const writes = keys.map((key): Argument[] => ["HSET", key, ...words]);
    const replies = await connection.pipeline(
      keys.length === 1 ? writes : [["MULTI"], ...writes, ["EXEC"]],
    );
    const last = replies.at(-1)!;
    if (!(keys.length === 1 ? [last] : last.items).some(({ kind }) => kind === "integer")) return;
    for (const key of keys) this.#versions.set(key, version);
    this.#lastVersion = version;
    this.totals.writes++;
  }

  async #query(connection: RespConnection, round: number): Promise<void> {
    const query = QUERIES[round % QUERIES.length] ?? null;
    const from = round % 2 === 0 ? 1 : this.#lastVersion - RECENT;
    const params = ["PARAMS", 4, "from", from, "origin", vectorOf(0, 0), "DIALECT", 2];
    const options = ["RETURN", 1, "version", "LIMIT", 0, ALL, ...params];
    const words = query === null ? ["FT.INFO", "notes"] : ["FT.SEARCH", "notes", query, ...options];
    const count = this.#versions.size;
    const acknowledged = new Map([...this.#versions].filter(([, version]) => version >= from));
    const reply = await connection.call(...words);
    if (reply.kind === "error") {
      if (reply.text.startsWith("TRYAGAIN")) this.totals.tryAgain++;
      else this.violations.push(`${query}: ${reply.text}`);
      return;
    }
    this.totals.queries++;
    if (query === null) this.#checkCount(reply, count);
    else this.#checkHits(query, reply, acknowledged);
  }

  #checkCount({ items }: Reply, acknowledged: number): void {
    const count = Number(items[items.findIndex(({ text }) => text === "num_docs") + 1]?.text);
    if (!(count >= acknowledged)) this.#miss(`num_docs is ${count}, not ${acknowledged}`);
  }

  #checkHits(query: string, { items }: Reply, acknowledged: ReadonlyMap<string, number>): void {
    const found = new Map<string, number>();
    for (let at = 1; at < items.length; at += 2) {
      found.set(items[at]!.text, Number(items[at + 1]!.items[1]?.text));
    }
    const total = Number(items[0]!.text);
    if (total !== found.size || items.length !== 1 + 2 * total) {
      this.violations.push(`${query}: the total is ${total}, with ${found.size} distinct keys`);
    }
    for (const [key, version] of acknowledged) {
      const seen = found.get(key) ?? 0;
      if (!(seen >= version)) this.#miss(`${query}: ${key} has version ${seen}, not ${version}`);
    }
  }

  #miss(description: string): void {
    this.totals.misses++;
    this.violations.push(description);
  }
}

const lab = new Lab();
afterAll(() => lab.close());

const TIMEOUT = { timeout: (KILLS + 1) * 120_000 };

test(`no query misses a document during ${KILLS} leader kills and a split`, TIMEOUT, async () => {
  const cluster = await ProcessCluster.start(lab, { shards: SHARDS });
  const ids = await cluster.refreshIds();
  expect(await cluster.send(0, ...CREATE)).toBe("+OK");
  const load = new SearchLoad(cluster.ports);
  const { totals } = load;
  const progress = async (): Promise<void> => {
    const { writes, queries } = totals;
    const hasAdvanced = async (): Promise<boolean> =>
      totals.writes > writes + 30 && totals.queries > queries + 30;
    await cluster.until(() => `progress from ${JSON.stringify(totals)}`, hasAdvanced);
  };
  const shardsWithSlots = async () => (await cluster.shards(0)).filter((s) => s.slotCount > 0);
  const split = async (): Promise<void> => {
    const [{ id }] = await cluster.until("the shards are listed", async () => {
      const shards = await shardsWithSlots();
      return shards.length > 0 && ([shards[0]!] as const);
    });
    expect(await cluster.send(0, "KV.SHARD", "SPLIT", `${id}`)).not.toMatch(/^-/);
  };
  try {
    for (let round = 0; round < KILLS; round++) {
      await progress();
      const victim = await cluster.until("the shard has a leader", async () => {
        const shards = await shardsWithSlots();
        const index = ids.indexOf(shards[round % shards.length]?.leader ?? 0);
        return index >= 0 && index;
      });
      // The kill follows at once, so that it can interrupt the split.
      if (round === Math.floor(KILLS / 2)) await split();
      await cluster.kill(victim);
      await progress();
      await cluster.restart(victim);
      await cluster.untilHealthy();
    }
    await cluster.until("the split ends", async () => (await shardsWithSlots()).length > SHARDS);
    await progress();
  } finally {
    await load.stop();
    process.stdout.write(`search under faults: ${JSON.stringify(totals)}\n`);
    expect(load.violations.slice(0, 10)).toEqual([]);
  }
  cluster.expectNoExits();
});
