// The cluster's feature level rises only when all members support it, which makes rolling upgrades
// safe. See docs/internals/feature-levels.md.
import {
  BASE_LEVEL,
  type ClusterFeature,
  FIRST_LEVEL,
  LATEST_LEVEL,
  levelSupports,
} from "../base/features.ts";

/** What this node knows of the cluster's feature level. */
export class FeatureLevel {
  /** The highest level that the cluster is known to have reached. */
  #known = FIRST_LEVEL;
  readonly #onRise: (level: number) => void;

  constructor(onRise: (level: number) => void) {
    this.#onRise = onRise;
  }

  /** The level whose formats this node writes. */
  get current(): number {
    return Math.max(this.#known, BASE_LEVEL);
  }

  /** False for a cluster of an older release, and until a starting node has learned the level. */
  get isKnown(): boolean {
    return this.#known >= BASE_LEVEL;
  }

  /** Records that the cluster has reached a level. Levels never decrease, so any source will do. */
  observe(level: number): void {
    if (level <= this.#known || level < BASE_LEVEL) return;
    this.#known = level;
    this.#onRise(level);
  }

  /**
   * Returns the level that the system shard's leader should store. No node of the previous release
   * connects to a cluster below `BASE_LEVEL`, so such a cluster does not wait for its members.
   *
   * @param common The highest level that all members support, or 0 while one is unreachable.
   */
  target(common: number): number {
    return this.isKnown ? Math.max(this.#known, common) : LATEST_LEVEL;
  }

  supports(feature: ClusterFeature): boolean {
    return levelSupports(this.current, feature);
  }
}
