// A fuzzer that runs random stream commands while snapshots are in progress and tentative writes
// are rolled back. The state must equal that of a reference keyspace with neither, and every
// snapshot must load correctly.
import { ShardKeyspace } from "../../../storage/shard-keyspace.ts";
import { SnapshotLoader } from "../../../storage/snapshots/snapshot-loader.ts";
import type { KeyspaceSnapshot } from "../../../storage/snapshots/keyspace-snapshot.ts";
import { checkStore } from "../../../storage/testing/check-store.ts";
import { same } from "../../../storage/testing/same.ts";
import { CommandTester, type TestArgument } from "../../testing/command-tester.ts";
import { ErrorText, OK, type Recorded, RecordedMap } from "../../testing/reply-recorder.ts";

const CHUNK_BYTES = 4096;

/** The parameters of a fuzzer run. */
export interface StreamFuzzerOptions {
  readonly seed: number;
  readonly keys: number;
  /** The maximum length to which a stream is trimmed during a growth phase. */
  readonly lengthMax: number;
  /** The maximum size of a value, in bytes. */
  readonly bytesMax: number;
}

interface OpenStreamSnapshot {
  readonly chunks: KeyspaceSnapshot;
  readonly written: Uint8Array[];
  readonly digest: string;
}

/** Runs random commands on the streams of one keyspace. */
export class StreamFuzzer {
  readonly tester: CommandTester = new CommandTester();
  /** The reference keyspace, which runs only the committed commands. */
  readonly #reference = new CommandTester();
  /** The keyspace into which dumped streams are restored. */
  readonly #restored = new CommandTester();
  readonly #options: StreamFuzzerOptions;
  #state: number;
  #step = 0;
  readonly #pins: OpenStreamSnapshot[] = [];
  /** The tentative commands with their times, or null. `#before` is the digest before them. */
  #tentative: { words: TestArgument[]; nowMs: number }[] | null = null;
  #before = "";

  constructor(options: StreamFuzzerOptions) {
    this.#options = options;
    this.#state = options.seed;
  }

  /** Runs random commands, interleaved with snapshots and tentative writes. */
  run(steps: number): void {
    for (let left = steps; left > 0; left--) {
      this.#step++;
      const kind = this.#random(300);
      if (kind === 0) this.#toggleTentative();
      else if (kind === 1) this.#pin();
      else if (kind < 24 && this.#tentative === null) this.#readPins();
      else this.#command();
    }
    if (this.#tentative !== null) this.#toggleTentative();
  }

  /** Checks that the store is consistent and equals the reference keyspace. */
  check(): void {
    checkStore(this.tester.keyspace.store);
    same(this.tester.keyspace.digest(), this.#reference.keyspace.digest());
    for (let key = 0; key < this.#options.keys; key++) this.#checkStream(`s${key}`);
  }

  /** Reads all open snapshots to the end, and loads them. */
  finishPins(): void {
    while (this.#pins.length > 0) this.#readPins();
    while (this.tester.keyspace.cleanStep(1));
  }

  /** Deletes all streams, and checks that the store is still consistent. */
  clear(): void {
    this.#run(["del", ...Array.from({ length: this.#options.keys }, (_, key) => `s${key}`)]);
    this.finishPins();
    this.check();
  }

  #random(below: number): number {
    this.#state = (Math.imul(this.#state, 1_664_525) + 1_013_904_223) >>> 0;
    return Math.floor((this.#state / 2 ** 32) * below);
  }

  #pick<T>(...from: T[]): T {
    return from[this.#random(from.length)]!;
  }

  #run(words: TestArgument[]): Recorded {
    const { nowMs } = this.tester.context;
    if (this.#tentative === null) this.#runOnReference(words, nowMs);
    else this.#tentative.push({ words, nowMs });
    const [name, ...rest] = words;
    return this.tester.run(String(name), ...rest);
  }

  /** Runs a committed command on the reference keyspace. */
  #runOnReference([name, ...rest]: TestArgument[], nowMs: number): void {
    this.#reference.advance(nowMs - this.#reference.context.nowMs);
    this.#reference.run(String(name), ...rest);
  }

  #command(): void {
    const key = `s${this.#random(this.#options.keys)}`;
    const group = this.#pick("g", "g", "h", "", "g\0");
    const consumer = this.#pick("c", "c", "d", "e".repeat(40), "\0");
    const grows = ((this.#step >>> 10) & 1) === 0;
    const id = this.#id();
    const value = "v".repeat(this.#random(20) === 0 ? this.#random(this.#options.bytesMax) : 9);
    const most = grows ? this.#options.lengthMax : this.#random(30);
    const pause = this.#pick<TestArgument[]>([], ["BACKOFF", 10, 100]);
    const tries = this.#pick<TestArgument[]>([], ["TRIES", 3, "DEADLETTER", "s0"]);
    const table: readonly [weight: number, words: TestArgument[]][] = [
      [grows ? 40 : 8, ["xadd", key, "*", "field", value, "n", this.#step]],
      [4, ["xadd", key, "MAXLEN", most, "*", "field", value]],
      [grows ? 2 : 12, ["xdel", key, id, this.#id()]],
      [grows ? 0 : 3, ["xtrim", key, "MINID", id]],
      [3, ["xgroup", "CREATE", key, group, this.#pick("0", "$", id), "MKSTREAM"]],
      [2, ["xgroup", "SETID", key, group, this.#pick("0", "$", id)]],
      [1, ["xgroup", "DESTROY", key, group]],
      [1, ["xgroup", "DELCONSUMER", key, group, consumer]],
      [18, ["xreadgroup", "GROUP", group, consumer, "COUNT", 9, "STREAMS", key, ">"]],
      [4, ["xreadgroup", "GROUP", group, consumer, "COUNT", 4, "STREAMS", key, id]],
      [grows ? 4 : 16, ["xack", key, group, id, this.#id(), this.#id()]],
      [1, ["xdelex", key, this.#pick("ACKED", "DELREF"), "IDS", 2, id, this.#id()]],
      [2, ["xackdel", key, group, this.#pick("ACKED", "DELREF"), "IDS", 2, id, this.#id()]],
      [4, ["xreadgroup", "GROUP", group, consumer, "CLAIM", 40, ...tries, "STREAMS", key, ">"]],
      [4, ["xnack", key, group, "FAIL", "IDS", 2, id, this.#id(), "FORCE", ...pause, ...tries]],
      [5, ["xclaim", key, group, consumer, 0, id, this.#id(), this.#pick("FORCE", "JUSTID")]],
      [3, ["xautoclaim", key, group, consumer, this.#pick(0, 40), id, "COUNT", 5]],
      [1, this.#pick(["del", key], ["copy", key, "s0", "REPLACE"], ["rename", key, "s1"])],
    ];
    let place = this.#random(table.reduce((sum, [weight]) => sum + weight, 0));
    for (const [weight, words] of table) {
      place -= weight;
      if (place >= 0) continue;
      this.#run(words);
      break;
    }
    this.tester.advance(this.#random(3));
  }

  /** Returns a plausible entry ID, with either a recent time or any time since the start. */
  #id(): string {
    const start = 1_700_000_000_000;
    const now = this.tester.context.nowMs;
    const back = Math.min(now - start, this.#pick(50, this.#options.lengthMax * 10, now - start));
    return `${now - this.#random(back + 1)}-${this.#pick(0, 0, 1)}`;
  }

  #toggleTentative(): void {
    const { keyspace } = this.tester;
    if (this.#tentative === null) {
      this.#before = keyspace.digest();
      this.#tentative = [];
      keyspace.begin();
      return;
    }
    const commands = this.#tentative;
    this.#tentative = null;
    if (this.#random(2) === 0) {
      keyspace.rollback();
      same(keyspace.digest(), this.#before);
      return;
    }
    keyspace.commit();
    for (const { words, nowMs } of commands) this.#runOnReference(words, nowMs);
  }

  #pin(): void {
    if (this.#tentative !== null || this.#pins.length === 2) return;
    const { keyspace } = this.tester;
    const digest = keyspace.digest(true);
    this.#pins.push({ chunks: keyspace.pin(), written: [], digest });
  }

  /** Reads one chunk of the oldest snapshot, and loads the snapshot if it is complete. */
  #readPins(): void {
    const [pin] = this.#pins;
    this.tester.keyspace.cleanStep(0.05);
    if (pin === undefined) return;
    const chunk = new Uint8Array(CHUNK_BYTES);
    const length = pin.chunks.next(chunk);
    if (length > 0) {
      pin.written.push(chunk.subarray(0, length));
      return;
    }
    this.#pins.shift();
    const loaded = new ShardKeyspace({ seed0: 1, seed1: 2 });
    const loader = new SnapshotLoader(loaded);
    for (const part of pin.written) loader.add(part);
    loader.finish();
    checkStore(loaded.store);
    same(loaded.digest(true), pin.digest);
  }

  /** Checks that XINFO agrees with the entries, with itself, and with a restored DUMP. */
  #checkStream(key: string): void {
    const info = this.tester.run("xinfo", "STREAM", key, "FULL", "COUNT", 0);
    if (info instanceof ErrorText) return;
    const dumped = Buffer.from(this.tester.run("dump", key) as string, "latin1");
    same(this.#restored.run("restore", key, 0, dumped, "REPLACE"), OK);
    same(this.#restored.run("xinfo", "STREAM", key, "FULL", "COUNT", 0), info);
    const { entries, groups, length } = fieldsOf(info);
    const range = this.tester.run("xrange", key, "-", "+") as Recorded[];
    same(range, entries);
    same(this.tester.run("xrevrange", key, "+", "-"), range.toReversed());
    same([length, this.tester.run("xlen", key)], [range.length, range.length]);
    for (const group of groups as Recorded[]) {
      const { consumers, pending, ...rest } = fieldsOf(group);
      const all = pending as [string, string, number, number][];
      same(rest["pel-count"], all.length);
      for (const consumer of consumers as Recorded[]) {
        const own = fieldsOf(consumer);
        const expected = all.filter(([, name]) => name === own["name"]);
        same(own["pel-count"], expected.length);
        same(
          own["pending"],
          expected.map(([id, , time, count]) => [id, time, count]),
        );
      }
    }
  }
}

function fieldsOf(value: Recorded): Record<string, Recorded> {
  return Object.fromEntries((value as RecordedMap).pairs as [string, Recorded][]);
}
