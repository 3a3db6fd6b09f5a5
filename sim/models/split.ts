// An abstract model of a shard split, which plays random schedules and shares no code with the
// product. One slot leaves a source for a target, and both have a replica on each of three nodes.
// Raft is assumed to be correct, so each shard has one log of committed entries. See
// docs/internals/shard-splits.md.
import { SimRandom } from "../../src/platform/simulated/sim-random.ts";

/** The number of an invariant in docs/internals/shard-splits.md. */
export type SplitRule = 1 | 2 | 3 | 4 | 5 | 6;

/** The ways in which a schedule can fail. */
export type Violation = "a read misses a write" | "a leader has no data" | "the slot is stuck";

const STEPS = 300;
/** The number of steps without faults after which the slot must be served. */
const HEALING_STEPS = 5_000;

type SourceEntry = "write" | "split" | "migrate";

/** The source's state machine. The slot's data is the number of writes that it contains. */
interface SourceState {
  readonly index: number;
  readonly writes: number;
  readonly ownsSlot: boolean;
}

/** A replica of the target. */
interface Target {
  /** On disk: the number of writes in its log, or null if it has no log. */
  logged: number | null;
  /** The number of writes before its log, in memory and in a snapshot. Null if it has no state. */
  base: number | null;
  savedBase: number | null;
  isAdopted: boolean;
  /** On disk: whether the replica was deleted, and has not been sent a snapshot since. */
  wasDropped: boolean;
}

const EMPTY_SOURCE: SourceState = { index: 0, writes: 0, ownsSlot: true };

function emptyTarget(wasDropped: boolean): Target {
  return { logged: null, base: null, savedBase: null, isAdopted: true, wasDropped };
}

class ModelNode {
  isUp = true;
  /** The source's state in memory and in its snapshot. Null if the replica was deleted. */
  source: SourceState | null = EMPTY_SOURCE;
  savedSource: SourceState | null = EMPTY_SOURCE;
  target = emptyTarget(false);
}

/** One step of a schedule. It does nothing if it is not possible. */
type Step = (node: ModelNode, other: ModelNode) => void;

class SplitModel {
  violation: Violation | null = null;
  /** The number of reads that the slot's final owner has served. */
  finalReads = 0;
  readonly #nodes = [new ModelNode(), new ModelNode(), new ModelNode()];
  readonly #without: SplitRule | null;
  readonly #log: SourceEntry[] = [];
  #sourceLeader: ModelNode | null = null;
  /** The length of the log when the source's leader was elected. */
  #termStart = 0;
  #targetLeader: ModelNode | null = null;
  #acknowledged = 0;
  /** The data in a third shard, if the slot has migrated there before the split. */
  #migrated: number | null = null;

  constructor(without: SplitRule | null) {
    this.#without = without;
  }

  /** The steps that a healthy cluster keeps taking. */
  readonly progress: readonly Step[] = [
    (node) => this.#apply(node),
    (node) => this.#apply(node),
    (node) => this.#electSource(node),
    (node) => this.#propose(node, "split"),
    (node) => this.#read(node),
    (node, other) => this.#write(node, other),
    (node) => this.#electTarget(node),
    (node) => this.#replicateTarget(node),
    (node) => void (node.target.isAdopted = true),
    (node) => this.#saveTarget(node),
    (node) => this.#saveSource(node),
    (node, other) => this.#installSource(node, other),
  ];

  readonly faults: readonly Step[] = [
    (node) => this.#crash(node),
    (node) => this.#crash(node),
    () => this.#nodes.forEach((node) => this.#crash(node)),
    (node) => this.#propose(node, "migrate"),
    (node) => this.#dropSource(node),
    (node) => this.#dropTarget(node),
  ];

  /** Takes a random step on a random node, or restarts that node if it is down. */
  step(steps: readonly Step[], random: SimRandom): void {
    const at = random.between(0, 2);
    const [node, other] = [this.#nodes[at]!, this.#nodes[(at + random.between(1, 2)) % 3]!];
    if (node.isUp) steps[random.between(0, steps.length - 1)]!(node, other);
    else node.isUp = true;
  }

  #follows(rule: SplitRule): boolean {
    return rule !== this.#without;
  }

  #crash(node: ModelNode): void {
    node.isUp = false;
    node.source = node.savedSource;
    node.target = { ...node.target, base: node.target.savedBase, isAdopted: true };
    if (this.#sourceLeader === node) this.#sourceLeader = null;
    if (this.#targetLeader === node) this.#targetLeader = null;
  }

  // ---- the source

  #electSource(node: ModelNode): void {
    if (this.#sourceLeader !== null || node.source === null) return;
    [this.#sourceLeader, this.#termStart] = [node, this.#log.length];
  }

  /** Whether a node leads the source, has applied its whole log, and still owns the slot. */
  #mayPropose(node: ModelNode): boolean {
    const { source } = node;
    return node === this.#sourceLeader && source?.index === this.#log.length && source.ownsSlot;
  }

  #propose(node: ModelNode, entry: "split" | "migrate"): void {
    if (!this.#mayPropose(node)) return;
    this.#log.push(entry);
    if (entry === "split") return;
    this.#migrated = node.source!.writes;
    this.#apply(node);
    // A split that was planned before the migration arrives late.
    this.#log.push("split");
  }

  #apply(node: ModelNode): void {
    const { source, target } = node;
    const entry = source === null ? undefined : this.#log[source.index];
    if (source === null || entry === undefined) return;
    const writes = source.writes + Number(entry === "write");
    node.source = { index: source.index + 1, writes, ownsSlot: entry === "write" };
    if (entry !== "split" || (!source.ownsSlot && this.#follows(5))) return;
    const hasState = target.base !== null || target.wasDropped;
    if (hasState && this.#follows(4)) return;
    // A replica that has lost only its state keeps its log.
    const logged = hasState ? 0 : (target.logged ?? 0);
    node.target = { ...emptyTarget(false), logged, base: writes, isAdopted: false };
  }

  /** Whether the node could recover its replica of the target only by replaying the split. */
  #isSourceNeeded({ target }: ModelNode): boolean {
    return target.logged !== null && target.savedBase === null && this.#follows(2);
  }

  #saveSource(node: ModelNode): void {
    if (!this.#isSourceNeeded(node)) node.savedSource = node.source;
  }

  #installSource(node: ModelNode, { isUp, source }: ModelNode): void {
    const isAhead = isUp && source !== null && source.index > (node.source?.index ?? -1);
    if (!isAhead || node === this.#sourceLeader || this.#isSourceNeeded(node)) return;
    node.source = node.savedSource = source;
  }

  #dropSource(node: ModelNode): void {
    const isSpare =
      node !== this.#sourceLeader && this.#nodes.every(({ source }) => source !== null);
    if (isSpare && !this.#isSourceNeeded(node)) node.source = node.savedSource = null;
  }

  // ---- the target

  #electTarget(node: ModelNode): void {
    const { target } = node;
    const mayCampaign = target.base !== null || (target.logged === null && !this.#follows(3));
    if (this.#targetLeader !== null || !mayCampaign || target.wasDropped) return;
    const votes = this.#nodes.filter(
      ({ isUp, target: { logged, wasDropped } }) =>
        isUp && !wasDropped && (logged ?? -1) <= (target.logged ?? -1),
    );
    if (votes.length < 2) return;
    this.#targetLeader = node;
    if (target.base === null) this.violation ??= "a leader has no data";
  }

  /** Sends a follower the leader's entries, or a snapshot if it has no state. */
  #replicateTarget(node: ModelNode): void {
    const leader = this.#targetLeader;
    if (leader === null || leader === node) return;
    const { base, logged } = leader.target;
    if (node.target.base !== null) node.target.logged = logged;
    else node.target = { ...emptyTarget(false), logged, base, savedBase: base };
  }

  #saveTarget({ target }: ModelNode): void {
    if (target.isAdopted) target.savedBase = target.base;
  }

  /** Deletes a replica, which a membership change allows once the other two have the whole log. */
  #dropTarget(node: ModelNode): void {
    const leader = this.#targetLeader;
    if (leader === null || leader === node) return;
    const isComplete = (each: ModelNode): boolean =>
      each === node || each.target.logged === leader.target.logged;
    if (this.#nodes.every(isComplete)) node.target = emptyTarget(true);
  }

  // ---- clients

  #write(node: ModelNode, other: ModelNode): void {
    if (this.#migrated !== null) {
      this.#migrated++;
    } else if (this.#mayPropose(node)) {
      this.#log.push("write");
      this.#apply(node);
    } else if (node === this.#targetLeader && other.isUp && other.target.logged !== null) {
      // A replica appends entries even if it has lost its state.
      other.target.logged = ++node.target.logged!;
    } else return;
    this.#acknowledged++;
  }

  #read(node: ModelNode): void {
    const { source, target } = node;
    if (node === this.#sourceLeader && source?.ownsSlot === true) {
      const needed = this.#follows(6) ? this.#log.length : this.#termStart;
      if (source.index >= needed) this.#check(source.writes);
    }
    if (node === this.#targetLeader) {
      target.isAdopted ||= this.#follows(1);
      this.#check((target.isAdopted ? (target.base ?? 0) : 0) + (target.logged ?? 0));
    }
    if (this.#migrated !== null) this.#check(this.#migrated);
    if (this.#migrated !== null || node === this.#targetLeader) this.finalReads++;
  }

  #check(writes: number): void {
    if (writes !== this.#acknowledged) this.violation ??= "a read misses a write";
  }
}

/**
 * Plays one random schedule with faults, and then one without. Returns the first violation.
 *
 * @param without The rule that the nodes ignore.
 */
export function playSplit(seed: number, without: SplitRule | null = null): Violation | null {
  const random = new SimRandom(seed);
  const model = new SplitModel(without);
  const faultChance = random.fraction() * 0.3;
  // Each schedule omits some kinds of steps, which holds open the windows that they would close.
  const enabled = model.progress.filter(() => random.chance(0.85));
  for (let step = 0; step < STEPS && enabled.length > 0; step++) {
    model.step(random.chance(faultChance) ? model.faults : enabled, random);
  }
  model.finalReads = 0;
  for (let step = 0; step < HEALING_STEPS && model.finalReads === 0; step++) {
    model.step(model.progress, random);
  }
  return model.violation ?? (model.finalReads === 0 ? "the slot is stuck" : null);
}
