// The Keys page: a filtered list of keys, next to the details of the selected key.
import { useLayoutEffect, useState } from "preact/hooks";
import type { Bytes } from "../api.ts";
import { bytesOf, rawOf } from "../bytes.ts";
import { JSON_TYPE, typeLabel } from "../key-types.ts";
import { KeyList } from "../components/key-list.tsx";
import { KeyView } from "../components/key-view.tsx";
import { NewKey } from "../components/new-key.tsx";
import { BulkActionDialog } from "../components/bulk-action-dialog.tsx";
import { Empty } from "../components/states.tsx";
import { linkTo, navigate, route } from "../router.ts";

const TYPES = ["string", "hash", "list", "set", "zset", "stream", JSON_TYPE];
const DATABASES = Array.from({ length: 16 }, (_, db) => `${db}`);
const BASE64 = /^(?:[a-z\d+/]{4})*(?:[a-z\d+/]{2}==|[a-z\d+/]{3}=)?$/i;

/** Returns the URL parameters that identify the selected key. */
export function parametersOf(key: Bytes): Record<string, string> {
  return typeof key === "string" ? { key } : { bytes: key.base64 };
}

/** What the page shows. */
interface View {
  readonly db: number;
  readonly text: string;
  readonly type: string;
  readonly key: Bytes | null;
}

/** Returns the view that the URL describes, or what is wrong with the URL. */
function currentView(): View | string {
  const { parameters } = route.value;
  const db = parameters.get("db") ?? "0";
  const type = parameters.get("type") ?? "";
  const base64 = parameters.get("bytes");
  if (!DATABASES.includes(db)) return `The database must be a number from 0 to 15, not "${db}".`;
  if (type !== "" && !TYPES.includes(type)) return `There is no type "${type}".`;
  if (base64 !== null && !BASE64.test(base64)) return "The key in this URL is not valid base64.";
  const key = base64 === null ? parameters.get("key") : bytesOf(rawOf({ base64 }));
  return { db: Number(db), text: parameters.get("filter") ?? "", type, key };
}

function viewParameters({ db, text, type, key }: View): Record<string, string> {
  return {
    ...(db !== 0 && { db: `${db}` }),
    ...(text !== "" && { filter: text }),
    ...(type !== "" && { type }),
    ...(key !== null && parametersOf(key)),
  };
}

/** The key browser. The database, the filter and the selected key are kept in the URL. */
export function Keys() {
  const view = currentView();
  if (typeof view !== "string") return <Browser view={view} />;
  return (
    <p class="failure" role="alert">
      {view} <a href={linkTo("keys")}>Show the keys of database 0</a>
    </p>
  );
}

function Browser({ view }: { view: View }) {
  const { db, text, type, key } = view;
  const [round, setRound] = useState(0);
  const [dialog, setDialog] = useState<"new" | "bulk" | null>(null);
  const go = (change: Partial<View>): void =>
    navigate("keys", viewParameters({ ...view, ...change }));
  const open = (next: Bytes | null): void => go({ key: next });
  // The user may have moved on while an action was running.
  const openAfterAction = (next: Bytes | null): void => {
    const isHere = route.value.page === "keys";
    if (isHere && JSON.stringify(currentView()) === JSON.stringify(view)) open(next);
  };
  const refresh = (): void => setRound((last) => last + 1);
  const close = (): void => setDialog(null);
  // A dialog belongs to the database for which it was opened.
  useLayoutEffect(close, [db]);
  const id = JSON.stringify([db, key]);
  return (
    <div class={`keys${key === null ? "" : " has-open"}`}>
      <section class="panel key-list" aria-label="Keys">
        <Filters view={view} go={go} setDialog={setDialog} />
        <KeyList
          {...{ db, text, type, round, open }}
          chosen={key}
          search={(next) => go({ text: next })}
        />
      </section>
      <section class="panel key-open" aria-label="Key details">
        {key === null ? (
          <Empty title="No key selected">Select a key from the list, or create a new one.</Empty>
        ) : (
          <KeyView
            key={id}
            {...{ id, db }}
            name={key}
            onClose={() => open(null)}
            onDeleted={() => openAfterAction(null)}
            onChange={refresh}
          />
        )}
      </section>
      {dialog === "bulk" && (
        <BulkActionDialog db={db} filter={text} onChange={refresh} onClose={close} />
      )}
      {dialog === "new" && (
        <NewKey
          db={db}
          onClose={close}
          onCreated={(created) => {
            refresh();
            openAfterAction(created);
          }}
        />
      )}
    </div>
  );
}

function Filters(props: {
  view: View;
  go: (change: Partial<View>) => void;
  setDialog: (dialog: "new" | "bulk") => void;
}) {
  const { view, go, setDialog } = props;
  const filter = (text: string): void => {
    // A filter gets one entry in the history, instead of one for each character.
    if (view.text !== "") location.replace(linkTo("keys", viewParameters({ ...view, text })));
    go({ text });
  };
  return (
    <div class="filters">
      <input
        type="search"
        data-search
        aria-label="Prefix or pattern"
        placeholder="Prefix, or pattern with * or ?"
        value={view.text}
        onInput={(event) => filter(event.currentTarget.value)}
        autocapitalize="off"
        spellcheck={false}
      />
      <button type="button" class="primary" onClick={() => setDialog("new")}>
        New key
      </button>
      <select
        aria-label="Type"
        value={view.type}
        onChange={(event) => go({ type: event.currentTarget.value })}
      >
        <option value="">All types</option>
        {TYPES.map((each) => (
          <option key={each} value={each}>
            {typeLabel(each)}
          </option>
        ))}
      </select>
      <select
        aria-label="Database"
        value={view.db}
        onChange={(event) => go({ db: Number(event.currentTarget.value), key: null })}
      >
        {DATABASES.map((db) => (
          <option key={db} value={db}>
            db {db}
          </option>
        ))}
      </select>
      <button type="button" onClick={() => setDialog("bulk")}>
        Bulk action
      </button>
    </div>
  );
}
