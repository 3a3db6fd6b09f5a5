// The cluster's feature level rises only when all members support it, which makes rolling upgrades
// safe. The table of features is in base/features.ts.
import { type ClusterFeature, FIRST_LEVEL, levelSupports } from "../base/features.ts";

/** A view of the feature level that is restricted to the features that one component depends on. */
export interface FeatureSupport<Feature extends ClusterFeature> {
  readonly supports: (feature: Feature) => boolean;
}

/** The cluster's feature level, as this node last read it from the system data. */
export class FeatureLevel {
  #current = FIRST_LEVEL;

  get current(): number {
    return this.#current;
  }

  /** Sets the level to the value in the system data. */
  set(level: number): void {
    this.#current = level;
  }

  supports(feature: ClusterFeature): boolean {
    return levelSupports(this.#current, feature);
  }
}
