// The Search page: the indexes with their size and build progress, and a query box for one of them.
import { useEffect, useRef, useState } from "preact/hooks";
import { searchLimits } from "../../../src/base/limits/search.ts";
import { type Bytes, command, type Reply, requestJson } from "../api.ts";
import { isBinary, rawOf, toDisplayText, toText } from "../bytes.ts";
import { capitalized, formatCount, formatPercent, formatSize, pluralize } from "../format.ts";
import { Empty, LoadedView, useLoaded } from "../components/states.tsx";
import { Table } from "../components/table.tsx";
import { Text } from "../components/text.tsx";
import { linkTo, navigate, route } from "../router.ts";
import { parametersOf } from "./keys.tsx";

/** An element of the reply of KV.INDEXES. */
interface Index {
  readonly name: Bytes;
  readonly aliases: readonly Bytes[];
  readonly on: "HASH" | "JSON";
  readonly prefixes: readonly Bytes[];
  readonly fields: readonly { readonly name: Bytes; readonly path: Bytes; readonly type: string }[];
  readonly progress: number;
  /** Why the build was abandoned. */
  readonly error?: Bytes;
}

/** A part of the reply of FT.INFO. */
interface IndexInfo {
  readonly num_docs: number;
  readonly total_index_memory_sz_mb: number;
  readonly hash_indexing_failures: number;
  readonly "Index Errors": Readonly<
    Record<"last indexing error" | "last indexing error key", Bytes>
  >;
}

/** The result of FT.INFO for each complete index, by name. A string is an error message. */
type Infos = ReadonlyMap<string, IndexInfo | string>;

/** A part of the reply of FT.SEARCH. The returned fields are named by their position. */
interface Found {
  readonly total_results: number;
  readonly results: readonly {
    readonly id: Bytes;
    readonly score: number;
    readonly extra_attributes?: Readonly<Record<string, Bytes>>;
  }[];
}

const POLL_MS = 2000;
const PAGE = 20;
/** FT.SEARCH rejects a page that ends after this row. */
const ROWS_MAX = searchLimits.searchResultsMax.value as number;
const TEXT_MAX = 120;

const isBuilt = ({ progress }: Index): boolean => progress >= 1;

/** Rounds down, so that an unfinished build never appears as 100%. */
const progressOf = ({ progress }: Index): string => formatPercent(Math.floor(progress * 100) / 100);

async function loadIndexes(): Promise<Index[]> {
  return (await command(0, "KV.INDEXES")).value as Index[];
}

/** FT.INFO waits for a build, so `names` must contain only complete indexes. */
async function loadInfos(names: readonly Bytes[]): Promise<Infos> {
  if (names.length === 0) return new Map();
  const commands = names.map((name) => ["FT.INFO", name]);
  const { results } = await requestJson<{ results: Reply[] }>("POST", "/v1/batch", { commands });
  return new Map(
    results.map(({ type, value }, at) => [
      toText(names[at]),
      type === "error" ? (value as { detail: string }).detail : (value as IndexInfo),
    ]),
  );
}

/** Shows all indexes, and queries the one that is selected in the URL, or else the first. */
export function Search() {
  const loaded = useLoaded(loadIndexes, [], POLL_MS);
  const indexes = loaded.data ?? [];
  const built = indexes.filter(isBuilt).map(({ name }) => name);
  const infos = useLoaded(() => loadInfos(built), [JSON.stringify(built)], POLL_MS);
  const name = route.value.parameters.get("index");
  const index = name === null ? indexes[0] : indexes.find((each) => toText(each.name) === name);
  return (
    <div class="stack search">
      <section class="panel" aria-label="Indexes">
        <header>
          <h2>Indexes</h2>
        </header>
        <LoadedView loaded={loaded}>
          {() => <IndexTable indexes={indexes} infos={infos.data} />}
        </LoadedView>
        {loaded.failure === null && infos.failure !== null && (
          <p class="failure" role="alert">
            {infos.failure}
          </p>
        )}
      </section>
      {index !== undefined && (
        <Query key={toText(index.name)} index={index} info={infos.data?.get(toText(index.name))} />
      )}
      {index === undefined && indexes.length > 0 && (
        <Empty title="No such index">
          <Text value={name} /> does not exist, or you may not read all of its keys.
        </Empty>
      )}
    </div>
  );
}

function IndexTable({ indexes, infos }: { indexes: readonly Index[]; infos: Infos | null }) {
  if (indexes.length === 0) {
    return (
      <Empty title="No indexes">
        Create one in the <a href={linkTo("console")}>Console</a>:{" "}
        <code>FT.CREATE books PREFIX 1 book: SCHEMA title TEXT year NUMERIC</code>. An index appears
        here only if you may read all keys with its prefixes.
      </Empty>
    );
  }
  const rows = indexes.map((index) => {
    const info = infos?.get(toText(index.name));
    const prefixes = index.prefixes.map((prefix) => `${toDisplayText(prefix)}*`);
    return [
      <a key="name" href={linkTo("search", { index: toText(index.name) })}>
        <bdi>{toDisplayText(index.name)}</bdi>
      </a>,
      isBuilt(index) ? "Ready" : <Building index={index} />,
      index.on === "JSON" ? "JSON" : "Hash",
      <code key="prefixes">
        <Text value={prefixes.join(", ")} max={TEXT_MAX} />
      </code>,
      index.fields.length,
      ...(typeof info === "object" ? figuresOf(info) : ["–", "–", "–"]),
    ];
  });
  const columns = ["Index", "State", "Type", "Prefixes", "#Fields"];
  return (
    <Table hasCards columns={[...columns, "#Documents", "#Failures", "#Memory"]} rows={rows} />
  );
}

function Building({ index }: { index: Index }) {
  if (index.error !== undefined) return <span class="badge down">Build stopped</span>;
  return <span class="badge strong">Building, {progressOf(index)}</span>;
}

function figuresOf(info: IndexInfo) {
  const failures = info.hash_indexing_failures;
  return [
    formatCount(info.num_docs),
    <span key="failures" class={failures > 0 ? "bad" : undefined}>
      {formatCount(failures)}
    </span>,
    formatSize(info.total_index_memory_sz_mb * 2 ** 20),
  ];
}

function KeyLink({ name }: { name: Bytes }) {
  return (
    <a class="code" href={linkTo("keys", parametersOf(name))}>
      <bdi>{toDisplayText(name) || '""'}</bdi>
    </a>
  );
}

function Query({ index, info }: { index: Index; info: IndexInfo | string | undefined }) {
  const query = route.value.parameters.get("query") ?? "";
  const [round, setRound] = useState(0);
  const [typed, setTyped] = useState(query);
  const panel = useRef<HTMLElement>(null);
  const isChosen = route.value.parameters.has("index");
  useEffect(() => setTyped(query), [query]);
  useEffect(() => {
    if (isChosen) panel.current?.scrollIntoView({ block: "nearest" });
  }, [isChosen]);
  const submit = (event: Event): void => {
    event.preventDefault();
    if (typed === query) setRound(round + 1);
    else navigate("search", { index: toText(index.name), query: typed });
  };
  return (
    <section ref={panel} class="panel" aria-label="Query">
      <header>
        <h2>
          <Text value={index.name} />
        </h2>
        {index.aliases.length > 0 && (
          <span class="note">
            also named <Text value={index.aliases.map(toText).join(", ")} />
          </span>
        )}
      </header>
      <ul class="facts" aria-label="Fields">
        {index.fields.map(({ name, path, type }) => (
          <li key={toText(name)} title={toDisplayText(path)}>
            <code>@{toDisplayText(name)}</code> <span class="badge">{type}</span>
          </li>
        ))}
      </ul>
      {info !== undefined && <Problems info={info} />}
      <form class="filters" onSubmit={submit}>
        <input
          type="search"
          class="code"
          data-search
          aria-label="Query text"
          placeholder="words  @tag:{value}  @number:[1 10]"
          value={typed}
          onInput={(event) => setTyped(event.currentTarget.value)}
          autocomplete="off"
          autocapitalize="off"
          spellcheck={false}
        />
        <button class="primary" type="submit">
          Search
        </button>
      </form>
      {isBuilt(index) ? (
        <Results key={JSON.stringify([round, query, index.fields])} index={index} query={query} />
      ) : (
        <Unbuilt index={index} />
      )}
    </section>
  );
}

function Unbuilt({ index }: { index: Index }) {
  if (index.error !== undefined) {
    return <Empty title="The build has stopped">{toDisplayText(index.error)}</Empty>;
  }
  return (
    <Empty title={`The index is ${progressOf(index)} built`}>
      The query runs when the build is complete.
    </Empty>
  );
}

function Problems({ info }: { info: IndexInfo | string }) {
  if (typeof info === "string") {
    return <p class="lacking">The statistics are unavailable. {capitalized(info)}</p>;
  }
  const { hash_indexing_failures: failures, "Index Errors": errors } = info;
  if (failures === 0) return null;
  return (
    <p class="lacking">
      {pluralize(failures, "document")} could not be indexed, so queries can miss{" "}
      {failures === 1 ? "it:" : "them. One is"} <KeyLink name={errors["last indexing error key"]} />{" "}
      (<Text value={errors["last indexing error"]} />
      ).
    </p>
  );
}

function Results({ index, query }: { index: Index; query: string }) {
  const page = route.value.parameters.get("page") ?? "1";
  const offset = (Number(page) - 1) * PAGE;
  const setOffset = (next: number): void =>
    navigate("search", { index: toText(index.name), query, page: `${next / PAGE + 1}` });
  // Vectors are large and unreadable, so they are not requested.
  const fields = index.fields.filter(({ type }) => type !== "VECTOR");
  const load = async (): Promise<Found & { readonly first: number }> => {
    if (!/^[1-9]\d*$/.test(page)) throw new Error(`"${page}" in the URL is not a page number.`);
    const returned = fields.flatMap(({ name }, at) => [name, "AS", at]);
    // Dialect 3 has the syntax of dialect 2, but returns every value that a JSONPath selects.
    const options = ["WITHSCORES", "LIMIT", offset, PAGE, "DIALECT", 3];
    const args = [
      index.name,
      query.trim() || "*",
      "RETURN",
      returned.length,
      ...returned,
      ...options,
    ];
    return { ...((await command(0, "FT.SEARCH", ...args)).value as Found), first: offset };
  };
  const loaded = useLoaded(load, [page]);
  // The space keeps a field name that starts with # from marking its column as numeric.
  const titles = fields.map(({ name, type }) => {
    return `${type === "NUMERIC" ? "#" : " "}${toDisplayText(name)}`;
  });
  return (
    <LoadedView loaded={loaded}>
      {({ total_results: total, results, first }) => {
        if (total === 0) return <Empty title="No matching documents" />;
        const hasScores = results.some(({ score }) => score > 0);
        const rows = results.map(({ id, score, extra_attributes: values }) =>
          [<KeyLink key="key" name={id} />].concat(
            fields.map((_, at) => (
              <Value key={`${first} ${at}`} on={index.on} value={values?.[at]} />
            )),
            hasScores ? <>{score.toPrecision(3)}</> : [],
          ),
        );
        const columns = ["Key", ...titles, ...(hasScores ? ["#Score"] : [])];
        return (
          <>
            <Table hasCards columns={columns} rows={rows} />
            <Pager first={first} total={total} onChoose={setOffset} />
          </>
        );
      }}
    </LoadedView>
  );
}

function Value({ on, value }: { on: Index["on"]; value: Bytes | undefined }) {
  if (value === undefined) return <>–</>;
  if (isBinary(value)) return <span class="note">binary, {formatSize(rawOf(value).length)}</span>;
  return <Text value={on === "JSON" ? listOf(value as string) : value} max={TEXT_MAX} />;
}

/** Lists the values of a JSON array. Parsing it would round long numbers. */
function listOf(json: string): string {
  const values = json.match(/"(?:[^"\\]|\\.)*"|[^\s[\],"]+/g) ?? [];
  if (values.some((text) => text.startsWith("{"))) return json;
  return values
    .map((text) => (text.startsWith('"') ? (JSON.parse(text) as string) : text))
    .join(", ");
}

function Pager(props: { first: number; total: number; onChoose: (offset: number) => void }) {
  const { first, total, onChoose } = props;
  const end = Math.min(first + PAGE, total);
  const range = first < end ? `${formatCount(first + 1)} to ${formatCount(end)}` : "No more";
  return (
    <footer class="pager">
      <span class="note grow" role="status">
        {range} of {pluralize(total, "document")}
        {end === ROWS_MAX && end < total && ". Narrow the query to see the others."}
      </span>
      <button type="button" disabled={first === 0} onClick={() => onChoose(first - PAGE)}>
        Previous
      </button>
      <button
        type="button"
        disabled={end >= Math.min(total, ROWS_MAX)}
        onClick={() => onChoose(first + PAGE)}
      >
        Next
      </button>
    </footer>
  );
}
