// Writes that are hard for the change feed: across shards, in other databases, and on whole
// databases. This workload also collects the observations of the readers, which
// `sim/run/change-feed.ts` runs concurrently.
import { latin1 } from "../../src/base/bytes.ts";
import type { SimRandom } from "../../src/platform/simulated/sim-random.ts";
import type { InvariantName } from "../invariants/names.ts";
import {
  checkFeedSteps,
  checkWriteOrder,
  type FeedStep,
  type TimedWrite,
} from "../checkers/change-feed.ts";
import type { CheckResult } from "../checkers/history.ts";
import { eventOf, FeedReader, type FeedReadOptions, type FeedObserver } from "./feed-reader.ts";
import { allSucceeded, type WorkloadClient } from "./client.ts";
import { VALUE_COMMAND_ERRORS, valueCommand } from "./value-commands.ts";
import type { Workload } from "./workload.ts";

const KEYS = 12;
const COMMANDS_MAX = 5;
/** Databases that no other workload uses. */
export const OWN_DATABASES: readonly number[] = [1, 2];
const AMPLE_RETENTION = "1gb 24h";
const TINY_RETENTIONS = ["16kb", "16kb", "64kb", "256kb", "3s", "32kb 10s"];
const TINY_RETENTION_CHANCE = 0.3;
/** The errors of this workload's commands. `FeedReader` checks whether `TOOOLD` is justified. */
const COMMAND_ERRORS = [
  /^ERR (value is not an integer|source and destination objects are the same)/,
  /^TOOOLD /,
];

export class ChangeFeedWorkload implements Workload, FeedObserver {
  readonly name = "change feed";
  readonly rule: InvariantName = "the change feed delivers each change once and in order";
  readonly expectedErrors: readonly RegExp[] = [...VALUE_COMMAND_ERRORS, ...COMMAND_ERRORS];
  readonly steps: FeedStep[] = [];
  /** By value, the writes whose order and wholeness are checked. */
  readonly writes: Map<string, TimedWrite> = new Map();
  /** Whether all nodes have the feed enabled, at a feature level that orders and joins writes. */
  isOrdered: () => boolean = () => false;
  /** Whether a node has recently reported that it cannot reach the voters of a shard. */
  dependsOnClocks: () => boolean = () => false;
  readonly retention: string;
  /** A feed ID from before any key was written. */
  startId = "0";
  /** Whether an event has occurred that may legitimately delete retained changes. */
  mayHaveLostChanges: () => boolean = () => false;
  /** Reports a finding immediately, so that the report shows when it occurred. */
  reportFinding: (rule: string, text: string) => void = () => {};
  readonly #isOnlyWorkload: boolean;
  #hasSwapped = false;
  #values = 0;
  #rank = 0;

  /**
   * @param isOnlyWorkload Whether this is the only workload, in which case it may flush all keys.
   */
  constructor(random: SimRandom, isOnlyWorkload: boolean) {
    this.retention = random.chance(TINY_RETENTION_CHANCE)
      ? random.pick(TINY_RETENTIONS)
      : AMPLE_RETENTION;
    this.#isOnlyWorkload = isOnlyWorkload;
  }

  async prepare(client: WorkloadClient): Promise<void> {
    await client.sendUntilOk(["CONFIG", "SET", "changefeed-retention", this.retention]);
    this.startId = await currentFeedId(client);
  }

  async step(client: WorkloadClient): Promise<number> {
    const { random } = client;
    if (random.chance(0.1)) return this.#writeAndReadFeed(client);
    if (random.chance(0.4)) return this.#writeUnique(client);
    const database = random.chance(0.3) ? random.pick(OWN_DATABASES) : 0;
    const commands = Array.from({ length: random.between(1, COMMANDS_MAX) }, () =>
      this.#command(random, database),
    );
    const all = random.chance(0.3) ? [["MULTI"], ...commands, ["EXEC"]] : commands;
    const isSelected = database === 0 || allSucceeded(await client.send(["SELECT", `${database}`]));
    if (isSelected) await client.send(...all);
    // Other workloads reuse this client, so it must not stay in another database.
    if (database !== 0 && !allSucceeded(await client.send(["SELECT", "0"]))) client.disconnect();
    return commands.length;
  }

  /** Does nothing, because the readers continue until the cluster is idle. */
  async readAll(): Promise<void> {}

  check(): CheckResult[] {
    return [checkFeedSteps(this.steps), checkWriteOrder(this.steps, this.writes)];
  }

  /** Exempts the writes that are in progress from following the acknowledged ones. */
  onOrderLost(): void {
    for (const write of this.writes.values())
      if (write.acknowledgedAt === Infinity) write.sentAt = -1;
  }

  /** Sends a few writes, each after the reply to the one before. */
  async #writeUnique(client: WorkloadClient): Promise<number> {
    const { random } = client;
    for (let count = 0; count < COMMANDS_MAX; count++) {
      const value = `unique ${++this.#values}`;
      const pairs = [0, 1, 2].map(() => [`changes:order ${random.between(0, 4 * KEYS)}`, value]);
      const sets = pairs.map((pair) => ["SET", ...pair]);
      const [single, multi] = [sets.slice(0, 1), [["MULTI"], ...sets, ["EXEC"]]];
      const commands = random.pick([single, single, multi, [["MSET", ...pairs.flat()]]]);
      const sentAt = this.dependsOnClocks() ? -1 : ++this.#rank;
      const write = { value, sentAt, acknowledgedAt: Infinity };
      if (this.isOrdered()) this.writes.set(value, write);
      if (!allSucceeded(await client.send(...commands))) return count + 1;
      write.acknowledgedAt = ++this.#rank;
    }
    return COMMANDS_MAX;
  }

  onLost({ copy, database }: FeedReadOptions, text: string): void {
    const isSwapped = copy && this.#hasSwapped && OWN_DATABASES.includes(database ?? 0);
    if (isSwapped || this.retention !== AMPLE_RETENTION || this.mayHaveLostChanges()) return;
    this.reportFinding("changes are deleted only for a reason", text);
  }

  #command(random: SimRandom, database: number): string[] {
    const key = (): string => `changes:${random.between(0, KEYS - 1)}`;
    const list = (): string => `changes:list ${random.between(0, KEYS - 1)}`;
    const value = `${++this.#values}`;
    const ttlMs = `${random.between(1, 2_000)}`;
    if (random.chance(0.3)) return valueCommand(random);
    if (this.#isOnlyWorkload && random.chance(0.003)) return ["FLUSHALL"];
    if (database !== 0 && random.chance(0.03)) return ["FLUSHDB"];
    if (random.chance(0.01)) {
      this.#hasSwapped = true;
      return ["SWAPDB", ...OWN_DATABASES.map(String)];
    }
    return random.pick([
      ["SET", key(), value],
      ["SET", key(), value, "PX", ttlMs],
      ["INCR", key()],
      ["APPEND", key(), "1"],
      ["PERSIST", key()],
      ["MSET", key(), value, key(), value, key(), value],
      ["DEL", key(), key()],
      ["RENAME", key(), key()],
      ["MOVE", key(), `${random.pick(OWN_DATABASES)}`],
      ["RPUSH", list(), value],
      ["RPUSH", list(), value],
      ["LMOVE", list(), list(), "LEFT", "RIGHT"],
      ["PEXPIRE", list(), ttlMs],
    ]);
  }

  /**
   * Gets the current position, writes a key, and checks that nonblocking reads from that position
   * deliver the write, on any node.
   */
  async #writeAndReadFeed(client: WorkloadClient): Promise<number> {
    const key = `changes:own ${client.random.between(0, KEYS - 1)}`;
    const value = `${++this.#values}`;
    const options = { database: 0, prefix: key, copy: false };
    const name = `the client that set ${key} to ${value}`;
    const reader = new FeedReader(name, client, this, options, { from: null, isComplete: false });
    const isSet = async (): Promise<boolean> =>
      (await client.ensureConnected()) && allSucceeded(await client.send(["SET", key, value]));
    const hasIt = (): boolean =>
      reader.events.some(({ command }) => command?.[2] && latin1(command[2]) === value);
    if ((await reader.read(1, 0)) === null) return 1;
    if (client.random.chance(0.3)) client.disconnect();
    if (!(await isSet())) return 2;
    if (client.random.chance(0.3)) client.disconnect();
    while (!hasIt()) {
      const count = await reader.read(10, 0);
      if (count === 0)
        this.reportFinding("acknowledged writes are delivered", `${name} is at ${reader.id}`);
      if (count === null || count === 0) break;
    }
    return 3;
  }
}

/** Returns a feed ID that is after all writes acknowledged so far. */
export async function currentFeedId(client: WorkloadClient): Promise<string> {
  const reply = (await client.sendUntilOk(["KV.CHANGES"])).replies![0]!;
  return eventOf("items" in reply ? reply.items[0]! : reply).id;
}
