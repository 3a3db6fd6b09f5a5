// The limits of search indexes and queries. See docs/internals/search.md.
import { KIB, type Limit, MIB } from "./limit.ts";

/** The names of the limits in {@link searchLimits}. */
export type SearchLimit =
  | "searchIndexesMax"
  | "searchDroppedIndexMs"
  | "searchDirtyKeysMax"
  | "searchRoundKeys"
  | "searchStepsMax"
  | "searchPathWorkMax"
  | "searchListedFailuresMax"
  | "searchAliasesMax"
  | "searchNameBytesMax"
  | "searchCommandBytesMax"
  | "searchFieldsMax"
  | "searchDefinitionBytesMax"
  | "searchDimensionsMax"
  | "searchExactRowsMax"
  | "searchVectorNumbersMax"
  | "searchDocumentBytesMax"
  | "searchSegmentRowsMax"
  | "searchResultsMax"
  | "searchRanksMax"
  | "searchRowsMax"
  | "searchMsMax"
  | "searchReplyBytesMax"
  | "searchesRunningMax"
  | "searchesOpenMax"
  | "searchSliceStepsMax"
  | "searchQueryBytesMax"
  | "searchTermsMax"
  | "searchMarkupBytesMax"
  | "aggregatePipelineBytesMax"
  | "aggregateRowsMax"
  | "searchMemoryBytesMax"
  | "aggregateStringBytesMax"
  | "searchCursorsMax"
  | "searchCursorIdleMsMax"
  | "searchDepthMax";

/** The value and documentation of each limit. */
export const searchLimits: Record<SearchLimit, Limit> = {
  searchIndexesMax: {
    value: 1_024,
    unit: "number",
    description: "Search indexes in a cluster.",
    whenExceeded: "`FT.CREATE` is rejected.",
  },
  searchDroppedIndexMs: {
    value: 60_000,
    unit: "ms",
    description: "Time for which a dropped search index is kept, unless memory is short.",
    whenExceeded: "Creating the same index again rebuilds it.",
    simulatedRange: [100, 60_000],
  },
  searchDirtyKeysMax: {
    value: 262_144,
    unit: "number",
    description: "Changed keys that one index of a replica has yet to read.",
    whenExceeded: "The index is rebuilt. A leader slows its writers long before.",
    simulatedRange: [256, 4_096],
    isInternal: true,
  },
  searchRoundKeys: {
    value: 64,
    unit: "number",
    description: "Keys that an index scans, or loads from disk, at once.",
    whenExceeded: "The other keys follow in the next round.",
    simulatedRange: [1, 64],
    isInternal: true,
  },
  searchStepsMax: {
    value: 4_096,
    unit: "number",
    description: "Small steps, such as reading a key, that an index takes without a pause.",
    whenExceeded: "The index continues after other work.",
    simulatedRange: [2, 256],
    isInternal: true,
  },
  searchPathWorkMax: {
    value: 1_000_000,
    unit: "number",
    description:
      "Work for one JSONPath in one document, as for `command-work-max`. " +
      "All paths of an index may do twice as much.",
    whenExceeded: "`KV.INDEXFAILURES` lists the document, or the query that returns it fails.",
  },
  searchListedFailuresMax: {
    value: 10_000,
    unit: "number",
    description: "`COUNT` of `KV.INDEXFAILURES`.",
    whenExceeded: "The command is rejected.",
  },
  searchAliasesMax: {
    value: 16,
    unit: "number",
    description: "Aliases of one search index.",
    whenExceeded: "The command is rejected.",
  },
  searchNameBytesMax: {
    value: 512,
    unit: "bytes",
    description: "Length of the name or an alias of a search index.",
    whenExceeded: "The command is rejected.",
  },
  searchCommandBytesMax: {
    value: 512 * KIB,
    unit: "bytes",
    description: "Size of a search command, with all its arguments.",
    whenExceeded: "The command is rejected.",
  },
  searchFieldsMax: {
    value: 128,
    unit: "number",
    description: "Fields of one search index.",
    whenExceeded: "The definition is rejected.",
  },
  searchDefinitionBytesMax: {
    value: 64 * KIB,
    unit: "bytes",
    description: "Size of the definition of a search index, and of the arguments of `RETURN`.",
    whenExceeded: "The command is rejected.",
  },
  searchDimensionsMax: {
    value: 8_192,
    unit: "number",
    description: "Dimensions of a vector field.",
    whenExceeded: "The definition is rejected.",
  },
  searchExactRowsMax: {
    value: 1_000,
    unit: "number",
    description: "Documents in all shards among which `KNN` on an `HNSW` field is exact.",
    whenExceeded: "The query can miss a few of the nearest.",
    simulatedRange: [1, 8],
  },
  searchVectorNumbersMax: {
    value: 65_536,
    unit: "number",
    description: "Numbers in all vectors that a JSONPath selects in one document.",
    whenExceeded: "The write succeeds. `KV.INDEXFAILURES` lists the document.",
  },
  searchDocumentBytesMax: {
    value: 1 * MIB,
    unit: "bytes",
    description: "The values of one document that a search index reads, apart from vectors.",
    whenExceeded: "The write succeeds. `KV.INDEXFAILURES` lists the document.",
  },
  searchSegmentRowsMax: {
    value: 65_536,
    unit: "number",
    description: "Documents in one segment of a search index.",
    whenExceeded: "A new segment begins.",
    simulatedRange: [4, 256],
    isInternal: true,
  },
  searchResultsMax: {
    value: 1_000_000,
    unit: "number",
    description: "The offset plus the count in the `LIMIT` of `FT.SEARCH`, and `k` of `KNN`.",
    whenExceeded: "The query is rejected.",
  },
  searchRanksMax: {
    value: 32_768,
    unit: "number",
    description: "Documents before a page of search results that a shard sorts.",
    whenExceeded: "It sorts a sample to locate the page.",
    simulatedRange: [1, 8],
    isInternal: true,
  },
  searchRowsMax: {
    value: 10_000,
    unit: "number",
    description: "Rows in one reply of `FT.AGGREGATE` or `FT.CURSOR READ`.",
    whenExceeded: "The query fails. A cursor returns the other rows later.",
  },
  searchQueryBytesMax: {
    value: 128 * KIB,
    unit: "bytes",
    description:
      "Size of a search query, including each use of a parameter. A command may be twice as large.",
    whenExceeded: "The query is rejected.",
  },
  searchMarkupBytesMax: {
    value: 16 * MIB,
    unit: "bytes",
    description: "Tags and separators that `HIGHLIGHT` and `SUMMARIZE` add to one search result.",
    whenExceeded: "The query fails.",
  },
  searchTermsMax: {
    value: 2_048,
    unit: "number",
    description:
      "Words, tags and conditions in a search query. A command may have twice as many arguments.",
    whenExceeded: "The query is rejected.",
  },
  aggregatePipelineBytesMax: {
    value: 16 * KIB,
    unit: "bytes",
    description: "Size of the steps of `FT.AGGREGATE`, including their expressions.",
    whenExceeded: "The query is rejected.",
  },
  aggregateRowsMax: {
    value: 200_000,
    unit: "number",
    description:
      "Documents that `FT.AGGREGATE` reads, its groups, the values of one group, and the " +
      "distinct values of a facet or `FT.TAGVALS`. Counting by a tag has no limit on documents.",
    whenExceeded: "The query fails.",
  },
  searchMemoryBytesMax: {
    value: 1_024 * MIB,
    unit: "bytes",
    description:
      "Estimated memory of all queries and cursors on a node. It is also limited to a quarter of " +
      "the JavaScript heap, and to half of `maxmemory` or 64 MiB, whichever is more. " +
      "Cursors may use half of it.",
    whenExceeded: "The query fails, with `TRYAGAIN` if it would have fit alone.",
  },
  aggregateStringBytesMax: {
    value: 128 * KIB,
    unit: "bytes",
    description: "Size of a string that a function in `APPLY` or `FILTER` reads or returns.",
    whenExceeded: "The query fails.",
  },
  searchCursorsMax: {
    value: 1_024,
    unit: "number",
    description: "Open `FT.AGGREGATE` cursors on a node.",
    whenExceeded: "A query that needs another cursor fails.",
  },
  searchCursorIdleMsMax: {
    value: 300_000,
    unit: "ms",
    description: "Time between two reads of a cursor. `MAXIDLE` can shorten it.",
    whenExceeded: "The cursor is deleted, and `FT.CURSOR READ` fails.",
  },
  searchMsMax: {
    value: 10_000,
    unit: "ms",
    description:
      "Time for a whole search or aggregation, including waits for leaders, locks and the index.",
    whenExceeded: "The query fails, with `TRYAGAIN` if it has mostly waited.",
  },
  searchReplyBytesMax: {
    value: 128 * 1024 * 1024,
    unit: "bytes",
    description: "Documents that one search reads from one shard.",
    whenExceeded: "The query fails.",
  },
  searchesRunningMax: {
    value: 8,
    unit: "number",
    description: "Long searches that a node evaluates at a time, counted once for each shard.",
    whenExceeded: "The next one waits.",
    simulatedRange: [1, 8],
    isInternal: true,
  },
  searchesOpenMax: {
    value: 65_536,
    unit: "number",
    description: "Running and waiting searches of a node, counted once for each shard.",
    whenExceeded: "The query fails with `TRYAGAIN`.",
  },
  searchSliceStepsMax: {
    value: 4_096,
    unit: "number",
    description: "Steps of a search in one event loop iteration, however fast they are.",
    whenExceeded: "It continues in the next one.",
    simulatedRange: [1, 8],
    isInternal: true,
  },
  searchDepthMax: {
    value: 1_024,
    unit: "number",
    description: "Nesting depth of a search query or expression.",
    whenExceeded: "The query is rejected.",
  },
};
