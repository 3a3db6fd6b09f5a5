// Secondary indexes with full-text and vector search: the FT.* commands. See
// docs/internals/search.md.
import type { NodeSearch } from "../../../cluster/search/node-search.ts";
import type { Feature } from "../../core/feature.ts";
import type { RespServer } from "../../core/resp-server.ts";
import { unlabeledMetrics } from "../../metrics/rows.ts";
import { aggregateCommands } from "./aggregate.ts";
import { IndexCatalog } from "./catalog.ts";
import { Cursors } from "./cursors.ts";
import { dialectParameter } from "./default-dialect.ts";
import { definitionCommands } from "./definitions.ts";
import { failureCommands } from "./failures.ts";
import { facetCommands } from "./facets.ts";
import { IndexHealth } from "./health.ts";
import { infoCommands } from "./info.ts";
import { searchCommands } from "./search.ts";

type Totals = Pick<NodeSearch, "bytes" | "building" | "dirtyKeys"> & { readonly indexes: number };

function totalsOf(server: RespServer): Totals {
  const { all, local } = server.get(IndexCatalog);
  const { bytes = 0, building = 0, dirtyKeys = 0 } = local ?? {};
  return { indexes: all.length, bytes, building, dirtyKeys };
}

export const searchFeature: Feature = {
  parts: [IndexCatalog, IndexHealth, Cursors],
  parameters: [dialectParameter],
  services: { search: IndexCatalog, indexHealth: IndexHealth },
  commands: [
    ...definitionCommands,
    ...searchCommands,
    ...aggregateCommands,
    ...facetCommands,
    ...infoCommands,
    ...failureCommands,
  ],
  infoAfter: {
    used_memory_functions: (server) => {
      const { indexes, bytes, building, dirtyKeys } = totalsOf(server);
      return [
        ["search_number_of_indexes", indexes],
        ["search_used_memory_indexes", bytes],
        ["search_indexes_building", building],
        ["search_pending_keys", dirtyKeys],
      ];
    },
  },
  metricsAfter: {
    kvorum_snapshot_ok: unlabeledMetrics(totalsOf, [
      ["kvorum_search_indexes", "Search indexes in the cluster.", ({ indexes }) => indexes],
      ["kvorum_search_index_bytes", "Memory of this node's search indexes.", ({ bytes }) => bytes],
      [
        "kvorum_search_builds",
        "Search indexes that this node is building, counted per shard. Queries wait for them.",
        ({ building }) => building,
      ],
      [
        "kvorum_search_pending_keys",
        "Changed keys that this node has yet to index.",
        ({ dirtyKeys }) => dirtyKeys,
      ],
    ]),
  },
  attach(server, { node }) {
    server.get(IndexCatalog).attach(node.search);
    server.get(IndexHealth).node = node;
  },
};
