// Decides from the measurements of a node and its peers whether the node is sick.
import { type LimitName, limits } from "../../base/limits/limits.ts";
import { type NodeVitals, Sickness } from "../../transport/generated/messages.ts";

/** A node is slow only compared with peers that are at least this many times faster. */
const SLOW_FACTOR = 5;
/** A node that works hard delays itself, so its thresholds are this many times higher. */
const BUSY_FACTOR = 4;

/** The measurements in which nodes are compared. */
export const SYMPTOMS = ["wal", "read", "file", "cpu", "link"] as const;
/** One of {@link SYMPTOMS}. */
export type Symptom = (typeof SYMPTOMS)[number];

interface Rule {
  readonly sickness: number;
  readonly limit: LimitName;
  /** The peer's value to compare with. A peer that reads nothing still writes its WAL. */
  readonly usecOf: (peer: NodeVitals) => number;
}

/** How each symptom is judged. */
export const RULES: Readonly<Record<Symptom, Rule>> = {
  wal: { sickness: Sickness.diskSlow, limit: "slowWalMs", usecOf: (peer) => peer.walUsec },
  read: {
    sickness: Sickness.diskSlow,
    limit: "slowReadMs",
    usecOf: (peer) => Math.max(peer.readUsec, peer.walUsec),
  },
  file: {
    sickness: Sickness.diskSlow,
    limit: "slowFileWriteMs",
    usecOf: (peer) => Math.max(peer.fileUsec, peer.walUsec),
  },
  cpu: { sickness: Sickness.cpuStarved, limit: "slowCpuMs", usecOf: (peer) => peer.cpuUsec },
  link: { sickness: Sickness.linkSlow, limit: "slowLinkMs", usecOf: (peer) => peer.linkUsec },
};

function isFaster(peer: NodeVitals, { usecOf }: Rule, ownMs: number): boolean {
  return peer.stalledMs === 0 && (usecOf(peer) / 1000) * SLOW_FACTOR <= ownMs;
}

/** Whether more than half of the peers are healthy and much faster than `ownMs`. */
function areFaster(peers: readonly NodeVitals[], rule: Rule, ownMs: number): boolean {
  const healthy = peers.filter(({ sickness }) => sickness === Sickness.notSick);
  return healthy.filter((peer) => isFaster(peer, rule, ownMs)).length > peers.length / 2;
}

/** The state of one node. It has no clock and does no I/O. */
export class Diagnosis {
  sickness: number = Sickness.notSick;
  readonly #slowSeconds = { wal: 0, read: 0, file: 0, cpu: 0, link: 0 };
  #symptomMs = -Infinity;
  #recoveredMs = -Infinity;
  #probationMs = 0;

  /**
   * Called on each tick while the disk is stalled. Even a sick peer is better than that, and so is
   * one of an earlier release, which has no vitals.
   */
  onStall(nowMs: number, stalledMs: number, peers: readonly (NodeVitals | undefined)[]): void {
    const faster = peers.filter(
      (peer) => peer === undefined || isFaster(peer, RULES.wal, stalledMs),
    );
    if (this.sickness !== Sickness.notSick || faster.length > peers.length / 2)
      this.#becomeSick(nowMs, Sickness.diskStalled);
  }

  /** Called once a second with the latencies of that second, in milliseconds. */
  onSecond(
    nowMs: number,
    own: Readonly<Record<Symptom, number>>,
    work: { readonly isBusy: boolean; readonly isSavingSnapshot: boolean },
    peers: readonly NodeVitals[],
  ): void {
    for (const symptom of SYMPTOMS) {
      const rule = RULES[symptom];
      const isBusy = symptom !== "file" && (work.isBusy || work.isSavingSnapshot);
      const isHigh = own[symptom] >= limits[rule.limit] * (isBusy ? BUSY_FACTOR : 1);
      const isSlow = isHigh && areFaster(peers, rule, own[symptom]);
      const seconds = Math.max(0, this.#slowSeconds[symptom] + (isSlow ? 1 : -1));
      this.#slowSeconds[symptom] = Math.min(seconds, limits.slowSeconds);
      if (seconds >= limits.slowSeconds) this.#becomeSick(nowMs, rule.sickness);
      else if (isSlow && seconds > 1) this.#symptomMs = nowMs;
    }
    if (this.sickness === Sickness.notSick || nowMs - this.#symptomMs < this.#probationMs) return;
    this.sickness = Sickness.notSick;
    this.#recoveredMs = nowMs;
  }

  #becomeSick(nowMs: number, sickness: number): void {
    if (this.sickness === Sickness.notSick) {
      const isRelapse = nowMs - this.#recoveredMs < limits.probationMsMax;
      const longerMs = Math.min(2 * this.#probationMs, limits.probationMsMax);
      this.#probationMs = isRelapse ? longerMs : limits.probationMs;
    }
    // If there are several symptoms at one time, the first names the sickness.
    if (this.sickness === Sickness.notSick || nowMs > this.#symptomMs) this.sickness = sickness;
    this.#symptomMs = nowMs;
  }
}
