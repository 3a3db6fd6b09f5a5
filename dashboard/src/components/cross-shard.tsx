// The share of operations that cross shards, their key prefixes, and the remedy.
import { requestJson } from "../api.ts";
import { capitalized, formatPercent } from "../format.ts";
import { LoadedView, useLoaded } from "./states.tsx";
import { Table } from "./table.tsx";
import type { CrossShardPrefix, CrossShardReport } from "../../../src/server/report/types.ts";

const POLL_MS = 5000;

export function CrossShard({ permille, perSecond, remedy, gatherFailure }: CrossShardReport) {
  return (
    <section class="panel" aria-label="Cross-shard operations">
      <header>
        <h2>Cross-shard operations</h2>
      </header>
      <dl class="advice">
        <dt>Share</dt>
        <dd>
          {formatPercent(permille / 1000)} of all operations, {perSecond} per second
        </dd>
        {remedy !== "" && <dt>Remedy</dt>}
        {remedy !== "" && <dd>{remedy}.</dd>}
        {gatherFailure !== "" && <dt>Warning</dt>}
        {gatherFailure !== "" && <dd>{capitalized(gatherFailure)}.</dd>}
      </dl>
      {remedy !== "" && <Prefixes />}
    </section>
  );
}

/** The keys whose operations a coming split would slow down. */
export function SplitPrefixes() {
  return (
    <section class="panel" aria-label="Keys that a split would slow down">
      <header>
        <h2>Keys that a split would slow down</h2>
      </header>
      <Prefixes />
    </section>
  );
}

/** Requests the key prefixes of cross-shard operations, which need a further permission. */
export async function loadPrefixes(): Promise<CrossShardPrefix[]> {
  const path = "/v1/cluster/shards/prefixes";
  return (await requestJson<{ prefixes: CrossShardPrefix[] }>("GET", path)).prefixes;
}

function Prefixes() {
  const loaded = useLoaded(loadPrefixes, [], POLL_MS);
  return (
    <LoadedView loaded={loaded}>
      {(prefixes) => (
        <Table
          columns={["Key prefix", "Share of cross-shard operations"]}
          rows={prefixes.map(({ prefix, permille }) => [prefix, formatPercent(permille / 1000)])}
        />
      )}
    </LoadedView>
  );
}
