// Runs change feed readers concurrently with the workloads and faults. Once the cluster is idle,
// the readers consume the remaining changes, and the state that they rebuild is compared with the
// cluster's data.
import { latin1 } from "../../src/base/bytes.ts";
import { LEVEL_OF } from "../../src/base/features.ts";
import { changeLimits, limits } from "../../src/base/limits/limits.ts";
import { comparePositions, parseChangeId } from "../../src/cluster/changefeed/position.ts";
import { SimRandom } from "../../src/platform/simulated/sim-random.ts";
import { DirectKeyspace } from "../../src/replica/changefeed/testing/mirror.ts";
import { CLIENT_PORT } from "../cluster/server.ts";
import { SKEW_MS_MAX } from "../faults/clocks.ts";
import type { FaultRecord } from "../faults/fault-scheduler.ts";
import { RetentionMonitor } from "../invariants/retained-changes.ts";
import { checkKeyVersions, checkWholeWrites, summarizeChange } from "../checkers/change-feed.ts";
import { FeedReader } from "../workloads/feed-reader.ts";
import { type ChangeFeedWorkload, OWN_DATABASES, currentFeedId } from "../workloads/change-feed.ts";
import { WorkloadClient } from "../workloads/client.ts";
import type { PhaseContext } from "./catch-up.ts";
import { dataOf, keyspacesOf, linesOf, nameOf } from "./cluster-data.ts";

const READERS: readonly [number, number] = [2, 4];
const PREFIXES = ["", "", "", "changes:", "changes:1", "{", "s"];
const CHECK_EVERY_MS = 2_000;
/**
 * The time within which readers must advance in an idle cluster's feed. The time to its end depends
 * on the number of changes and shards, and on how many bytes the run fetches at a time.
 */
const ADVANCED_MS = 120_000;
/**
 * The fraction of runs in which one node's hybrid logical clock is set `AHEAD_MS` ahead, so that
 * the timestamps of changes stop following real time.
 */
const AHEAD_CHANCE = 0.3;
const AHEAD_MS = 600_000;
/** The faults that can destroy a node's files. */
const DATA_LOSS_FAULTS: ReadonlySet<string> = new Set([
  "corruption",
  "wipe",
  "emptied first node",
  "remove",
]);

/** A reader, its client, and a promise that resolves when its read loop has stopped. */
interface ActiveReader {
  readonly reader: FeedReader;
  readonly client: WorkloadClient;
  readonly paused: Promise<void>;
}

export class ChangeFeedRun {
  readonly #phase: PhaseContext;
  readonly #workload: ChangeFeedWorkload;
  readonly #faults: readonly FaultRecord[];
  readonly #random: SimRandom;
  readonly #retention: RetentionMonitor;
  readonly #readers: ActiveReader[] = [];
  #isPaused = false;
  #hasDropped = false;
  #unorderedUntilMs = -Infinity;
  #connections = 0;

  /** @param faults The live list of injected faults, which grows during the run. */
  constructor(phase: PhaseContext, workload: ChangeFeedWorkload, faults: readonly FaultRecord[]) {
    this.#phase = phase;
    this.#workload = workload;
    this.#faults = faults;
    this.#random = new SimRandom(phase.plan.seed ^ 0x72656164);
    this.#retention = new RetentionMonitor(phase.fleet, workload);
    workload.reportFinding = (rule, text) => phase.reportFinding(`${rule}: ${text}`);
    workload.mayHaveLostChanges = () => this.#mayBeGone();
    workload.isOrdered = () =>
      phase.fleet.serving.every(({ server }) => {
        const { changeFeed, level } = server!.cluster.node;
        return changeFeed.isOn && level.current >= LEVEL_OF.orderedFeed;
      });
    workload.dependsOnClocks = () => phase.fleet.world.clock.monotonicMs() < this.#unorderedUntilMs;
  }

  /** Starts the readers. */
  start(): void {
    const { fleet, plan } = this.#phase;
    this.#phase.log(`changefeed-retention is "${this.#workload.retention}"`);
    // Backups are restored by real time, so runs with backups do not set the hybrid logical clock
    // ahead.
    if (this.#random.chance(AHEAD_CHANCE) && !plan.workloads.includes("backup")) {
      this.#phase.log(`the hybrid logical timestamp is ${AHEAD_MS} ms ahead`);
      const { hlc } = this.#random.pick(fleet.serving).server!.cluster.node.replicas;
      hlc.observe(Math.floor(fleet.world.clock.wallMs()) + AHEAD_MS);
    }
    for (let left = this.#random.between(...READERS); left > 0; left--) this.#addReader();
    this.#scheduleRetentionCheck();
  }

  /**
   * Pauses the readers until {@link check}. Some scenarios count simulated events or simulate long
   * downtimes, which polling readers would disturb.
   */
  pause(): void {
    this.#isPaused = true;
  }

  /** Checks a server log line for an exception to the order, or for changes that were dropped. */
  onLine(machine: string, message: string, { why }: Readonly<Record<string, unknown>>): void {
    if (message === "change feed order depends on clocks") {
      // The node repeats the message at this interval, by a clock that may be slow.
      const nowMs = this.#phase.fleet.world.clock.monotonicMs();
      this.#unorderedUntilMs = nowMs + 1.1 * limits.feedOrderWaitMsMax;
      this.#workload.onOrderLost();
    }
    if (message !== "retained changes dropped") return;
    this.#hasDropped = true;
    const hadDiskFault = this.#faults.some(
      ({ kind, name }) => kind === "disk" && name !== "slow disk",
    );
    if (hadDiskFault || this.#phase.plan.scenario.endsWith("full disks")) return;
    this.#workload.reportFinding(
      "changes are deleted only for a reason",
      `${machine} drops them: ${String(why)}`,
    );
  }

  /** Runs the final checks. Call it when the cluster is idle. */
  async check(): Promise<void> {
    this.#retention.checkDisks();
    const stored = new Set(
      keyspacesOf(this.#phase.fleet).flatMap((source) => source.keys(0).map(nameOf)),
    );
    let isOver = false;
    void Promise.all([this.#retention.check(), ...this.#readers.map((one) => this.#readRest(one))])
      .catch((error: unknown) => this.#phase.reportFinding(`a reader fails: ${String(error)}`))
      .finally(() => (isOver = true));
    const positions = (): string =>
      this.#readers.map(({ reader }) => `${reader.name} is at ${reader.id}`).join("; ");
    for (let before = ""; before !== positions();) {
      before = positions();
      if (await this.#phase.until(() => isOver, ADVANCED_MS)) break;
    }
    if (!isOver) return this.#phase.reportFinding(`readers do not get to the end: ${positions()}`);
    // A key that has expired by any node's clock may or may not exist, so it is not compared.
    const nowMs = Math.ceil(this.#phase.fleet.world.clock.wallMs()) + SKEW_MS_MAX;
    const data = dataOf(this.#phase.fleet, nowMs);
    for (const { reader } of this.#readers) {
      const changes = reader.events.map((event) =>
        summarizeChange(parseChangeId(event.id).position, event),
      );
      const divided = checkWholeWrites(reader.name, reader.events, this.#workload.writes);
      for (const { rule, text } of [...checkKeyVersions(reader.name, changes), ...divided])
        this.#workload.reportFinding(rule, text);
      const text = data && differenceOf(reader, data, stored, nowMs);
      if (text !== null)
        this.#workload.reportFinding("the changes reproduce the data", `${reader.name}: ${text}`);
    }
  }

  #mayBeGone(): boolean {
    const hasForgotten = this.#phase.fleet.serving.some(
      ({ server }) => server!.cluster.node.changeFeed.plan.ended?.[0]?.[0] === 0,
    );
    return (
      this.#hasDropped ||
      hasForgotten ||
      this.#faults.some(({ name }) => DATA_LOSS_FAULTS.has(name))
    );
  }

  #addReader(): void {
    const [random, { fleet }] = [this.#random.fork(), this.#phase];
    const number = this.#readers.length + 1;
    const client = new WorkloadClient({
      process: fleet.world.host(`reader${number}`).start(),
      random,
      servers: () => fleet.names.map((host) => ({ host, port: CLIENT_PORT })),
      nowMs: () => 0,
      nextClientNumber: () => ++this.#connections,
      replyTimeoutMs: random.pick([4_000, 20_000]),
      faultFreeId: () => null,
    });
    // The first reader consumes all changes from the start.
    const isFirst = number === 1;
    const options = {
      database: isFirst ? null : random.pick([null, null, 0, 0, OWN_DATABASES[0]!]),
      prefix: isFirst ? "" : random.pick(PREFIXES),
      copy: !isFirst && random.chance(0.7),
    };
    const { startId } = this.#workload;
    const from = isFirst ? startId : random.pick(options.copy ? [null] : [startId, "0", null]);
    const name = `reader ${number} ${JSON.stringify(options)}`;
    const start = { from, isComplete: from === startId };
    const reader = new FeedReader(name, client, this.#workload, options, start);
    const paused = this.#read(reader, client).catch((error: unknown) =>
      this.#phase.reportFinding(`${name} fails: ${String(error)}`),
    );
    this.#readers.push({ reader, client, paused });
  }

  async #read(reader: FeedReader, client: WorkloadClient): Promise<void> {
    const { random } = client;
    const thinkMs = random.pick([1, 30, 300]);
    await client.sleep(random.between(0, random.pick([0, 1_000, 10_000])));
    while (!this.#isPaused) {
      const waitMs = random.pick([0, 20, 500, 3_000]);
      const count = await reader.read(random.pick([1, 5, 100, 1_000]), waitMs);
      if (random.chance(0.1)) client.disconnect();
      if (random.chance(0.02)) reader.rewind();
      if (reader.options.copy && random.chance(0.01)) reader.restart();
      const pauseMs = random.chance(0.02) ? 15_000 : count === 0 ? 300 : thinkMs;
      await client.sleep(random.between(0, pauseMs));
    }
    client.disconnect();
  }

  async #readRest({ reader, client, paused }: ActiveReader): Promise<void> {
    await paused;
    const end = parseChangeId(await currentFeedId(client)).position;
    const isAtEnd = ({ id }: FeedReader): boolean =>
      id !== null &&
      parseChangeId(id).cursor === null &&
      comparePositions(parseChangeId(id).position, end) >= 0;
    while (!isAtEnd(reader) && (await reader.read(1_000, 0)) !== 0);
    client.disconnect();
  }

  #scheduleRetentionCheck(): void {
    this.#phase.fleet.world.schedule(CHECK_EVERY_MS, () => {
      if (this.#isPaused) return;
      this.#retention.check().catch((error: unknown) => this.#phase.reportFinding(String(error)));
      this.#scheduleRetentionCheck();
    });
  }
}

/** Returns why an event cannot be applied, or null if all have been. */
function replay(copy: DirectKeyspace, events: FeedReader["events"]): string | null {
  // The copy has the data of all shards, so a lowered limit for one shard must not apply to it.
  const { memoryBlocksMax, ...otherLimits } = limits;
  changeLimits(otherLimits);
  let at = 0;
  try {
    for (; at < events.length; at++) copy.replay(0, [events[at]!]);
    return null;
  } catch (error) {
    return `${events[at]!.id} cannot be applied: ${String(error)}`;
  } finally {
    changeLimits({ ...otherLimits, memoryBlocksMax });
  }
}

/**
 * Replays a reader's events on an empty keyspace, in which only events can expire keys, and
 * compares the result with the cluster's data.
 *
 * @param stored The names of all keys that the cluster stores, including expired ones.
 * @returns The first difference, or null if there is none or the reader lacks the necessary events.
 */
function differenceOf(
  reader: FeedReader,
  data: ReadonlyMap<string, string>,
  stored: ReadonlySet<string>,
  nowMs: number,
): string | null {
  const { events, options, isComplete } = reader;
  if (
    !isComplete ||
    (options.database !== null && events.some(({ event }) => event === "swapdb"))
  ) {
    return null;
  }
  const long = events.filter(({ key, command }) => key !== null && command === null);
  const unknown = new Set(long.map(({ key }) => latin1(key!)));
  const copy = new DirectKeyspace();
  const failure = replay(
    copy,
    events.filter(
      ({ key, command }) => command !== null && (key === null || !unknown.has(latin1(key))),
    ),
  );
  if (failure !== null) return failure;
  const left = copy.keys(0).find((key) => !stored.has(nameOf(key)));
  if (left !== undefined) return `the deletion of ${nameOf(left)} was not delivered`;
  const own = new Map(linesOf(copy, nowMs));
  const name = [...own.keys(), ...data.keys()].find((each) => {
    const key = each.slice(each.indexOf(" ") + 1);
    const isKnown = reader.covers(Number.parseInt(each), key) && !unknown.has(key);
    return isKnown && own.get(each) !== data.get(each);
  });
  if (name === undefined) return null;
  const [has, truth] = [own, data].map((lines) => lines.get(name)?.slice(0, 2_000) ?? `no ${name}`);
  return `it has ${has}, the cluster ${truth}`;
}
