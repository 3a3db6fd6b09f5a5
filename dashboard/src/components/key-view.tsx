// The detail view of one key: its type, size and TTL, and an editor for its value.
import { useEffect, useRef, useState } from "preact/hooks";
import { type Bytes, command, messageOf } from "../api.ts";
import { expiryEdit } from "../edits.ts";
import { pluralize, formatSize, formatDuration } from "../format.ts";
import { keyTypes, typeLabel } from "../key-types.ts";
import { endOf, type KeyRecord, loadKey } from "../load-key.ts";
import { type Edit, hasCode, transact, updateKey } from "../update-key.ts";
import { CollectionEditor } from "./collection-editor.tsx";
import { Countdown } from "./countdown.tsx";
import { Confirm } from "./dialog.tsx";
import { LeftDrafts } from "./draft.tsx";
import { Icon } from "./icon.tsx";
import { Empty, Failure, LoadedView, useLoaded } from "./states.tsx";
import { StringEditor } from "./string-editor.tsx";
import { Text } from "./text.tsx";

/** How often the view checks that its key still exists, and when it expires. */
const CHECK_MS = 2000;

interface Props {
  /** Identifies the key together with its database. */
  readonly id: string;
  readonly db: number;
  readonly name: Bytes;
  readonly onDeleted: () => void;
  /** Called when the list of keys is outdated. */
  readonly onChange: () => void;
}

/** The props of a value editor. */
export interface EditorProps extends Props {
  readonly record: KeyRecord;
  /** Applies an edit, and loads the key again. Resolves with whether the key still exists. */
  readonly save: (edit: Edit) => Promise<boolean>;
}

/** Loads a key. Its record is null if it does not exist. */
function useKey({ db, name, onChange }: Props) {
  const [data, setData] = useState<{ record: KeyRecord | null } | null>(null);
  const [failure, setFailure] = useState<string | null>(null);
  const record = data?.record ?? null;
  const latest = useRef(0);
  const load = async (pageCount = record?.pageCount ?? 1, before?: KeyRecord): Promise<void> => {
    const own = ++latest.current;
    const result = await loadKey(db, name, pageCount, before).catch(messageOf);
    if (own !== latest.current) return;
    setFailure(typeof result === "string" ? result : null);
    if (typeof result === "string") return;
    setData({ record: result });
    if (data !== null && result?.type !== record?.type) onChange();
  };
  const loadTtl = async (): Promise<{ exists: boolean; endMs: number | null } | null> => {
    if (data === null) return null;
    const ms = Number((await command(db, "PTTL", name)).value);
    return { exists: ms !== -2, endMs: endOf(ms < 0 ? null : ms / 1000) };
  };
  const check = useLoaded(loadTtl, [data], CHECK_MS);
  useEffect(() => {
    if (data === null || check.data?.exists === (record === null)) void load();
  }, [check.data]);
  const endMs = (check.data?.exists === true ? check.data : record)?.endMs ?? null;
  return { data, failure: failure ?? check.failure, load, endMs };
}

/** Loads a key and shows the editor for its type. */
export function KeyView({ onClose, ...props }: Props & { onClose: () => void }) {
  const { id, db, name, onDeleted, onChange } = props;
  const { data, failure, load, endMs } = useKey(props);
  const reload = (): void => void load();
  const contentOf = (record: KeyRecord) => {
    const save = async (edit: Edit): Promise<boolean> => {
      const exists = await updateKey(db, name, record.type, edit).catch((error: unknown) => {
        reload();
        throw error;
      });
      if (exists) await load();
      else for (const notify of [onChange, onDeleted]) notify();
      return exists;
    };
    const editor = { ...props, record, save };
    const type = keyTypes[record.type];
    const loadMore = (): void => void load(record.pageCount + 1, record);
    return (
      <>
        <KeySummary {...editor} endMs={endMs} reload={reload} />
        {type === undefined ? (
          <StringEditor key={record.type} {...editor} />
        ) : (
          <CollectionEditor key={record.type} {...editor} type={type} loadMore={loadMore} />
        )}
      </>
    );
  };
  return (
    <>
      <header class="key-head">
        <button
          type="button"
          class="quiet icon back"
          aria-label="Back to the list"
          onClick={onClose}
        >
          <Icon name="back" />
        </button>
        <h2 class="code">
          <Text value={name} />
        </h2>
        <button type="button" class="quiet" onClick={reload}>
          Reload
        </button>
      </header>
      <LoadedView loaded={{ data, failure, reload }}>
        {({ record }) => (
          <>
            {record === null ? (
              <Empty title="This key does not exist">It may have expired or been deleted.</Empty>
            ) : (
              contentOf(record)
            )}
            <LeftDrafts id={id} type={record?.type ?? null} />
          </>
        )}
      </LoadedView>
    </>
  );
}

type SummaryProps = EditorProps & { endMs: number | null; reload: () => void };
type DialogProps = SummaryProps & { onClose: () => void };

function extentOf({ type, size }: KeyRecord): string {
  return keyTypes[type] === undefined ? formatSize(size) : pluralize(size, "element");
}

function KeySummary(props: SummaryProps) {
  const { record, endMs } = props;
  const [open, setOpen] = useState<"expiry" | "delete" | null>(null);
  const close = (): void => setOpen(null);
  return (
    <div class="facts">
      <span class={`type type-${record.type}`}>{typeLabel(record.type)}</span>
      <span>{extentOf(record)}</span>
      <button type="button" class="link" onClick={() => setOpen("expiry")}>
        {endMs === null ? "Never expires" : <Countdown lead="Expires in " endMs={endMs} />}
      </button>
      <button type="button" class="danger" onClick={() => setOpen("delete")}>
        Delete
      </button>
      {open === "expiry" && <ExpiryDialog {...props} onClose={close} />}
      {open === "delete" && <DeleteDialog {...props} onClose={close} />}
    </div>
  );
}

function DeleteDialog({ db, name, record, reload, onChange, onDeleted, onClose }: DialogProps) {
  // A key that is written all the time never has the version that was loaded.
  const [isForced, setForced] = useState(false);
  const run = async (): Promise<string> => {
    const conditions = isForced ? [] : [{ key: name, version: record.version }];
    const [count] = await transact(db, [["DEL", name]], { if: conditions }).catch((error) => {
      if (!hasCode(error, "CHANGED")) throw error;
      setForced(true);
      reload();
      throw new Error("Nothing was deleted because another client changed this key.");
    });
    onChange();
    onDeleted();
    return count === 1 ? "Deleted" : "This key was already gone.";
  };
  const label = isForced ? "Delete anyway" : "Delete";
  return (
    <Confirm title="Delete this key?" confirmLabel={label} onClose={onClose} run={run}>
      <p>
        <b class="code">
          <Text value={name} />
        </b>{" "}
        ({extentOf(record)}) will be deleted from database {db}. This cannot be undone.
      </p>
    </Confirm>
  );
}

function ExpiryDialog({ db, name, endMs, save, onChange, onClose }: DialogProps) {
  const [seconds, setSeconds] = useState(
    endMs === null ? "" : `${Math.ceil((endMs - Date.now()) / 1000)}`,
  );
  const before = useLoaded(() => transact(db, [["PEXPIRETIME", name]]));
  const ms = seconds === "" ? null : Math.round(Number(seconds) * 1000);
  const run = async (): Promise<string> => {
    await save(expiryEdit(name, before.data![0], ms)).finally(before.reload);
    onChange();
    return ms === null ? "Expiration removed" : `The key expires in ${formatDuration(ms / 1000)}`;
  };
  const isAllowed = before.data !== null && (ms === null || ms > 0);
  return (
    <Confirm title="Set expiration" confirmLabel="Save" {...{ run, isAllowed, onClose }}>
      <label>
        Seconds from now
        <input
          autofocus
          type="number"
          min="0.001"
          step="any"
          placeholder="Leave empty for no expiration"
          value={seconds}
          onInput={(event) => setSeconds(event.currentTarget.value)}
        />
      </label>
      <Failure text={before.data === null ? before.failure : null} />
    </Confirm>
  );
}
