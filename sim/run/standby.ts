// Runs a standby cluster with its own faults beside the cluster of a run. Its clients must never
// see a counter go back or half of a transaction. After the faults it must reach the
// primary's data, and a promotion must include the last write. In some runs it needs a full resync,
// and may lose its primary during it. It must then be promoted with complete data.
import { FAILPOINTS } from "../../src/base/failpoints.ts";
import { SimRandom } from "../../src/platform/simulated/sim-random.ts";
import { hashText } from "../../src/platform/simulated/trace.ts";
import { DATABASE_COUNT } from "../../src/storage/keyspace.ts";
import { itemsOf, type ReplyValue, textOf } from "../../src/resp/reply-reader.ts";
import {
  feedPositionOf,
  recoveryPointOf,
  type StandbyState,
  StandbyStateStore,
} from "../../src/server/features/standby/standby-state.ts";
import type { Promotion } from "../../src/server/report/types.ts";
import { MessageFaults } from "../../src/transport/testing/message-faults.ts";
import { Fleet } from "../cluster/fleet.ts";
import { Resharder } from "../cluster/resharder.ts";
import { CLIENT_PORT } from "../cluster/server.ts";
import { SKEW_MS_MAX } from "../faults/clocks.ts";
import { failpointFault, FAILPOINT_FAULT, type FailpointMeter } from "../faults/failpoints.ts";
import { FAULT_CLASSES, FaultContext, type FaultKind } from "../faults/fault-context.ts";
import { FaultScheduler } from "../faults/fault-scheduler.ts";
import { plainReply, WorkloadClient } from "../workloads/client.ts";
import {
  ENABLE_FEED,
  STANDBY_CONSTANTS,
  STANDBY_COUNTERS,
  STANDBY_PAIR,
  STANDBY_VALUES,
} from "../workloads/standby.ts";
import type { PhaseContext } from "./catch-up.ts";
import { dataOf } from "./cluster-data.ts";
import type { Transcript } from "./transcript.ts";

const STANDBY_FAILPOINTS = FAILPOINTS.filter((name) => name.startsWith("standby."));
const DISCONNECT_FAULT = "disconnect primary";
const FAULT_NAMES = ["power cut", "stop", "pause", "isolate", FAILPOINT_FAULT, DISCONNECT_FAULT];
const FAULT_EVERY_MS = [300, 2_500] as const;
/** The latest start of replication. By then, the initial snapshot has data of all workloads. */
const FOLLOW_AFTER_MS_MAX = 2_000;
const READ_EVERY_MS_MAX = 40;
const RESYNC_CHANCE = 0.6;
const RESYNC_AFTER_MS_MAX = 1_000;
const PRIMARY_LOSS_CHANCE = 0.5;
const ALL_DATABASES_CHANCE = 0.4;
const WATCH_EVERY_MS = 5;
/** Within this time, the standby must have the primary's data or a smaller backlog. */
const CAUGHT_UP_MS = 60_000;
const COMPARE_EVERY_MS = 500;
/** Above the time that a promotion may take. */
const REPLY_TIMEOUT_MS = 40_000;
const MARKER = "standby:marker";
/** In the slot of the key that it is copied from. */
const FILLER = `{${STANDBY_CONSTANTS[0]}}`;
const SHOWN_CHARACTERS = 300;

export class StandbyRun {
  readonly #phase: PhaseContext;
  readonly #random: SimRandom;
  readonly #fleet: Fleet;
  readonly #context: FaultContext;
  readonly #faults: FaultScheduler;
  readonly #resharder: Resharder;
  #isFollowing = false;
  #isHealed = false;
  /** Resolves when the resync has been caused, with whether the primary was lost during it. */
  #resync = Promise.resolve(false);

  constructor(phase: PhaseContext, meter: FailpointMeter, transcript: Transcript) {
    const { plan } = phase;
    this.#phase = phase;
    this.#random = new SimRandom(plan.seed ^ 0x73746279);
    const messages = new MessageFaults(this.#random.fork());
    const log = (text: string): void => phase.log(`standby: ${text}`);
    this.#fleet = new Fleet(
      phase.fleet.world,
      // A standby needs more memory than its primary.
      { knobs: { ...plan.knobs, maxMemoryBytes: 0 }, messages },
      {
        onLine: ({ name }, ...line) => transcript.line(name, ...line),
        onExit: ({ name }, { error }) => phase.reportFinding(`${name} exited: ${error.stack}`),
        onTerminating: () => {},
      },
      "s",
    );
    this.#context = new FaultContext(this.#fleet, messages, plan, () => {}, meter);
    const faults = { classes: FAULT_CLASSES, names: FAULT_NAMES, everyMs: FAULT_EVERY_MS };
    this.#faults = new FaultScheduler(
      this.#context,
      { ...faults, without: new Set() },
      [failpointFault(STANDBY_FAILPOINTS), this.#disconnectFault()],
      this.#random.uint32(),
      log,
    );
    this.#resharder = new Resharder(this.#fleet, this.#random.uint32(), 0, log);
  }

  /** Forms the standby cluster, before the workloads start. */
  async form(): Promise<void> {
    await this.#fleet.form(this.#random.pick([1, 3]), true);
    for (const { host } of this.#fleet.machines) host.storage.latencyMs = this.#phase.plan.diskMs;
  }

  /** Starts replication, and then the standby's faults and its reader. */
  start(): void {
    if (this.#random.chance(0.5)) this.#resharder.start();
    void this.#follow(this.#newClient("standby reader", this.#fleet));
    const random = new SimRandom(this.#phase.plan.seed ^ hashText("resync"));
    if (random.chance(RESYNC_CHANCE))
      this.#resync = this.#causeResync(
        random.chance(PRIMARY_LOSS_CHANCE),
        random.chance(ALL_DATABASES_CHANCE),
      );
  }

  heal(): void {
    this.#isHealed = this.#context.healed = true;
    this.#faults.stop();
    this.#resharder.stop();
    for (const machine of this.#fleet.machines) if (machine.down) machine.start();
  }

  /** Compares, promotes and shuts down the standby. Call it when the writes have ended. */
  async check(): Promise<void> {
    const primary = this.#newClient("primary operator", this.#phase.fleet);
    const standby = this.#newClient("standby operator", this.#fleet);
    const progress = { problem: "replication has not started" as string | null, isOver: false };
    const compareAndPromote = async (): Promise<void> => {
      progress.problem = "the standby has not started its resync, or survived its primary";
      const isPrimaryLost = await this.#resync;
      await primary.sendUntilOk(["SET", MARKER, "compared"]);
      while (progress.problem !== null) {
        await standby.sleep(COMPARE_EVERY_MS);
        if (progress.isOver) return;
        if (isPrimaryLost) progress.problem = this.#misplacedKey();
        else if (this.#isFollowing) progress.problem = this.#difference();
      }
      if (!isPrimaryLost) {
        progress.problem = "the promotion has not completed";
        progress.problem = await promote(primary, standby);
      }
      progress.isOver = true;
    };
    void compareAndPromote();
    // With small reads of the feed, each change of the backlog takes a round trip.
    const backlogEndMs = this.#fleet.world.clock.wallMs();
    for (let beforeMs = -1; beforeMs < Math.min(this.#positionMs, backlogEndMs);) {
      beforeMs = this.#positionMs;
      if (await this.#phase.until(() => progress.isOver, CAUGHT_UP_MS)) break;
    }
    progress.isOver = true;
    if (progress.problem !== null) this.#phase.reportFinding(progress.problem);
    for (const machine of this.#fleet.machines) machine.kill();
  }

  /** The time of the last change that the standby has stored, or 0. */
  get #positionMs(): number {
    return Number.parseInt((this.#state && feedPositionOf(this.#state).id) ?? "0", 10);
  }

  /** The latest standby state that a serving node has. */
  get #state(): StandbyState | null {
    const states = this.#fleet.serving.flatMap(
      ({ server }) => new StandbyStateStore(server!.resp.systemData).state ?? [],
    );
    return states.toSorted((left, right) => right.serial - left.serial)[0] ?? null;
  }

  /** Makes the standby miss a change. Returns whether the primary was lost during the resync. */
  async #causeResync(losesPrimary: boolean, usesAllDatabases: boolean): Promise<boolean> {
    const primary = this.#newClient("retention operator", this.#phase.fleet);
    const { random } = primary;
    // The standby then has no empty database, and must spool the snapshot.
    for (let database = 1; database < (usesAllDatabases ? DATABASE_COUNT : 1); database++)
      await primary.sendUntilOk(["COPY", STANDBY_CONSTANTS[0]!, FILLER, "DB", `${database}`]);
    while (this.#state?.isWhole !== true) await primary.sleep(WATCH_EVERY_MS);
    await primary.sleep(random.between(0, RESYNC_AFTER_MS_MAX));
    await primary.sendUntilOk(["CONFIG", "SET", "changefeed-retention", "no"]);
    await primary.sendUntilOk(["SET", MARKER, "missed"]);
    const missedMs = this.#fleet.world.clock.wallMs() + SKEW_MS_MAX;
    await primary.sendUntilOk([...ENABLE_FEED]);
    if (!losesPrimary) return false;
    const copiedKeysMin = random.pick([0, 1, STANDBY_CONSTANTS.length]);
    for (; ; await primary.sleep(WATCH_EVERY_MS)) {
      const state = this.#state;
      if (state === null) continue;
      if ((feedPositionOf(state).copiedKeys ?? -1) >= copiedKeysMin) break;
      if ((recoveryPointOf(state) ?? 0) > missedMs) return false;
    }
    this.#phase.log("standby: the primary is lost during a resync");
    for (const link of this.#links) this.#fleet.world.fabric.cutOneWay(...link);
    await this.#promoteAlone(this.#newClient("failover operator", this.#fleet));
    return true;
  }

  async #promoteAlone(client: WorkloadClient): Promise<void> {
    const options: string[] = [];
    for (; this.#state?.stage !== "promoted"; await client.sleep(READ_EVERY_MS_MAX)) {
      if (!(await client.ensureConnected())) continue;
      const text = textOf((await client.send(["KV.FOLLOW", "PROMOTE", ...options])).replies?.[0]);
      if (text.includes("incomplete snapshot")) this.#phase.reportFinding(text);
      if (text.includes("--force")) options[0] = "FORCE";
    }
    const { replies } = await client.sendUntilOk(["EXISTS", ...STANDBY_CONSTANTS]);
    this.#checkConstants(replies![0]);
  }

  #checkConstants(reply: ReplyValue | undefined): void {
    if (reply?.kind === "integer" && Number(textOf(reply)) !== STANDBY_CONSTANTS.length)
      this.#phase.reportFinding(`a client found only ${textOf(reply)} of the unchanged keys`);
  }

  /** Describes a staged key that the promotion has left, or returns null. */
  #misplacedKey(): string | null {
    const data = dataOf(this.#fleet, this.#fleet.world.clock.wallMs());
    if (data === null) return "the data is not readable";
    const name = [...data.keys()].find(
      (key) =>
        key.includes(":spool:") ||
        (key.includes("standby:") && !key.startsWith("0 ") && !key.endsWith(FILLER)),
    );
    return name === undefined ? null : `the promoted cluster has the key ${name}`;
  }

  /** The links from the primary's nodes to the standby's. */
  get #links(): (readonly [string, string])[] {
    const { names } = this.#fleet;
    return this.#phase.fleet.names.flatMap((from) => names.map((to) => [from, to] as const));
  }

  async #follow(client: WorkloadClient): Promise<void> {
    await client.sleep(this.#random.between(0, FOLLOW_AFTER_MS_MAX));
    const hosts = this.#phase.fleet.names.map((name) => `${name}:${CLIENT_PORT}`);
    await client.sendUntilOk(["KV.FOLLOW", "START", hosts.join()]);
    this.#isFollowing = true;
    if (!this.#isHealed) this.#faults.start();
    let highest = 0;
    while (!this.#isHealed) {
      await client.sleep(client.random.between(1, READ_EVERY_MS_MAX));
      if (!(await client.ensureConnected())) continue;
      const reply = (await client.send(["MGET", ...STANDBY_PAIR])).replies?.[0];
      if (client.random.chance(0.2)) client.disconnect();
      if (reply?.kind !== "array") continue;
      const [left, right] = itemsOf(reply).map((item) => Number(plainReply(item)));
      if (left !== right || left! < highest)
        this.#phase.reportFinding(`after ${highest}, a client read ${left} and ${right}`);
      highest = left!;
      await this.#checkWhole(client, client.random.pick([STANDBY_COUNTERS, STANDBY_VALUES]));
      if (!(await client.ensureConnected())) continue;
      this.#checkConstants((await client.send(["EXISTS", ...STANDBY_CONSTANTS])).replies?.[0]);
    }
  }

  async #checkWhole(client: WorkloadClient, keys: readonly string[]): Promise<void> {
    if (!(await client.ensureConnected())) return;
    const reply = (await client.send(["MGET", ...keys])).replies?.[0];
    const values = reply?.kind === "array" ? itemsOf(reply).map(textOf) : [];
    if (new Set(values).size > 1)
      this.#phase.reportFinding(`a client read a part of a transaction: ${values.join(", ")}`);
  }

  /** Describes the first key that differs between the clusters, or returns null. */
  #difference(): string | null {
    const { fleet } = this.#phase;
    // A key that has expired by any node's clock may or may not exist, so it is not compared.
    const nowMs = Math.ceil(fleet.world.clock.wallMs()) + SKEW_MS_MAX;
    const [truth, copy] = [fleet, this.#fleet].map((one) => replicatedDataOf(one, nowMs));
    if (truth?.has(`0 ${MARKER}`) !== true || !copy) return "the data is not readable";
    const name = [...truth.keys(), ...copy.keys()].find((key) => truth.get(key) !== copy.get(key));
    if (name === undefined) return null;
    const [expected = "nothing", found = "nothing"] = [truth.get(name), copy.get(name)];
    let same = 0;
    while (expected[same] === found[same]) same++;
    const from = Math.max(0, same - SHOWN_CHARACTERS / 2);
    const show = (text: string): string => text.slice(from, from + SHOWN_CHARACTERS);
    return `for ${name}, the primary has ${show(expected)}, and the standby ${show(found)}`;
  }

  /** Returns the fault that cuts the links between the clusters, and then resets them. */
  #disconnectFault(): FaultKind {
    const begin: FaultKind["begin"] = ({ world: { fabric } }) => {
      const links = this.#links;
      for (const link of links) fabric.cutOneWay(...link);
      const undo = (): void => {
        for (const link of links) {
          fabric.resetConnections(...link);
          fabric.healOneWay(...link);
        }
      };
      return { what: "the primary's replies are lost", undo };
    };
    return { name: DISCONNECT_FAULT, kind: "network", weight: 5, forMs: [10, 1_500], begin };
  }

  #newClient(host: string, fleet: Fleet): WorkloadClient {
    return new WorkloadClient({
      process: fleet.world.host(host).start(),
      random: this.#random.fork(),
      servers: () => fleet.names.map((name) => ({ host: name, port: CLIENT_PORT })),
      nowMs: () => 0,
      nextClientNumber: () => 0,
      replyTimeoutMs: REPLY_TIMEOUT_MS,
      faultFreeId: () => null,
    });
  }
}

/** Leaves out `iids-added`, a statistic that starts again when a stream arrives in parts. */
function replicatedDataOf(fleet: Fleet, nowMs: number): Map<string, string> | null {
  const data = dataOf(fleet, nowMs);
  return (
    data && new Map([...data].map(([key, line]) => [key, line.replace(/"iids-added",\d+,/, "")]))
  );
}

/** Promotes the standby right after a write on the primary. Returns what went wrong, or null. */
async function promote(primary: WorkloadClient, standby: WorkloadClient): Promise<string | null> {
  const replyTo = async (...command: string[]): Promise<ReplyValue> =>
    (await standby.sendUntilOk(command)).replies![0]!;
  await primary.sendUntilOk(["SET", MARKER, "promoted"]);
  const promotion = textOf(await replyTo("KV.FOLLOW", "PROMOTE"));
  const marker = textOf(await replyTo("GET", MARKER));
  await replyTo("DEL", MARKER);
  const { isCaughtUp } = JSON.parse(promotion) as Promotion;
  return isCaughtUp && marker === "promoted"
    ? null
    : `the marker is "${marker}" after ${promotion}`;
}
