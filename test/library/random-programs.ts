// Runs random programs of library calls, and checks their history. Each key is an append-only list
// in one of four data types, so that the simulator's serializability checker applies.
import { setTimeout as pause } from "node:timers/promises";
import { checkAppendLists } from "../../sim/checkers/append-lists.ts";
import type { Finding } from "../../sim/checkers/history.ts";
import {
  type ListReply,
  type ListStep,
  type ListTransaction,
  printTransaction,
} from "../../sim/checkers/list-transactions.ts";
import { type Database, DbError, type Transaction } from "../../src/index.ts";
import { SimRandom } from "../../src/platform/simulated/sim-random.ts";

const TYPES = ["list", "json", "stream", "text"];
const CLIENTS = 6;
/** The codes with which a call may fail under faults. */
const EXPECTED = /^(UNCERTAIN|UNREACHABLE|CLUSTERDOWN|TRYAGAIN|LOADING|CONFLICT)$/;
const CANCELLED = new Error("cancelled");

/** The error with which a callback reports what it has read. */
class Thrown extends Error {
  reads: ListReply = [];
}

const typeOf = (key: string): string => key.split(":")[0]!;

function commandOf(step: ListStep): (string | number)[] {
  const { key } = step;
  const element = step.kind === "append" ? step.element : null;
  const [read, append] = {
    list: [
      ["LRANGE", key, 0, -1],
      ["RPUSH", key, element],
    ],
    json: [
      ["JSON.GET", key],
      ["JSON.ARRAPPEND", key, "$", element],
    ],
    stream: [
      ["XRANGE", key, "-", "+"],
      ["XADD", key, "*", "n", element],
    ],
    text: [
      ["GET", key],
      ["APPEND", key, ` ${element}`],
    ],
  }[typeOf(key)];
  return element === null ? read : append;
}

function listFrom(step: ListStep, reply): number[] | null {
  if (reply instanceof DbError) throw reply;
  if (step.kind === "append") return null;
  if (typeOf(step.key) === "json") return JSON.parse(reply);
  if (typeOf(step.key) === "text") return (reply ?? "").split(" ").slice(1).map(Number);
  return reply.map((item) => Number(Array.isArray(item) ? item[1][1] : item));
}

/** Runs a step with the typed handles, which a database and a transaction have in common. */
async function byHandle(on, step: ListStep): Promise<number[] | null> {
  const { key } = step;
  const type = typeOf(key);
  if (step.kind === "read") {
    if (type === "list") return (await on.list(key).range()).map(Number);
    if (type === "json") return on.json<number[]>(key).get();
    if (type === "text") return listFrom(step, await on.get(key));
    return (await on.stream(key).range("-", "+", 1e6)).map(({ fields }) => Number(fields.get("n")));
  }
  if (type === "list") await on.list(key).push(step.element);
  else if (type === "json") await on.json<number[]>(key).push(step.element);
  else if (type === "stream") await on.stream(key).append({ n: step.element });
  else if ("write" in on) on.write(...commandOf(step));
  else await on.command(...commandOf(step));
  return null;
}

/** One run of concurrent clients on a set of databases that share their data. */
export class RandomPrograms {
  readonly history: ListTransaction[] = [];
  readonly #random: SimRandom;
  readonly #dbs: readonly Database[];
  readonly #keys: string[];
  readonly #jobs: string;
  /** The calls of each group that was started without waiting, in the order of the calls. */
  readonly #bursts: ListTransaction[][] = [];
  readonly #pushed = new Set<string>();
  readonly #taken: string[] = [];
  #uncertainTakes = 0;
  #lastNumber = 0;

  constructor(dbs: readonly Database[], seed: number) {
    this.#random = new SimRandom(seed);
    this.#dbs = dbs;
    this.#keys = TYPES.map((type) => `${type}:${seed}`);
    this.#jobs = `jobs:${seed}`;
  }

  /** Runs `rounds` actions on each client while `disturb` causes faults. Returns the findings. */
  async run(rounds: number, disturb = async (_isOver: () => boolean) => {}): Promise<Finding[]> {
    const db = this.#dbs[0]!;
    await persist(() => db.json(this.#keys[1]!).set([]));
    let isOver = false;
    const clients = Array.from({ length: CLIENTS }, async (_, client) => {
      for (let left = rounds; left > 0; left--)
        await this.#act(this.#dbs[client % this.#dbs.length]!);
    });
    await Promise.all([Promise.all(clients).finally(() => (isOver = true)), disturb(() => isOver)]);
    const all = this.#keys.map((key): ListStep => ({ kind: "read", key }));
    const last = await this.#record(all, () =>
      persist(() => Promise.all(all.map((step) => byHandle(db, step)))),
    );
    const final = new Map(this.#keys.map((key, at) => [key, last.reply![at]!]));
    return [
      ...checkAppendLists(this.history).findings,
      ...this.#bursts.flatMap((burst) => checkOrder(burst, final)),
      ...this.#checkJobs(await persist(() => db.list(this.#jobs).range())),
    ];
  }

  #pick<T>(items: readonly T[]): T {
    return items[this.#random.uint32() % items.length]!;
  }

  #steps(count: number, appendChance: number, keys = this.#keys): ListStep[] {
    return Array.from({ length: count }, () =>
      this.#random.chance(appendChance)
        ? { kind: "append", key: this.#pick(keys), element: ++this.#lastNumber }
        : { kind: "read", key: this.#pick(keys) },
    );
  }

  async #act(db: Database): Promise<void> {
    const kind = this.#pick(["transaction", "transaction", "burst", "jobs"]);
    if (kind === "transaction") await this.#transaction(db);
    else if (kind === "jobs") await this.#pushAndTake(db);
    else {
      const keys = [this.#pick(this.#keys), this.#pick(this.#keys)];
      const calls = Array.from({ length: this.#pick([2, 4, 8]) }, () => this.#call(db, keys));
      this.#bursts.push(await Promise.all(calls));
    }
  }

  /** Starts one call that has a place in the order of its keys. */
  #call(db: Database, keys: string[]): Promise<ListTransaction> {
    const kind = this.#pick(["handle", "handle", "raw", "once", "script", "atomic", "blind"]);
    const count = kind === "atomic" || kind === "blind" ? 2 : 1;
    const steps = this.#steps(count, kind === "once" || kind === "blind" ? 1 : 0.5, keys);
    const commands = steps.map(commandOf);
    const [name, key, ...args] = commands[0]!;
    return this.#record(steps, async () => {
      if (kind === "handle") return [await byHandle(db, steps[0]!)];
      if (kind === "blind") {
        const write = async (tx: Transaction) => steps.forEach((step) => void byHandle(tx, step));
        return db.transaction(write).then(() => [null, null]);
      }
      let replies;
      if (kind === "atomic") replies = await db.batch(commands, { atomic: true });
      else if (kind === "raw") replies = [await db.command(...commands[0]!)];
      else if (kind === "once") replies = [await db.once(`${key} ${args.join()}`, ...commands[0]!)];
      else {
        const script = db.script(`return redis.call('${name}', KEYS[1], unpack(ARGV))`);
        replies = [await script({ keys: [key!], args })];
      }
      return steps.map((step, at) => listFrom(step, replies[at]));
    });
  }

  /** A transaction may only read, reread its writes, leave calls pending, throw or be cancelled. */
  async #transaction(db: Database): Promise<void> {
    const random = this.#random;
    const steps = this.#steps(this.#pick([2, 3, 5]), this.#pick([0, 0.5]));
    const style = this.#pick(["in turn", "in turn", "together", "not awaited"]);
    const throws = style !== "not awaited" && random.chance(0.25);
    const controller = new AbortController();
    if (random.chance(0.1)) setTimeout(() => controller.abort(CANCELLED), random.between(0, 5));
    const run = async (tx: Transaction) => {
      const pending = [];
      for (const step of steps) {
        pending.push(byHandle(tx, step));
        if (style === "in turn") await pending.at(-1).then(() => pause(random.between(0, 2)));
      }
      const settled = Promise.allSettled(pending);
      if (style === "not awaited") return { settled };
      const reads = await Promise.all(pending);
      if (throws) throw Object.assign(new Thrown(), { reads });
      return { settled };
    };
    const options = { signal: controller.signal, ...(random.chance(0.3) && { once: true }) };
    await this.#record(steps, async () => {
      const { settled } = await db.transaction(run, options);
      return (await settled).map((result) => result.value);
    });
  }

  async #record(action: ListStep[], call: () => Promise<ListReply>): Promise<ListTransaction> {
    const keys = action.map(({ key }) => key);
    const started = { client: ++this.#lastNumber, invokedAt: performance.now(), keys, action };
    let ending;
    try {
      ending = { outcome: "ok", reply: await call(), returnedAt: performance.now() };
    } catch (error) {
      if (error instanceof Thrown) this.history.push(readsOfThrown(started, error.reads));
      else if (error !== CANCELLED) requireExpected(error);
      const isUnknown = error.code === "UNCERTAIN";
      const returnedAt = isUnknown ? Infinity : performance.now();
      ending = { outcome: isUnknown ? "unknown" : "failed", reply: null, returnedAt };
    }
    this.history.push({ ...started, ...ending });
    return this.history.at(-1)!;
  }

  /** Cancels a waiting consumer at about the moment at which its element arrives. */
  async #pushAndTake(db: Database): Promise<void> {
    const controller = new AbortController();
    const job = `${++this.#lastNumber}`;
    const taking = db.list(this.#jobs).take({ signal: controller.signal });
    const took = taking.then(
      (item) => this.#taken.push(item!),
      (error) => {
        if (error !== CANCELLED) requireExpected(error);
        if (error.code === "UNCERTAIN") this.#uncertainTakes++;
      },
    );
    await pause(this.#random.between(0, 8));
    const pushing = this.#pick(this.#dbs).list(this.#jobs).push(job);
    const pushed = pushing.then(() => this.#pushed.add(job), requireExpected);
    await (this.#random.chance(0.7) ? pushed : pause(this.#random.between(0, 3)));
    controller.abort(CANCELLED);
    await Promise.all([took, pushed]);
    // An empty list makes the next consumer wait.
    await db
      .list(this.#jobs)
      .shift()
      .then(
        (item) => item !== null && this.#taken.push(item),
        (error) => {
          requireExpected(error);
          if (error.code === "UNCERTAIN") this.#uncertainTakes++;
        },
      );
  }

  #checkJobs(left: readonly string[]): Finding[] {
    const found = [...this.#taken, ...left];
    const lost = [...this.#pushed].filter((job) => !found.includes(job));
    if (lost.length <= this.#uncertainTakes && new Set(found).size === found.length) return [];
    return [{ rule: "cancelling loses nothing", text: `lost ${lost.join()} of ${found.join()}` }];
  }
}

function requireExpected(error): void {
  if (!(error instanceof DbError) || !EXPECTED.test(error.code)) throw error;
}

/** Repeats an idempotent call until the faults have passed. */
async function persist<T>(call: () => Promise<T>): Promise<T> {
  for (let left = 5; ; left--) {
    try {
      return await call();
    } catch (error) {
      requireExpected(error);
      if (left === 0) throw error;
    }
  }
}

/** The error of a callback is a result of its reads, so they count as a transaction. */
function readsOfThrown(started, reads: ListReply): ListTransaction {
  const own = new Set(started.action.map(({ element }) => element));
  const action = started.action.filter(({ kind }) => kind === "read");
  const reply = reads.filter(Boolean).map((list) => list!.filter((each) => !own.has(each)));
  return { ...started, action, outcome: "ok", reply, returnedAt: performance.now() };
}

/** Checks that the successful calls of a burst took effect in the order in which they were made. */
function checkOrder(burst: ListTransaction[], final: Map<string, readonly number[]>): Finding[] {
  const reached = new Map<string, number>();
  for (const { action, reply } of burst.filter(({ outcome }) => outcome === "ok")) {
    for (const [at, step] of action.entries()) {
      const isRead = step.kind === "read";
      const before = isRead ? reply![at]!.length : final.get(step.key)!.indexOf(step.element);
      if (before < (reached.get(step.key) ?? 0))
        return [{ rule: "calls keep their order", text: burst.map(printTransaction).join("\n") }];
      reached.set(step.key, before + Number(!isRead));
    }
  }
  return [];
}
