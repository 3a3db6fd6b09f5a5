// The detail view of one key: its type, size and TTL, and an editor for its value.
import { useState } from "preact/hooks";
import { requestJson, type Bytes, type Commands } from "../api.ts";
import { updateKey } from "../update-key.ts";
import { encodeKey } from "../bytes.ts";
import { pluralize, formatSize, formatDuration } from "../format.ts";
import { keyTypes, typeLabel } from "../key-types.ts";
import { CollectionEditor } from "./collection-editor.tsx";
import { Confirm } from "./dialog.tsx";
import { Icon } from "./icon.tsx";
import { LoadedView, useLoaded } from "./states.tsx";
import { StringEditor } from "./string-editor.tsx";
import { Text } from "./text.tsx";
import { runWithToast } from "./toast.tsx";

/** A key as returned by GET /v1/keys/{key}. */
export interface KeyRecord {
  readonly type: string;
  readonly ttl: number | null;
  readonly version: string;
  readonly size: number;
  readonly value: unknown;
  readonly cursor: string | null;
}

/**
 * The props of a value editor. `save` runs commands only if the key is unchanged since it was
 * loaded.
 */
export interface EditorProps {
  readonly db: number;
  readonly name: Bytes;
  readonly record: KeyRecord;
  readonly save: (done: string, commands: Commands | Promise<Commands>) => Promise<boolean>;
}

/** Loads a key and shows the editor for its type. */
export function KeyView({
  db,
  name,
  onClose,
  onChange,
}: {
  db: number;
  name: Bytes;
  onClose: () => void;
  onChange: () => void;
}) {
  const loaded = useLoaded(() =>
    requestJson<KeyRecord>("GET", `/v1/keys/${encodeKey(name)}?db=${db}`),
  );
  const save: EditorProps["save"] = async (done, commands) => {
    const version = loaded.data?.version ?? null;
    let exists = true;
    const succeeded = await runWithToast(done, async () => {
      exists = await updateKey(db, name, version, await commands);
    });
    if (exists) loaded.reload();
    else onClose();
    if (succeeded) onChange();
    return succeeded;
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
        <button type="button" class="quiet" onClick={loaded.reload}>
          Reload
        </button>
      </header>
      <LoadedView loaded={loaded}>
        {(record) => {
          const props = { db, name, record, save };
          const type = keyTypes[record.type];
          return (
            <>
              <KeySummary {...props} />
              {type === undefined ? (
                <StringEditor {...props} />
              ) : (
                <CollectionEditor key={record.version} {...props} type={type} />
              )}
            </>
          );
        }}
      </LoadedView>
    </>
  );
}

function KeySummary(props: EditorProps) {
  const { record, save, name } = props;
  const [open, setOpen] = useState<"expiry" | "delete" | null>(null);
  const extent =
    keyTypes[record.type] === undefined
      ? formatSize(record.size)
      : pluralize(record.size, "element");
  const close = (): void => setOpen(null);
  return (
    <div class="facts">
      <span class={`type type-${record.type}`}>{typeLabel(record.type)}</span>
      <span>{extent}</span>
      <button type="button" class="link" onClick={() => setOpen("expiry")}>
        {record.ttl === null ? "Never expires" : `Expires in ${formatDuration(record.ttl)}`}
      </button>
      <button type="button" class="danger" onClick={() => setOpen("delete")}>
        Delete
      </button>
      {open === "expiry" && <ExpiryDialog {...props} onClose={close} />}
      {open === "delete" && (
        <Confirm
          title="Delete this key?"
          confirmLabel="Delete"
          onClose={close}
          run={() => save("Deleted", [["DEL", name]])}
        >
          <p>
            <b class="code">
              <Text value={name} />
            </b>{" "}
            ({extent}) will be deleted on all nodes. This cannot be undone.
          </p>
        </Confirm>
      )}
    </div>
  );
}

function ExpiryDialog({ name, record, save, onClose }: EditorProps & { onClose: () => void }) {
  const [seconds, setSeconds] = useState(record.ttl === null ? "" : `${Math.ceil(record.ttl)}`);
  const ms = Math.round(Number(seconds) * 1000);
  return (
    <Confirm
      title="Set expiration"
      confirmLabel="Save"
      onClose={onClose}
      isAllowed={seconds === "" || ms > 0}
      run={() =>
        seconds === ""
          ? save("Expiration removed", [["PERSIST", name]])
          : save(`The key expires in ${formatDuration(ms / 1000)}`, [["PEXPIRE", name, ms]])
      }
    >
      <label>
        Seconds from now
        <input
          type="number"
          min="0.001"
          step="any"
          placeholder="Leave empty for no expiration"
          value={seconds}
          onInput={(event) => setSeconds(event.currentTarget.value)}
        />
      </label>
    </Confirm>
  );
}
