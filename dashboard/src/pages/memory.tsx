// The Memory page: the largest keys, and the size of the data by key prefix, type and expiry.
import type { ComponentChildren } from "preact";
import { useEffect, useMemo, useState } from "preact/hooks";
import { requestJson } from "../api.ts";
import { toDisplayText } from "../bytes.ts";
import { ignoreRepeatedClick } from "../components/action.ts";
import { Empty, Loading, LoadedView, useLoaded } from "../components/states.tsx";
import { Table } from "../components/table.tsx";
import { Text } from "../components/text.tsx";
import { formatCount, formatPercent, formatSize, pluralize } from "../format.ts";
import { typeLabel } from "../key-types.ts";
import { linkTo, navigate, route } from "../router.ts";
import { parametersOf } from "./keys.tsx";
import {
  EXPIRY_LABELS,
  exactnessOf,
  type KeyName,
  type MemoryAnalysis,
  type UsageGroup,
} from "../../../src/recipes/memory-analysis/types.ts";

/** The keys to analyze and their grouping, as in the URL. */
type Scope = Readonly<Record<"db" | "prefix" | "delimiter", string>>;

const ROWS_MAX = 10;
const NAME_MAX = 120;

const queryOf = (scope: Scope): string => new URLSearchParams(scope).toString();

/** Runs an analysis only on request, because it can read every key. */
export function Memory() {
  const { parameters } = route.value;
  const scope = {
    db: parameters.get("db") ?? "0",
    prefix: parameters.get("prefix") ?? "",
    delimiter: parameters.get("delimiter") ?? ":",
  };
  const [latest, setLatest] = useState<{ query: string; full: boolean } | null>(null);
  const request = latest?.query === queryOf(scope) ? latest : null;
  // The node runs one analysis at a time, so one that is no longer wanted must end.
  const stop = useMemo(() => new AbortController(), [request]);
  useEffect(() => {
    if (request === null) setLatest(null);
    return () => stop.abort();
  }, [stop]);
  const loaded = useLoaded(async () => {
    if (request === null) return null;
    const path = `/v1/memory?${request.query}&full=${request.full}`;
    return requestJson<MemoryAnalysis>("GET", path, undefined, stop.signal);
  }, [request]);
  const isRunning = request !== null && loaded.data === null && loaded.failure === null;
  const analyze = (next: Scope, full: boolean): void => {
    ignoreRepeatedClick();
    navigate("memory", next);
    setLatest({ query: queryOf(next), full });
  };
  const openPrefix = (prefix: string) => analyze({ ...scope, prefix }, request?.full === true);
  return (
    <div class="stack memory">
      <section class="panel">
        <ScopeForm scope={scope} isRunning={isRunning} analyze={analyze} />
        {request === null ? (
          <Empty title="No analysis yet">
            Analyze takes at most 20 seconds, and samples a very large database. Full scan measures
            every key.
          </Empty>
        ) : isRunning ? (
          <>
            <Loading text="Measuring keys…" />
            <button type="button" class="more" onClick={() => setLatest(null)}>
              Cancel
            </button>
          </>
        ) : (
          <LoadedView loaded={loaded}>
            {(result) => <Summary scope={scope} result={result!} />}
          </LoadedView>
        )}
      </section>
      {loaded.data !== null && loaded.data.keys > 0 && (
        <Breakdown db={scope.db} result={loaded.data} openPrefix={openPrefix} />
      )}
    </div>
  );
}

function ScopeForm(props: {
  scope: Scope;
  isRunning: boolean;
  analyze: (scope: Scope, full: boolean) => void;
}) {
  const { scope, isRunning, analyze } = props;
  const [typed, setTyped] = useState(scope);
  useEffect(() => setTyped(scope), [queryOf(scope)]);
  const field = (name: keyof Scope) => ({
    value: typed[name],
    onInput: ({ currentTarget }: { currentTarget: { value: string } }) =>
      setTyped({ ...typed, [name]: currentTarget.value }),
  });
  const submit = (event: SubmitEvent): void => {
    event.preventDefault();
    analyze({ ...typed, db: scope.db }, event.submitter?.getAttribute("name") === "full");
  };
  return (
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
      <select
        aria-label="Database"
        value={scope.db}
        onChange={({ currentTarget }) => navigate("memory", { ...typed, db: currentTarget.value })}
      >
        {Array.from({ length: 16 }, (_, at) => (
          <option key={at} value={at}>
            db {at}
          </option>
        ))}
      </select>
      <button type="submit" class="primary" disabled={isRunning}>
        Analyze
      </button>
      <button type="submit" name="full" disabled={isRunning}>
        Full scan
      </button>
    </form>
  );
}

function Summary({ scope, result }: { scope: Scope; result: MemoryAnalysis }) {
  const { keys, bytes, isSampled } = result;
  return (
    <div class="summary" role="status">
      <h2>
        {keys === 0
          ? "No matching keys were found"
          : `${isSampled ? "About " : ""}${formatSize(bytes)} in ${pluralize(keys, "key")}`}
      </h2>
      <p class="note">
        Database {scope.db}
        {scope.prefix !== "" && (
          <>
            , prefix{" "}
            <code>
              <Text value={scope.prefix} max={NAME_MAX} />
            </code>
          </>
        )}
        . <span class={isSampled ? "bad" : undefined}>{exactnessOf(result, formatSize)}</span> Sizes
        are for one replica, include values on disk, and cover the keys that you may see.
      </p>
    </div>
  );
}

function Breakdown(props: {
  db: string;
  result: MemoryAnalysis;
  openPrefix: (prefix: string) => void;
}) {
  const { db, result, openPrefix } = props;
  const prefixLabel = (name: KeyName | null): ComponentChildren => {
    if (name === null) return "Other keys";
    if (typeof name !== "string") return <span class="code">{toDisplayText(name)}</span>;
    return (
      <button type="button" class="link code" onClick={() => openPrefix(name)}>
        <bdi>{toDisplayText(name)}</bdi>
      </button>
    );
  };
  const sizeCells = (bytes: number) => [
    <span key="share" class="share">
      <svg class="slot-bar" viewBox="0 0 1 1" preserveAspectRatio="none" aria-hidden="true">
        <rect class="bar" width={bytes / result.bytes} height="1" />
      </svg>
      {formatPercent(bytes / result.bytes)}
    </span>,
    formatSize(bytes),
  ];
  const usage = <Name,>(
    title: string,
    groups: readonly UsageGroup<Name>[],
    label: (name: Name) => ComponentChildren,
  ) => (
    <Section
      heading={`By ${title.toLowerCase()}`}
      columns={[title, "Share", "#Size", "#Keys"].concat(result.isSampled ? "#Sampled" : [])}
      rows={groups.map(({ name, bytes, keys, sampledKeys }) => {
        const counts = result.isSampled ? [keys, sampledKeys] : [keys];
        return [label(name)].concat(sizeCells(bytes), counts.map(formatCount));
      })}
    />
  );
  const keyRow = ({ name, type, bytes }: MemoryAnalysis["largestKeys"][number]) => [
    <a key="name" class="code" href={linkTo("keys", { db, ...parametersOf(name) })}>
      <bdi>{toDisplayText(name) || '""'}</bdi>
    </a>,
    ...sizeCells(bytes),
    typeLabel(type),
  ];
  return (
    <>
      {usage("Prefix", result.prefixes, prefixLabel)}
      <Section
        heading={result.isSampled ? "Largest keys in the sample" : "Largest keys"}
        columns={["Key", "Share", "#Size", "#Type"]}
        rows={result.largestKeys.map(keyRow)}
      />
      {usage("Type", result.types, typeLabel)}
      {usage("Expiry", result.expiries, (name) => EXPIRY_LABELS[name])}
    </>
  );
}

function Section(props: { heading: string; columns: string[]; rows: ComponentChildren[][] }) {
  const { heading, columns, rows } = props;
  return (
    <section class="panel" aria-label={heading}>
      <header>
        <h2>{heading}</h2>
      </header>
      <Table columns={columns} rows={rows} max={ROWS_MAX} />
    </section>
  );
}
