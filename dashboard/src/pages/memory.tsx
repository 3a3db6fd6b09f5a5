// The Memory page: the estimated size of the data by key prefix, type and expiry.
import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { type Bytes, messageOf, requestJson } from "../api.ts";
import { toDisplayText } from "../bytes.ts";
import { Empty, Loading } from "../components/states.tsx";
import { Table } from "../components/table.tsx";
import { formatCount, formatPercent, formatSize, pluralize } from "../format.ts";
import { typeLabel } from "../key-types.ts";
import type { MemoryAnalysis, UsageGroup } from "../../../src/recipes/memory-analysis/types.ts";

type Analysis = MemoryAnalysis<Bytes>;

const EXPIRIES: Readonly<Record<string, string>> = {
  never: "No expiry",
  hour: "Under 1 hour",
  day: "1 to 24 hours",
  week: "1 to 7 days",
  later: "Over 7 days",
};

/** Runs an analysis only on request, because it sends thousands of commands. */
export function Memory() {
  const [query, setQuery] = useState({ db: "0", prefix: "", delimiter: ":" });
  const [status, setStatus] = useState<{ isRunning?: true; failure?: string; result?: Analysis }>(
    {},
  );
  const analyze = (prefix: string): void => {
    setQuery({ ...query, prefix });
    setStatus({ isRunning: true });
    const parameters = new URLSearchParams({ ...query, prefix }).toString();
    requestJson<Analysis>("GET", `/v1/memory?${parameters}`).then(
      (result) => setStatus({ result }),
      (error: unknown) => setStatus({ failure: messageOf(error) }),
    );
  };
  const field = (name: keyof typeof query) => ({
    value: query[name],
    onInput: ({ currentTarget }: { currentTarget: { value: string } }) =>
      setQuery({ ...query, [name]: currentTarget.value }),
  });
  const submit = (event: Event): void => {
    event.preventDefault();
    analyze(query.prefix);
  };
  const { isRunning, failure, result } = status;
  return (
    <div class="stack memory">
      <section class="panel">
        <form class="filters" onSubmit={submit}>
          <input
            type="search"
            data-search
            aria-label="Key prefix"
            placeholder="Key prefix (optional)"
            autocapitalize="off"
            {...field("prefix")}
          />
          <label class="check">
            Delimiter <input class="code" required {...field("delimiter")} />
          </label>
          <select aria-label="Database" {...field("db")}>
            {Array.from({ length: 16 }, (_, at) => (
              <option key={at} value={at}>
                db {at}
              </option>
            ))}
          </select>
          <button type="submit" class="primary" disabled={isRunning}>
            Analyze
          </button>
        </form>
        {failure !== undefined && (
          <p class="failure" role="alert">
            {failure}
          </p>
        )}
        {isRunning ? <Loading text="Sampling keys…" /> : <Summary result={result} />}
      </section>
      {result !== undefined && result.keys > 0 && <Breakdown result={result} analyze={analyze} />}
    </div>
  );
}

function Summary({ result }: { result: Analysis | undefined }) {
  if (result === undefined)
    return <Empty title="No analysis yet">Select Analyze to measure a sample of the keys.</Empty>;
  const { keys, bytes, sampledKeys, isSampled, isTruncated } = result;
  return (
    <div class="summary" role="status">
      <h2>
        {keys === 0
          ? "No matching keys were found"
          : `About ${formatSize(bytes)} in ${pluralize(keys, "key")}`}
      </h2>
      <p class="note">
        {isSampled
          ? `Estimated from a sample of ${pluralize(sampledKeys, "key")}, which can miss rare large keys. `
          : "Estimated from every key. "}
        {isTruncated && <b>A limit ended the analysis early, so whole groups may be missing. </b>}
        Sizes are for one replica, include values on disk, and cover the keys that you may access.
      </p>
    </div>
  );
}

function Breakdown({ result, analyze }: { result: Analysis; analyze: (prefix: string) => void }) {
  const prefixLabel = (name: Bytes | null): ComponentChildren => {
    if (name === null) return "Other keys";
    if (typeof name !== "string") return <span class="code">{toDisplayText(name)}</span>;
    return (
      <button type="button" class="link code" onClick={() => analyze(name)}>
        {toDisplayText(name)}
      </button>
    );
  };
  return (
    <>
      <Usage title="Prefix" groups={result.prefixes} label={prefixLabel} />
      <Usage title="Type" groups={result.types} label={typeLabel} />
      <Usage title="Expiry" groups={result.expiries} label={(name) => EXPIRIES[name]} />
    </>
  );
}

function Usage<Name>(props: {
  title: string;
  groups: readonly UsageGroup<Name>[];
  label: (name: Name) => ComponentChildren;
}) {
  const { title, groups, label } = props;
  const total = groups.reduce((sum, { bytes }) => sum + bytes, 0);
  const rows = groups.map(({ name, bytes, keys, sampledKeys }) => [
    label(name),
    <span key="share" class="share">
      <svg class="slot-bar" viewBox="0 0 1 1" preserveAspectRatio="none" aria-hidden="true">
        <rect class="bar" width={bytes / total} height="1" />
      </svg>
      {formatPercent(bytes / total)}
    </span>,
    formatSize(bytes),
    formatCount(keys),
    formatCount(sampledKeys),
  ]);
  const heading = `By ${title.toLowerCase()}`;
  return (
    <section class="panel" aria-label={heading}>
      <header>
        <h2>{heading}</h2>
      </header>
      <Table columns={[title, "Share", "#Size", "#Keys", "#Sampled"]} rows={rows} max={10} />
    </section>
  );
}
