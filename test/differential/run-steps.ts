// Runs the same steps on Kvorum and Redis concurrently, and compares every reply and the final
// data.
import { setTimeout as pause } from "node:timers/promises";
import { type Reply, show } from "../support/reply.ts";
import type { RespConnection } from "../support/resp-connection.ts";
import { byNumbers, ReplyComparer } from "./compare.ts";
import type { StepArgument } from "./arbitraries.ts";
import type { ClientStep } from "./steps.ts";
import { defaultNodes } from "../support/sharded-mode.ts";
import { waitAndWake } from "./wait.ts";

const DATABASES = 16;
const SHORT_EXPIRY_MS = 1;
/** Both servers round and cache the time. */
const TIMER_SLACK_MS = 5;
/** After a change of leader, a key can expire this late (docs/concepts/consistency.md). */
const LATE_EXPIRY_MS = defaultNodes > 1 ? 1_500 : 0;
const PTTL_TOLERANCE_MS = 5000;
/** An expired key must be deleted, and no longer counted, within this time. */
const EXPIRED_GONE_MS = 5000;
/** Limits the length of a pipeline, so that the two servers stay within the time tolerance. */
const PIPELINE_MAX = 64;

const SET = Buffer.from("SET");
const EXISTS = Buffer.from("EXISTS");

/**
 * Kvorum stores expiry times up to 2^53 - 1 ms, so all TTLs above this limit are treated as equal.
 */
const TTL_MS_COMPARED_MAX = 9e15;

export interface RunResult {
  /** The number of commands sent. */
  readonly sent: number;
  /**
   * Whether the run stopped because only one server aborted a transaction, in a case where that is
   * allowed.
   */
  readonly endedEarly: boolean;
}

export type OpenConnection = () => Promise<RespConnection>;

class EndedEarly extends Error {}

/** A pair of connections that receive the same commands: `ours` to Kvorum and `theirs` to Redis. */
export class ConnectionPair {
  readonly ours: RespConnection;
  readonly theirs: RespConnection;
  readonly comparer: ReplyComparer = new ReplyComparer();

  constructor(ours: RespConnection, theirs: RespConnection) {
    this.ours = ours;
    this.theirs = theirs;
  }

  /**
   * Sends the commands to both servers, as one pipeline each, and returns the replies of Redis.
   * @throws Error at the first reply that differs.
   */
  async run(commands: readonly (readonly Buffer[])[]): Promise<Reply[]> {
    const [ours, theirs] = await Promise.all([
      this.ours.pipeline(commands),
      this.theirs.pipeline(commands),
    ]);
    for (const [place, args] of commands.entries()) {
      this.compare(args, ours[place]!, theirs[place]!);
    }
    return theirs;
  }

  /** @throws Error if the replies to the command differ. */
  compare(args: readonly Buffer[], ours: Reply, theirs: Reply): void {
    const difference = this.comparer.compare(args[0]!.toString("latin1"), ours, theirs);
    if (difference === null) return;
    if (difference === "undecided") throw new EndedEarly();
    const shown = args.map((arg) => JSON.stringify(arg.toString("latin1"))).join(" ");
    throw new Error(`${shown}\n  kvorum: ${difference[0]}\n  redis:  ${difference[1]}`);
  }
}

/**
 * Runs `steps` on both servers, starting from empty databases.
 *
 * @throws Error that identifies the first command with different replies, or the difference in the
 *   final data.
 */
export async function runSteps(
  steps: readonly ClientStep[],
  protocol: 2 | 3,
  openOurs: OpenConnection,
  openTheirs: OpenConnection,
): Promise<RunResult> {
  const pairs: ConnectionPair[] = [];
  try {
    for (let place = 0; place < 2; place++) {
      pairs.push(new ConnectionPair(await openOurs(), await openTheirs()));
    }
    return await runOnPairs(pairs, steps, protocol);
  } finally {
    for (const { ours, theirs } of pairs) {
      ours.close();
      theirs.close();
    }
  }
}

async function runOnPairs(
  pairs: readonly ConnectionPair[],
  steps: readonly ClientStep[],
  protocol: 2 | 3,
): Promise<RunResult> {
  await pairs[0]!.run([[Buffer.from("FLUSHALL")]]);
  if (protocol === 3) for (const pair of pairs) await switchToResp3(pair);
  const player = new StepRunner(pairs);
  try {
    for (const step of steps) await player.runStep(step);
    await player.flush();
  } catch (error) {
    if (error instanceof EndedEarly) return { sent: player.sent, endedEarly: true };
    throw error;
  }
  return { sent: player.sent + (await compareData(pairs)), endedEarly: false };
}

/**
 * Batches consecutive commands of one connection into a pipeline, and flushes it when the
 * connection changes.
 */
class StepRunner {
  sent = 0;
  readonly #pairs: readonly ConnectionPair[];
  readonly #startMs = Date.now();
  #batch: (readonly Buffer[])[] = [];
  #current: ConnectionPair;
  /** The number of commands added so far. */
  #position = 0;

  constructor(pairs: readonly ConnectionPair[]) {
    this.#pairs = pairs;
    this.#current = pairs[0]!;
  }

  /** Runs the step, or queues it for the next pipeline. */
  async runStep(step: ClientStep): Promise<void> {
    const pair = this.#pairs[step.connection]!;
    if (step.kind === "command") return this.#add(pair, step.args);
    if (step.kind === "transaction") {
      const other = this.#pairs[1 - step.connection]!;
      if (step.watched.length > 0) await this.#add(pair, ["WATCH", ...step.watched]);
      for (const args of step.between) await this.#add(other, args);
      for (const args of [["MULTI"], ...step.queued, ["EXEC"]]) await this.#add(pair, args);
      return;
    }
    await this.flush();
    if (pair.comparer.inTransaction) return;
    if (step.kind === "scan") {
      this.sent += await scan(pair, step.options);
      return;
    }
    if (step.kind === "wait") {
      const other = this.#pairs[1 - step.connection]!;
      if (other.comparer.inTransaction) return;
      const [args, waking] = [step.args, step.waking].map((words) =>
        words.map((word) => bytesOf(word, this.#startMs, this.#position)),
      );
      this.sent += await waitAndWake(pair, other, args!, waking!);
      return;
    }
    this.sent += await expire(pair, step.key);
    for (const { comparer } of this.#pairs) comparer.sizesDiffer = true;
  }

  /** Sends the queued commands. */
  async flush(): Promise<void> {
    if (this.#batch.length > 0) await this.#current.run(this.#batch);
    this.sent += this.#batch.length;
    this.#batch = [];
  }

  async #add(pair: ConnectionPair, args: readonly StepArgument[]): Promise<void> {
    if (pair !== this.#current || this.#batch.length >= PIPELINE_MAX) await this.flush();
    this.#current = pair;
    if (args[0] === "HELLO") {
      // Kvorum rejects HELLO inside a transaction.
      await this.flush();
      if (pair.comparer.inTransaction) return;
    }
    const place = this.#position++;
    const bytes = args.map((arg) => bytesOf(arg, this.#startMs, place));
    this.#batch.push(bytes);
    if (!bytes[0]!.equals(SET) || !args.some(isPast)) return;
    // Redis keeps and counts a key that is set with a past expiry time until the key is accessed.
    this.#batch.push([EXISTS, bytes[1]!]);
    for (const { comparer } of this.#pairs) comparer.sizesDiffer = true;
  }
}

async function switchToResp3(pair: ConnectionPair): Promise<void> {
  await Promise.all([pair.ours.call("HELLO", "3"), pair.theirs.call("HELLO", "3")]);
}

/**
 * Encodes an argument for the command at position `position` of the run that started at `startMs`.
 */
function bytesOf(arg: StepArgument, startMs: number, position: number): Buffer {
  if (typeof arg === "string") return Buffer.from(arg, "latin1");
  const unit = arg.unit === "s" ? 1 : 1000;
  if ("duration" in arg) {
    // Add three seconds per command, so that no two durations in a run are nearly equal.
    return Buffer.from(String((arg.duration + position * 3) * unit));
  }
  return Buffer.from(String((Math.floor(startMs / 1000) + arg.fromNow) * unit));
}

function isPast(arg: StepArgument): boolean {
  return typeof arg === "object" && "fromNow" in arg && arg.fromNow <= 0;
}

/**
 * Scans both servers to the end, and checks that they return the same keys. Returns the number of
 * commands sent.
 */
async function scan(pair: ConnectionPair, options: readonly string[]): Promise<number> {
  const [ours, theirs] = await Promise.all([
    scanAll(pair.ours, options),
    scanAll(pair.theirs, options),
  ]);
  const left = [...ours.keys].sort().join(" ");
  const right = [...theirs.keys].sort().join(" ");
  if (left === right) return ours.calls;
  throw new Error(`SCAN ${options.join(" ")}\n  kvorum: ${left}\n  redis:  ${right}`);
}

async function scanAll(
  connection: RespConnection,
  options: readonly string[],
): Promise<{ keys: Set<string>; calls: number }> {
  const keys = new Set<string>();
  let cursor = "0";
  let calls = 0;
  do {
    const args = options.map((option) => Buffer.from(option, "latin1"));
    const reply = await connection.call("SCAN", cursor, ...args);
    const [next, found] = reply.items;
    if (next === undefined || found === undefined) throw new Error(`SCAN: ${show(reply)}`);
    for (const item of found.items) keys.add(show(item));
    cursor = next.text;
    calls++;
  } while (cursor !== "0" && calls < 10_000);
  return { keys, calls };
}

/**
 * Sets a key with a very short TTL, and reads it after it has expired. Returns the number of
 * commands sent.
 */
async function expire(pair: ConnectionPair, key: string): Promise<number> {
  const name = Buffer.from(key, "latin1");
  const expiry = Buffer.from(String(SHORT_EXPIRY_MS));
  await pair.run([[Buffer.from("SET"), name, Buffer.from("short"), Buffer.from("PX"), expiry]]);
  await pause(SHORT_EXPIRY_MS + TIMER_SLACK_MS);
  const endMs = Date.now() + LATE_EXPIRY_MS;
  while (Date.now() < endMs && (await pair.ours.send("EXISTS", name)) === ":1")
    await pause(TIMER_SLACK_MS);
  await pair.run([
    [Buffer.from("GET"), name],
    [Buffer.from("PTTL"), name],
  ]);
  return 3;
}

/**
 * Compares the keys, types, values and TTLs of all databases. Returns the number of commands sent.
 */
async function compareData(pairs: readonly ConnectionPair[]): Promise<number> {
  const { ours, theirs } = pairs[1]!;
  for (const connection of [ours, theirs]) await connection.call("RESET");
  const [left, right] = await Promise.all([dump(ours), dump(theirs)]);
  await compareSizes(ours, theirs);
  const names = new Set([...left.entries.keys(), ...right.entries.keys()]);
  for (const name of names) {
    const [mine, other] = [left.entries.get(name), right.entries.get(name)];
    const same = mine?.content === other?.content;
    const ttl = Math.abs((mine?.ttlMs ?? 0) - (other?.ttlMs ?? 0));
    if (same && ttl <= PTTL_TOLERANCE_MS && mine!.ttlMs < 0 === other!.ttlMs < 0) continue;
    throw new Error(
      `data of ${name}\n  kvorum: ${JSON.stringify(mine)}\n  redis:  ${JSON.stringify(other)}`,
    );
  }
  return left.calls;
}

/**
 * Polls until the sizes match, because each server counts an expired key until it deletes it in the
 * background.
 */
async function compareSizes(ours: RespConnection, theirs: RespConnection): Promise<void> {
  const deadlineMs = Date.now() + EXPIRED_GONE_MS;
  for (;;) {
    const [left, right] = await Promise.all([sizes(ours), sizes(theirs)]);
    if (left === right) return;
    if (Date.now() > deadlineMs) throw new Error(`sizes\n  kvorum: ${left}\n  redis:  ${right}`);
    await pause(20);
  }
}

async function sizes(connection: RespConnection): Promise<string> {
  const databases = Array.from({ length: DATABASES }, (_, database) => database);
  const questions = databases.flatMap((database) => [["SELECT", database], ["DBSIZE"]]);
  return (await connection.pipeline(questions)).map(show).join(" ");
}

/** The command that reads a whole value, by type. */
const CONTENT_OF: Readonly<Record<string, (name: Buffer) => readonly (string | Buffer)[]>> = {
  list: (name) => ["LRANGE", name, "0", "-1"],
  hash: (name) => ["HGETALL", name],
  set: (name) => ["SMEMBERS", name],
  zset: (name) => ["ZRANGE", name, "0", "-1", "WITHSCORES"],
  stream: (name) => ["XRANGE", name, "-", "+"],
};

/**
 * Returns a canonical text for a value that does not depend on the server's order of fields and
 * members.
 */
function contentOf(type: string, value: Reply): string {
  if (type === "zset") return byNumbers(value);
  if (type !== "hash" && type !== "set") return show(value);
  const size = type === "hash" ? 2 : 1;
  const shown = value.items.map(show);
  const parts = shown.flatMap((_, at) => (at % size === 0 ? [shown.slice(at, at + size)] : []));
  return parts
    .map((part) => part.join(" "))
    .toSorted()
    .join(" ");
}

interface Entry {
  readonly content: string;
  readonly ttlMs: number;
}

async function dump(
  connection: RespConnection,
): Promise<{ entries: Map<string, Entry>; calls: number }> {
  const entries = new Map<string, Entry>();
  let calls = 0;
  for (let database = 0; database < DATABASES; database++) {
    const [, keys] = await connection.pipeline([
      ["SELECT", database],
      ["KEYS", "*"],
    ]);
    const names = keys!.items.map(({ text }) => Buffer.from(text, "latin1"));
    const types =
      names.length === 0 ? [] : await connection.pipeline(names.map((name) => ["TYPE", name]));
    const questions = names.flatMap((name, place) => [
      ["TYPE", name],
      CONTENT_OF[types[place]!.text]?.(name) ?? ["GET", name],
      ["PTTL", name],
    ]);
    const answers = questions.length === 0 ? [] : await connection.pipeline(questions);
    calls += names.length + questions.length + 2;
    for (const [place, name] of names.entries()) {
      const [type, value, ttl] = answers.slice(place * 3, place * 3 + 3);
      entries.set(`${database}:${JSON.stringify(name.toString("latin1"))}`, {
        content: `${show(type!)} ${contentOf(type!.text, value!)}`,
        ttlMs: Math.min(Number(ttl!.text), TTL_MS_COMPARED_MAX),
      });
    }
  }
  return { entries, calls };
}
