// Turns individual features of a node on or off, so that a test can exercise one without the
// others.
import type { ClusterFeature } from "../../base/features.ts";
import { FeatureLevel } from "../feature-level.ts";

/** Overrides the result of `supports` for some features. */
export function overrideFeatures(
  level: FeatureLevel,
  features: Readonly<Partial<Record<ClusterFeature, boolean>>>,
): void {
  const before = level.supports.bind(level);
  level.supports = (feature) => features[feature] ?? before(feature);
}
