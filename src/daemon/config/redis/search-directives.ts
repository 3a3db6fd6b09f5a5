// The rules for the directives of the search modules of Redis and Valkey, and for `loadmodule`.
import type { DirectiveRule } from "./directives.ts";
import type { RedisSetup } from "./setup.ts";
import { type Directive, NO_CONFIG_FILE } from "./syntax.ts";

const JSON_MODULE = /^(\S*[/\\])?(librejson|rejson|libjson)\.so( |$)/;
const SEARCH_MODULE = /^(\S*[/\\])?(redisearch|libsearch|libvalkeysearch)\.so( |$)/;
/** The module's arguments whose directive is not their name with dashes and a prefix. */
const ARGUMENT_DIRECTIVES = new Map(
  Object.entries({
    extload: "ext-load",
    forkgc_sleep_before_exit: "fork-gc-sleep-before-exit",
    frisoini: "friso-ini",
    gcscansize: "gc-scan-size",
    maxaggregateresults: "max-aggregate-results",
    maxdoctablesize: "max-doctablesize",
    maxexpansions: "max-prefix-expansions",
    maxprefixexpansions: "max-prefix-expansions",
    maxsearchresults: "max-search-results",
    minprefix: "min-prefix",
    minstemlen: "min-stem-len",
    search_threads: "threads",
    // These were removed, and tuned the same things.
    gc_policy: "no-gc",
    mt_mode: "workers",
    worker_threads: "workers",
  }),
);
/** The module's arguments that have no value. They only tune. */
const SWITCHES = /^(nogc|no_mem_pools|safemode|concurrent_write_mode|--use-coordinator)$/;

/** Applies the arguments of the search module as the directives that have replaced them. */
function translateModule(setup: RedisSetup, { source }: Directive, text: string): void {
  setup.ignore({ name: "loadmodule" });
  const words = SEARCH_MODULE.test(text) ? text.trim().split(/\s+/).slice(1) : [];
  while (words.length > 0) {
    const word = words.shift()!.toLowerCase();
    if (SWITCHES.test(word)) continue;
    const name = word.startsWith("--")
      ? `search.${word.slice(2)}`
      : `search-${ARGUMENT_DIRECTIVES.get(word) ?? word.replaceAll(/(?<=.)_/g, "-")}`;
    setup.apply({ name, words: words.splice(0, 1), source, isFlag: false });
  }
}

export const searchRules: readonly DirectiveRule[] = [
  {
    names: "loadmodule",
    text:
      "Kvorum cannot load modules, but accepts those for JSON and search, which are built in. " +
      "The arguments of `redisearch.so` and `libsearch.so` count as search directives.",
    isList: true,
    format: NO_CONFIG_FILE,
    rejectedUnless: { test: (text) => JSON_MODULE.test(text) || SEARCH_MODULE.test(text) },
    translate: translateModule,
  },
  {
    names: "search-default-scorer search.default-scorer",
    text: "The default is always `BM25STD`. Add `SCORER` to your queries.",
    rejectedUnless: /^BM25STD$/i,
  },
  {
    names: "search-min-prefix search.tag-min-prefix-length",
    text: "A prefix can have any length. Reject short ones in your application.",
    rejectedUnless: /^[012]$/,
  },
  {
    names: "search-min-stem-len",
    text: "Words are stemmed from a length of 4. To prevent that, use `NOSTEM`.",
    rejectedUnless: /^4$/,
  },
  {
    names: "search-multi-text-slop",
    text: "The texts of an array are always 100 positions apart. Adjust `SLOP` instead.",
    rejectedUnless: /^100$/,
  },
  {
    names: "search-ext-load search-friso-ini",
    text: "Search has no extensions and no Chinese dictionary.",
    rejectedUnless: /^$/,
  },
  {
    names: "search.proximity-inorder-compat-mode search.skip-rdb-load",
    text: "Search has no such mode.",
    rejectedUnless: /^no$/i,
  },
  {
    names: `search-cursor-max-idle search-index-cursor-limit search-max-aggregate-results
      search-max-prefix-expansions search-max-search-results search-on-oom search-on-timeout
      search-timeout search.coordinator-query-timeout-secs search.cursor-max-count
      search.cursor-max-idle-ms search.default-timeout-ms search.enable-consistent-results
      search.enable-partial-results search.fuzzy-max-distance search.max-attributes
      search.max-group-key-expansion search.max-indexes
      search.max-nonvector-search-results-fetched
      search.max-numeric-field-length search.max-prefixes search.max-query-queue-depth
      search.max-search-result-fields-count search.max-search-result-record-size
      search.max-tag-field-length search.max-term-expansions search.max-timeout-ms
      search.max-vector-attributes search.max-vector-dimensions search.max-vector-ef-construction
      search.max-vector-ef-runtime search.max-vector-knn search.max-vector-m
      search.query-string-bytes search.query-string-depth search.query-string-terms-count`,
    text:
      "Search has fixed [limits](limits.md). A query that exceeds one fails instead of " +
      "returning a partial result.",
  },
  {
    names: `search-_bg-index-mem-pct-thr search-_bg-index-oom-pause-time
      search-_free-resource-on-thread search-_numeric-compress search-_numeric-ranges-parents
      search-_print-profile-clock search-_prioritize-intersect-union-children
      search-bg-index-sleep-gap search-bm25std-tanh-factor search-conn-per-shard
      search-cursor-reply-threshold search-enable-unstable-features search-fork-gc-clean-threshold
      search-fork-gc-retry-interval search-fork-gc-run-interval search-fork-gc-sleep-before-exit
      search-gc-scan-size search-indexer-yield-every-ops search-io-threads search-max-doctablesize
      search-min-operation-workers search-min-phonetic-term-len search-no-gc search-no-mem-pools
      search-partial-indexed-docs search-raw-docid-encoding search-threads
      search-tiered-hnsw-buffer-limit search-topology-validation-timeout
      search-union-iterator-heap
      search-vss-max-resize search-workers search-workers-priority-bias-threshold
      search.async-fanout-threshold search.backfill-batch-size search.cluster-map-expiration-ms
      search.drain-mutation-queue-on-save search.high-priority-weight search.hnsw-block-size
      search.info-developer-visible search.local-fanout-queue-wait-threshold search.log-level
      search.max-mutation-queue-size-on-restore search.max-worker-suspension-secs
      search.reader-threads search.search-result-background-cleanup
      search.search-result-buffer-multiplier search.thread-pool-wait-time-samples
      search.use-coordinator search.utility-threads search.vector-chunk-huge-pages
      search.vector-unshare-batch-size search.writer-threads`,
    text: "These tune the internals of the search modules, or features that Kvorum rejects.",
  },
];
