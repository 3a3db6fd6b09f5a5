// The Keys page: a filtered list of keys, next to the details of the selected key.
import { useState } from "preact/hooks";
import type { Bytes } from "../api.ts";
import { JSON_TYPE, typeLabel } from "../key-types.ts";
import { KeyList } from "../components/key-list.tsx";
import { KeyView } from "../components/key-view.tsx";
import { NewKey } from "../components/new-key.tsx";
import { BulkActionDialog } from "../components/bulk-action-dialog.tsx";
import { Empty } from "../components/states.tsx";
import { navigate, route } from "../router.ts";

const TYPES = ["string", "hash", "list", "set", "zset", "stream", JSON_TYPE];

/** Returns the URL parameters that identify the selected key. */
export function parametersOf(key: Bytes): Record<string, string> {
  return typeof key === "string" ? { key } : { bytes: key.base64 };
}

function selectedKey(): Bytes | null {
  const { parameters } = route.value;
  const bytes = parameters.get("bytes");
  return bytes === null ? parameters.get("key") : { base64: bytes };
}

/** The key browser. The database and the selected key are kept in the URL. */
export function Keys() {
  const [db, setDb] = useState(Number(route.value.parameters.get("db") ?? 0));
  const [text, setText] = useState("");
  const [type, setType] = useState("");
  const [round, setRound] = useState(0);
  const [isAdding, setAdding] = useState(false);
  const [isBulkActionOpen, setBulkActionOpen] = useState(false);
  const key = selectedKey();
  const open = (next: Bytes | null): void => {
    navigate("keys", {
      ...(db === 0 ? {} : { db: `${db}` }),
      ...(next === null ? {} : parametersOf(next)),
    });
  };
  const chooseDb = (next: number): void => {
    setDb(next);
    navigate("keys", next === 0 ? {} : { db: `${next}` });
  };
  const refresh = (): void => setRound((last) => last + 1);
  return (
    <div class={`keys${key === null ? "" : " has-open"}`}>
      <section class="panel key-list" aria-label="Keys">
        <Filters
          {...{ db, chooseDb, text, setText, type, setType }}
          onAdd={() => setAdding(true)}
          onPrefix={() => setBulkActionOpen(true)}
        />
        <KeyList {...{ db, text, type, round, open }} chosen={key} search={setText} />
      </section>
      <section class="panel key-open" aria-label="Key details">
        {key === null ? (
          <Empty title="No key selected">Select a key from the list, or create a new one.</Empty>
        ) : (
          <KeyView
            key={`${db}:${JSON.stringify(key)}`}
            db={db}
            name={key}
            onClose={() => open(null)}
            onChange={refresh}
          />
        )}
      </section>
      {isBulkActionOpen && (
        <BulkActionDialog
          db={db}
          text={text}
          onChange={refresh}
          onClose={() => setBulkActionOpen(false)}
        />
      )}
      {isAdding && (
        <NewKey
          db={db}
          onClose={() => setAdding(false)}
          onCreated={(created) => {
            refresh();
            open(created);
          }}
        />
      )}
    </div>
  );
}

function Filters(props: {
  db: number;
  chooseDb: (db: number) => void;
  text: string;
  setText: (text: string) => void;
  type: string;
  setType: (type: string) => void;
  onAdd: () => void;
  onPrefix: () => void;
}) {
  const { db, chooseDb, text, setText, type, setType, onAdd, onPrefix } = props;
  return (
    <div class="filters">
      <input
        type="search"
        data-search
        aria-label="Prefix or pattern"
        placeholder="Prefix, or pattern with *"
        value={text}
        onInput={(event) => setText(event.currentTarget.value)}
        autocapitalize="off"
        spellcheck={false}
      />
      <button type="button" class="primary" onClick={onAdd}>
        New key
      </button>
      <select
        aria-label="Type"
        value={type}
        onChange={(event) => setType(event.currentTarget.value)}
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
        value={db}
        onChange={(event) => chooseDb(Number(event.currentTarget.value))}
      >
        {Array.from({ length: 16 }, (_, at) => (
          <option key={at} value={at}>
            db {at}
          </option>
        ))}
      </select>
      <button type="button" onClick={onPrefix}>
        Bulk action
      </button>
    </div>
  );
}
