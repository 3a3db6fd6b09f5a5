// The health rules for a lack of capacity, which keeps data from moving or forces a split.
import { bytesText } from "../../../base/sizes.ts";
import { COSTLY_SPLIT } from "./problem.ts";
import { listText } from "./problem-text.ts";
import type { ClusterFacts, Rule } from "./rule.ts";

const ADD_CAPACITY = "Add a host, raise the memory or disk limit, or delete data";
const USE_HASH_TAGS =
  "Give each group of related keys a hash tag, such as the prefix {mail} for a BullMQ queue";

export const capacityRules: readonly Rule<ClusterFacts>[] = [
  {
    code: "replicas-do-not-fit",
    severity: "degraded",
    meaning: "A repair, drain or higher replication factor waits for a node with free capacity.",
    remedy: `${ADD_CAPACITY}, and fix nodes that are down or sick`,
    find({ server }) {
      const shortage = server?.node.sharding.shortage;
      if (!shortage?.waitingShards.length) return null;
      const { waitingShards: shards, waitingBytes, isCache } = shortage;
      const summary =
        `no healthy node has the capacity for a new replica of ${listText("shard", shards)} ` +
        `(${bytesText(waitingBytes)})`;
      const remedy = `${ADD_CAPACITY}. To evict keys instead, drain the node that is down`;
      return { shards, summary, ...(isCache && { remedy }) };
    },
  },
  {
    code: "slots-do-not-fit",
    severity: "warning",
    meaning: "A slot migration is paused, because it would fill a node.",
    remedy: `${ADD_CAPACITY}, or assign the slots to other shards`,
    find({ server }) {
      const nodes = server?.node.sharding.shortage?.fullTargets ?? [];
      if (nodes.length === 0) return null;
      return {
        nodes,
        summary: `a slot migration waits for capacity on ${listText("node", nodes)}`,
      };
    },
  },
  {
    code: "no-capacity-for-repair",
    severity: "warning",
    meaning:
      "There is a spare host, but the replicas of a failed host would not fit on the others.",
    remedy: ADD_CAPACITY,
    find({ server }) {
      const shortage = server?.node.sharding.shortage;
      // A cache fills any capacity, so no remedy would end this warning.
      if (!shortage?.irreplaceableNodes.length || shortage.isCache) return null;
      const { irreplaceableNodes: nodes } = shortage;
      const summary =
        "a failure could not be repaired: other hosts lack the capacity for the replicas of " +
        listText("node", nodes);
      return { nodes, summary };
    },
  },
  {
    code: COSTLY_SPLIT,
    severity: "warning",
    meaning: "A split for capacity is near, and would slow down scripts or transactions.",
    remedy: `${USE_HASH_TAGS}, or delete data`,
    find({ server }) {
      const outlook = server?.node.sharding.costlySplit ?? null;
      if (outlook === null) return null;
      const { when, isDueToSetting } = outlook;
      const summary =
        `the cluster will split ${when}. Scripts and transactions that use several hash slots ` +
        "will then take several times as long, and a job queue can lose most of its throughput";
      const remedy = `${USE_HASH_TAGS}, raise the setting shard-split-size, or delete data`;
      return { summary, ...(isDueToSetting && { remedy }) };
    },
  },
];
