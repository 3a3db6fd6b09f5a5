// The keys that SCAN has returned so far, as a tree by prefix or as a flat list.
import { useEffect, useMemo, useRef, useState } from "preact/hooks";
import { requestJson, type Bytes, messageOf } from "../api.ts";
import { isBinary, isSame, toDisplayText } from "../bytes.ts";
import { formatCount, pluralize } from "../format.ts";
import { filterOf, isPattern } from "../key-filter.ts";
import { type Directory, levelOf, type ListedKey, sortedKeys } from "../key-tree.ts";
import { typeLabel } from "../key-types.ts";
import { endOf } from "../load-key.ts";
import { Countdown } from "./countdown.tsx";
import { Icon } from "./icon.tsx";
import { Empty, LoadedView, Loading } from "./states.tsx";

interface Listing {
  readonly keys: readonly ListedKey[];
  /** Null if the scan is complete. */
  readonly cursor: string | null;
}

/** The response of GET /v1/keys. */
interface Page {
  readonly keys: readonly { key: Bytes; type: string; ttl: number | null }[];
  readonly cursor: string | null;
}

interface Filter {
  readonly db: number;
  /** A prefix or a pattern. */
  readonly text: string;
  readonly type: string;
}

interface Props extends Filter {
  /** The keys are scanned again when this changes. */
  readonly round: number;
  readonly chosen: Bytes | null;
  readonly open: (key: Bytes) => void;
  readonly search: (text: string) => void;
}

/** The props that every row of the tree needs. */
type Tree = Props & { readonly isPartial: boolean; readonly isGrouped: boolean };

const KEYS_PER_REQUEST = 500;
const KEYS_PER_SCAN_MIN = 1000;
const ROWS_PER_PAGE = 100;
/** A scan pauses after this time, even if it has found few keys. */
const SCAN_MS = 2000;
/** The debounce delay, so that a scan starts only after a pause in typing. */
const DEBOUNCE_MS = 200;

/** Continues a scan until it has found `count` more keys, or its time is up. */
async function scan(filter: Filter, before: Listing | null, count: number): Promise<Listing> {
  const { db, text, type } = filter;
  const query = new URLSearchParams({ db: `${db}`, limit: `${KEYS_PER_REQUEST}` });
  if (text !== "") query.set(isPattern(text) ? "match" : "prefix", text);
  if (type !== "") query.set("type", type);
  const wanted = Math.max(KEYS_PER_SCAN_MIN, count);
  const untilMs = performance.now() + SCAN_MS;
  const found: ListedKey[] = [];
  let cursor: string | null = before?.cursor ?? "0";
  while (cursor !== null && found.length < wanted && performance.now() < untilMs) {
    query.set("cursor", cursor);
    const next: Page = await requestJson<Page>("GET", `/v1/keys?${query}`);
    for (const each of next.keys) found.push({ ...each, endMs: endOf(each.ttl) });
    cursor = next.cursor;
  }
  return { cursor, keys: sortedKeys([...(before?.keys ?? []), ...found]) };
}

function useScan(props: Props) {
  const filter = JSON.stringify([props.db, props.text, props.type]);
  const [last, setLast] = useState<{ filter: string; result: Listing | string } | null>(null);
  const [isBusy, setBusy] = useState(true);
  const shown = last?.filter === filter ? last.result : null;
  const [listing, failure] = typeof shown === "string" ? [null, shown] : [shown, null];
  // Results are dropped if the filter has changed since their scan started.
  const generation = useRef(0);
  const run = async (before: Listing | null): Promise<void> => {
    const own = generation.current;
    setBusy(true);
    const result = await scan(props, before, listing?.keys.length ?? 0).catch(messageOf);
    if (own !== generation.current) return;
    setBusy(false);
    setLast({ filter, result });
  };
  useEffect(() => {
    setBusy(true);
    const timer = setTimeout(() => void run(null), DEBOUNCE_MS);
    return () => {
      generation.current++;
      clearTimeout(timer);
    };
  }, [filter, props.round]);
  return { listing, failure, isBusy, scanMore: () => void run(listing) };
}

/** Scans and lists the keys that match the filter, and indicates if the result is incomplete. */
export function KeyList(props: Props) {
  const { listing, failure, isBusy, scanMore } = useScan(props);
  const [isGrouped, setGrouped] = useState(true);
  if (failure !== null)
    return <LoadedView loaded={{ data: null, failure, reload: scanMore }}>{() => null}</LoadedView>;
  if (listing === null) return <Loading text="Scanning…" />;
  const { keys, cursor } = listing;
  const isPartial = cursor !== null;
  if (keys.length === 0 && !isPartial) {
    return props.text === "" && props.type === "" ? (
      <Empty title="No keys yet">Select New key to create one.</Empty>
    ) : (
      <Empty title="No matching keys">Try a different prefix, type or database.</Empty>
    );
  }
  return (
    <>
      <div class="count">
        <span class="note grow">
          {pluralize(keys.length, "key")}
          {isPartial && " found so far"}
        </span>
        <label class="check">
          <input
            type="checkbox"
            checked={isGrouped}
            onChange={(event) => setGrouped(event.currentTarget.checked)}
          />
          Group by prefix
        </label>
      </div>
      {isPartial && (
        <p class="lacking partial">
          <span>
            The scan is incomplete, so counts are lower bounds and prefixes may be missing.
          </span>
          <button type="button" disabled={isBusy} onClick={scanMore}>
            {isBusy ? "Scanning…" : "Scan more"}
          </button>
        </p>
      )}
      <div class="rows">
        <Rows keys={keys} prefix="" tree={{ ...props, isPartial, isGrouped }} />
      </div>
    </>
  );
}

function Rows({ keys, prefix, tree }: Directory & { tree: Tree }) {
  const { isGrouped } = tree;
  const { folders: directories, leaves } = useMemo(
    () => (isGrouped ? levelOf(keys, prefix) : { folders: [], leaves: keys }),
    [keys, prefix, isGrouped],
  );
  const [max, setMax] = useState(ROWS_PER_PAGE);
  const hidden = Math.max(0, directories.length - max) + Math.max(0, leaves.length - max);
  const isOnly = directories.length === 1 && leaves.length === 0;
  return (
    <ul>
      {directories.slice(0, max).map((directory) => (
        <DirectoryRow
          key={directory.prefix}
          folder={directory}
          parent={prefix}
          isOnly={isOnly}
          tree={tree}
        />
      ))}
      {leaves.slice(0, max).map((listed) => (
        <KeyRow key={JSON.stringify(listed.key)} listed={listed} parent={prefix} tree={tree} />
      ))}
      {hidden > 0 && (
        <li>
          <button type="button" class="more" onClick={() => setMax(2 * max)}>
            Show more ({formatCount(hidden)} hidden)
          </button>
        </li>
      )}
    </ul>
  );
}

function DirectoryRow(props: { folder: Directory; parent: string; isOnly: boolean; tree: Tree }) {
  const { folder: directory, parent, isOnly, tree } = props;
  const { prefix, keys } = directory;
  const { text, chosen, isPartial } = tree;
  const [choice, setChoice] = useState<boolean | null>(null);
  const isSearched = text.startsWith(prefix);
  const hasChosen = typeof chosen === "string" && chosen.startsWith(prefix);
  // A folder that has opened for the selected key stays open when another key is selected.
  useEffect(() => {
    if (hasChosen) setChoice(true);
  }, [hasChosen]);
  const isOpen = choice ?? (isOnly || isSearched);
  const search = (): void => tree.search(filterOf(prefix));
  return (
    <li class="folder">
      <button
        type="button"
        class="key-row"
        aria-expanded={isOpen}
        onClick={() => setChoice(!isOpen)}
      >
        <Icon name="back" />
        <bdi class="name">{toDisplayText(prefix.slice(parent.length))}</bdi>
        <span class="note">
          {isPartial ? `${formatCount(keys.length)}+ keys` : pluralize(keys.length, "key")}
        </span>
      </button>
      {isOpen && isPartial && !isSearched && (
        <button type="button" class="link scan-prefix" onClick={search}>
          Scan only this prefix
        </button>
      )}
      {isOpen && <Rows keys={keys} prefix={prefix} tree={tree} />}
    </li>
  );
}

function KeyRow({ listed, parent, tree }: { listed: ListedKey; parent: string; tree: Tree }) {
  const { key, type, endMs } = listed;
  const rest = typeof key === "string" && key !== parent ? key.slice(parent.length) : key;
  const isOpen = tree.chosen !== null && isSame(key, tree.chosen);
  return (
    <li>
      <button
        type="button"
        class="key-row"
        title={toDisplayText(key)}
        aria-current={isOpen ? "true" : undefined}
        onClick={() => tree.open(key)}
      >
        <span class={`type type-${type}`}>{typeLabel(type)}</span>
        <bdi class={`name${isBinary(key) ? " bytes" : ""}`}>{toDisplayText(rest) || '""'}</bdi>
        {endMs !== null && (
          <span class="note">
            <Countdown endMs={endMs} />
          </span>
        )}
      </button>
    </li>
  );
}
