// Faults that consist of several timed steps, and react to changes of the leader and the voters as
// an adversary would. They open race windows that independent random faults almost never open.
import {
  allLinks,
  cutAll,
  isolate,
  type DirectedLink,
} from "../../src/platform/simulated/link-patterns.ts";
import type { SimRandom } from "../../src/platform/simulated/sim-random.ts";
import type { ClusterChange } from "../cluster/fleet.ts";
import type { Machine } from "../cluster/machine.ts";
import { transferLeadership } from "./membership.ts";
import type { ActiveFault, FaultKind, FaultContext } from "./fault-context.ts";

/** The number of voters before and after the fault `split growth`. */
const VOTERS = 3;
const VOTERS_GROWN = 5;
/**
 * The range of each clock's offset, in either direction. Two clocks then differ by less than a
 * second, which matters because a node whose clock is off by more does not stay leader for long.
 */
const CLOCK_OFF_MS: readonly [number, number] = [150, 450];

/** Runs the steps of a combined fault, and undoes all of them when the fault ends. */
class FaultScript {
  readonly context: FaultContext;
  readonly random: SimRandom;
  readonly #undos: (() => void)[] = [];
  #isOver = false;

  constructor(context: FaultContext, random: SimRandom) {
    this.context = context;
    this.random = random;
  }

  /** Schedules a step after a random delay. The step is skipped if the fault has ended by then. */
  after([min, max]: readonly [number, number], step: () => void): void {
    const delayMs = min + this.random.fraction() * (max - min);
    this.context.world.schedule(delayMs, () => {
      if (!this.#isOver) step();
    });
  }

  /** Runs a step immediately after every change of the given kind. */
  whenever(wanted: ClusterChange, step: (machine: Machine) => void): void {
    const stop = this.context.whenChanged((change, machine) => {
      if (change === wanted) this.after([0, 0], () => step(machine));
    });
    this.#undos.push(stop);
  }

  /** Runs a step immediately after the next change of the given kind. */
  once(wanted: ClusterChange, step: (machine: Machine) => void): void {
    let isDone = false;
    this.whenever(wanted, (machine) => {
      if (!isDone) step(machine);
      isDone = true;
    });
  }

  cut(links: readonly DirectedLink[]): void {
    cutAll(this.context.world.fabric, links);
    this.#undos.push(() => this.heal(links));
  }

  heal(links: readonly DirectedLink[]): void {
    for (const [from, to] of links) this.context.world.fabric.healOneWay(from, to);
  }

  isolate(machine: Machine, direction: "both" | "in" | "out" = "both"): void {
    this.cut(isolate(this.context.fleet.names, machine.name, direction));
  }

  slowDisk({ host }: Machine, maxMs: number): void {
    host.storage.latencyMs = { min: 5, max: maxMs };
    this.#undos.push(() => {
      host.storage.latencyMs = this.context.baseLatency.diskMs;
    });
  }

  skew({ host }: Machine, ms: number): void {
    host.wallSkewMs = ms;
    this.#undos.push(() => {
      host.wallSkewMs = 0;
    });
  }

  /** Kills a process or cuts its power. It restarts after `downMs`, or when the fault ends. */
  restart(machine: Machine, how: "kill" | "powerCut", downMs: readonly [number, number]): void {
    const { context } = this;
    if (machine.down) return;
    context[how](machine);
    this.after(downMs, () => context.restart(machine));
    this.#undos.push(() => context.restart(machine));
  }

  end(): void {
    this.#isOver = true;
    this.context.hasCombinedFault = false;
    for (const undo of this.#undos.toReversed()) undo();
  }
}

/** The leader, and the other machines in a random rotation. */
interface Roles {
  readonly leader: Machine;
  readonly others: readonly Machine[];
}

function linksBetween({ name: left }: Machine, { name: right }: Machine): DirectedLink[] {
  return allLinks([left, right]);
}

/** Sets up a combined fault. Returns its description, or null if the cluster is not suitable. */
type FaultSetup = (script: FaultScript, roles: Roles) => string | null;

/**
 * Starts a combined fault. Returns null if there is no leader, another combined fault is active, or
 * `setUp` finds the cluster unsuitable.
 */
function begin(setUp: FaultSetup, context: FaultContext, random: SimRandom): ActiveFault | null {
  const { leader, machines } = context.fleet;
  if (leader === null || context.hasCombinedFault) return null;
  const others = machines.filter((machine) => machine !== leader);
  const rotation = random.between(0, others.length);
  const roles = { leader, others: [...others.slice(rotation), ...others.slice(0, rotation)] };
  const script = new FaultScript(context, random);
  const what = setUp(script, roles);
  if (what === null) return null;
  context.hasCombinedFault = true;
  return { what, undo: () => script.end() };
}

/** A voter restarts after it has voted, and the third machine campaigns in the same term. */
function forgottenVote(script: FaultScript, { leader, others }: Roles): string | null {
  const [left, right] = others;
  if (left === undefined || right === undefined || others.length > 2) return null;
  script.cut(linksBetween(left, right));
  transferLeadership(leader);
  script.once("leader", (next) => {
    script.isolate(next);
    script.restart(leader, "kill", [1, 30]);
  });
  return `${leader.name} transfers leadership, votes and restarts; its successor is isolated`;
}

/**
 * The leader's lease depends on a voter that restarts while the other follower requests its vote.
 */
function forgottenLease(script: FaultScript, { leader, others }: Roles): string | null {
  const [voter, rival] = others;
  if (voter === undefined || rival === undefined || others.length > 2) return null;
  script.cut(linksBetween(leader, rival));
  script.after([450, 1_000], () => {
    script.isolate(leader);
    script.restart(voter, "kill", [1, 30]);
  });
  const what = `${leader.name} <x> ${rival.name}, then ${voter.name} restarts`;
  return `${what} and ${leader.name} is isolated`;
}

/**
 * The leader transfers its leadership and then receives nothing, so it does not learn that there is
 * a new leader.
 */
function unheardSuccessor(script: FaultScript, { leader, others }: Roles): string | null {
  if (others.length < 2) return null;
  transferLeadership(leader);
  script.after([0, 20], () => script.isolate(leader, "in"));
  return `${leader.name} transfers leadership, and then receives no messages`;
}

/**
 * The leader's last proposals reach the followers, but their responses do not reach the leader. It
 * is then isolated for a long time, with a tail of entries whose outcome it cannot determine.
 */
function longTail(script: FaultScript, { leader, others }: Roles): string | null {
  if (others.length < 2) return null;
  script.isolate(leader, "in");
  script.after([2, 200], () => script.isolate(leader));
  return `${leader.name} receives no messages, and then also sends none`;
}

/**
 * All machines restart with alternately early and late clocks. Slow leadership transfers follow.
 */
function clocksApart(script: FaultScript): string {
  const { context, random } = script;
  const early = random.between(0, 1);
  for (const [at, machine] of context.fleet.machines.entries()) {
    const offMs = random.between(...CLOCK_OFF_MS);
    script.skew(machine, at % 2 === early ? offMs : -offMs);
    script.restart(machine, "kill", [1, 100]);
  }
  // While the transfer target's responses are blocked, the leader serves reads but proposes
  // nothing.
  const transferSlowly = (leader: Machine): void => {
    const links = isolate(context.fleet.names, leader.name, "in");
    script.cut(links);
    script.after([0, 10], () => transferLeadership(leader));
    script.after([20, 350], () => script.heal(links));
  };
  script.whenever("leader", (leader) => script.after([150, 700], () => transferSlowly(leader)));
  return "all nodes restart with skewed clocks, and transfer leadership repeatedly";
}

/** The leader commits entries without announcing it, and its successor is slow to commit them. */
function slowSuccession(script: FaultScript, { leader, others }: Roles): string | null {
  if (others.length < 2) return null;
  const maxMs = script.random.between(20, 250);
  for (const machine of others) script.slowDisk(machine, maxMs);
  script.after([100, 600], () => {
    script.isolate(leader, "out");
    script.after([50, 300], () => script.restart(leader, "kill", [500, 3_000]));
  });
  const what = `the disks of all but ${leader.name} take up to ${maxMs} ms`;
  return `${what}; it then sends no messages, and is killed`;
}

/**
 * A bare quorum with slow disks fails under load. The follower loses power, and the leader either
 * loses power too or is isolated.
 */
function slowQuorum(script: FaultScript, { leader, others }: Roles): string | null {
  const [follower, ...behind] = others;
  if (follower === undefined || behind.length === 0) return null;
  const maxMs = script.random.between(5, 50);
  for (const machine of [leader, follower]) script.slowDisk(machine, maxMs);
  const links = behind.flatMap((machine) => linksBetween(leader, machine));
  script.cut(links);
  script.after([50, 700], () => {
    script.restart(follower, "powerCut", [1, 200]);
    if (script.random.chance(0.5)) {
      script.restart(leader, "powerCut", [1, 2_000]);
      script.heal(links);
    } else script.isolate(leader);
  });
  const pair = `${leader.name} and ${follower.name}`;
  return `${pair} alone with disks that take up to ${maxMs} ms, then without power or isolated`;
}

/**
 * Two nodes join a cluster of three. When they become voters, they and the leader are separated
 * from the old followers, so that each side has a majority of one configuration.
 */
function splitGrowth(script: FaultScript, { leader, others }: Roles): string | null {
  const { fleet } = script.context;
  if (fleet.machines.length !== VOTERS) return null;
  const joining = Array.from({ length: VOTERS_GROWN - VOTERS }, () => fleet.add());
  for (const machine of joining) machine.start();
  script.whenever("voters", (now) => {
    if (now !== leader) return;
    const side = [leader, ...joining];
    script.cut(side.flatMap((one) => others.flatMap((other) => linksBetween(one, other))));
  });
  const names = joining.map(({ name }) => name).join(" and ");
  return `${names} join; when they vote, they and ${leader.name} are partitioned from the others`;
}

/** Isolates each leader soon after its election, so that each keeps uncommitted entries. */
function shortReigns(script: FaultScript, { leader, others }: Roles): string | null {
  if (others.length < 2) return null;
  const isolateForAWhile = (machine: Machine): void => {
    const links = isolate(script.context.fleet.names, machine.name);
    script.cut(links);
    script.after([700, 2_500], () => script.heal(links));
  };
  isolateForAWhile(leader);
  script.whenever("leader", (next) => script.after([0, 60], () => isolateForAWhile(next)));
  return "each new leader is isolated";
}

/**
 * Figure 8 of the Raft paper: a reelected leader replicates part of its entries from an old term.
 */
function oldTail(script: FaultScript, { leader, others }: Roles): string | null {
  const [left, right] = others;
  if (left === undefined || right === undefined || others.length > 2) return null;
  script.isolate(leader);
  script.once("leader", (next) => {
    const third = next === left ? right : left;
    script.isolate(next);
    script.heal(linksBetween(leader, third));
    script.once("leader", (again) => {
      script.after([1, 60], () => {
        script.isolate(again);
        script.heal(linksBetween(next, third));
      });
    });
  });
  return `${leader.name} is isolated, then its successor, and then again once it is reelected`;
}

type CombinedFaultRow = readonly [name: string, FaultKind["kind"], FaultKind["forMs"], FaultSetup];

const ROWS: readonly CombinedFaultRow[] = [
  ["forgotten vote", "process", [1_500, 4_000], forgottenVote],
  ["forgotten lease", "process", [1_500, 3_000], forgottenLease],
  ["transfer without replies", "membership", [300, 1_200], unheardSuccessor],
  ["long tail", "network", [9_000, 12_000], longTail],
  ["skewed transfers", "clock", [3_000, 9_000], clocksApart],
  ["slow failover", "disk", [2_500, 4_500], slowSuccession],
  ["slow quorum", "disk", [1_500, 4_000], slowQuorum],
  ["partitioned join", "membership", [4_000, 9_000], splitGrowth],
  ["old tail", "network", [5_000, 9_000], oldTail],
  ["short terms", "network", [4_000, 9_000], shortReigns],
];

/** The faults that consist of several steps. Each is described at its setup function. */
export const COMBINED_FAULTS: readonly FaultKind[] = ROWS.map(([name, kind, forMs, setUp]) => ({
  name,
  kind,
  weight: 2,
  forMs,
  begin: (context, random) => begin(setUp, context, random),
}));
