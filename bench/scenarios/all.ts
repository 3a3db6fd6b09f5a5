// The list of scenarios, in groups. Those with the same fixture are adjacent, and so share servers.
import type { Scenario } from "../run.ts";
import { diskScenarios, uncachedScenarios } from "./disk.ts";
import { embeddedScenarios } from "./embedded.ts";
import { failover } from "./failover.ts";
import { featureScenarios } from "./features.ts";
import {
  durableScenarios,
  forwardingScenarios,
  relaxedScenarios,
  slowScenarios,
} from "./in-memory.ts";
import { maintenanceScenarios } from "./maintenance.ts";
import { resourceScenarios, startScenarios } from "./resources.ts";
import { scalingScenarios } from "./scaling.ts";
import { searchScenarios } from "./search.ts";
import { pipelinedScenarios, shardingScenarios } from "./sharding.ts";
import { workerScenarios } from "./workers.ts";

type Groups = Readonly<Record<string, readonly Scenario[]>>;

/** The groups that run by default, and that the benchmarks page shows. */
export const PUBLISHED: Groups = {
  slow: slowScenarios,
  disk: diskScenarios,
  durable: durableScenarios,
  relaxed: relaxedScenarios,
  embedded: embeddedScenarios,
  start: [failover, ...startScenarios],
  workers: workerScenarios,
  scaling: scalingScenarios,
};

export const GROUPS: Groups = {
  ...PUBLISHED,
  forwarding: forwardingScenarios,
  sharded: pipelinedScenarios,
  "cross-shard": shardingScenarios,
  uncached: uncachedScenarios,
  features: featureScenarios,
  search: searchScenarios,
  maintenance: maintenanceScenarios,
  resources: resourceScenarios,
};

/** Returns the named scenarios and groups in the order of the list, or else the published ones. */
export function select(names: readonly string[]): Scenario[] {
  if (names.length === 0) return Object.values(PUBLISHED).flat();
  const all = Object.values(GROUPS).flat();
  const find = (name: string): Scenario | readonly Scenario[] => {
    const found = Object.hasOwn(GROUPS, name)
      ? GROUPS[name]
      : all.find((each) => each.name === name);
    if (found === undefined)
      throw new RangeError(`${name} is not a scenario or a group; see --list`);
    return found;
  };
  const chosen = new Set(names.flatMap(find));
  return all.filter((scenario) => chosen.has(scenario));
}
