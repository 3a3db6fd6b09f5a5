// The viewer and editor for strings and JSON documents.
import { useMemo, useState } from "preact/hooks";
import type { Bytes } from "../api.ts";
import { isSame, toText } from "../bytes.ts";
import { type EditedText, editedText, valueOf } from "../edited-text.ts";
import { EDITED_MAX, readOnlyReason, valueEdit } from "../edits.ts";
import { formatJson } from "../format-json.ts";
import { JSON_TYPE } from "../key-types.ts";
import { keyUrl } from "../load-key.ts";
import { useAction } from "./action.ts";
import { Conflict, Field, useDraft } from "./draft.tsx";
import { JsonView } from "./json-view.tsx";
import type { EditorProps } from "./key-view.tsx";

/** How long the browser has to start downloading a document before its object URL is revoked. */
const DOWNLOAD_MS = 60_000;

/** Shows JSON formatted until the user chooses to edit it. Other values open in the editor. */
export function StringEditor(props: EditorProps) {
  const { id, record } = props;
  const { type, value } = record;
  const formatted = useMemo(() => (typeof value === "string" ? formatJson(value) : null), [value]);
  const [draft] = useDraft({ id, type }, "edit");
  const [isEditing, setEditing] = useState(formatted === null || draft !== null);
  if (formatted === null) return <Editor {...props} formatted={null} onView={null} />;
  if (isEditing)
    return <Editor {...props} formatted={formatted} onView={() => setEditing(false)} />;
  const reason = readOnlyReason(toText(value));
  return (
    <div class="string-editor">
      {reason !== null && <p class="hint">{reason}</p>}
      {type !== JSON_TYPE && (
        <p class="hint">This string contains JSON. It is formatted for display only.</p>
      )}
      <JsonView text={reason === null ? formatted : formatted.slice(0, EDITED_MAX)} />
      <footer>
        <Download {...props} />
        <span class="grow" />
        <button type="button" disabled={reason !== null} onClick={() => setEditing(true)}>
          Edit
        </button>
      </footer>
    </div>
  );
}

/** Edits a string or a JSON document, and keeps the key's TTL. */
function Editor(props: EditorProps & { formatted: string | null; onView: (() => void) | null }) {
  const { id, name, record, save, formatted, onView } = props;
  const value = record.value as Bytes;
  const [draft, setDraft] = useDraft({ id, type: record.type }, "edit");
  const { isBusy, run } = useAction();
  // Whitespace is part of a string's value, but the server drops it from a JSON document.
  const stored = useMemo(
    () => editedText(record.type === JSON_TYPE ? (formatted ?? value) : value),
    [value],
  );
  const text = useMemo(() => toText(value), [value]);
  const reason = draft === null ? readOnlyReason(text) : null;
  const field = draft?.fields[0] ?? stored;
  const current = { id: "", cells: [value] };
  const row = draft?.row ?? current;
  const hasConflict = draft !== null && !isBusy && !isSame(row.cells[0]!, value);
  const onEdit = (next: EditedText): void =>
    setDraft(isSame(valueOf(next), valueOf(stored)) ? null : { fields: [next], row });
  const finish = (): void => {
    setDraft(null);
    onView?.();
  };
  const submit = (event: Event): void => {
    event.preventDefault();
    void run(async () => {
      await save(valueEdit(name, record.type, row.cells[0] as Bytes, valueOf(field)));
      finish();
      return "Saved";
    });
  };
  return (
    <form class="string-editor" onSubmit={submit}>
      {reason !== null && <p class="hint">{reason}</p>}
      {hasConflict && (
        <Conflict
          cells={current.cells}
          onDiscard={() => setDraft(null)}
          onKeep={() => setDraft({ ...draft, row: current })}
        />
      )}
      <Field
        aria-label="Value"
        readOnly={reason !== null || isBusy}
        field={reason === null ? field : { ...field, text: field.text.slice(0, EDITED_MAX) }}
        onEdit={onEdit}
      />
      <footer>
        <Download {...props} />
        <span class="grow" />
        <button type="submit" class="primary" disabled={draft === null || hasConflict || isBusy}>
          Save
        </button>
        <button type="button" disabled={draft === null && onView === null} onClick={finish}>
          Cancel
        </button>
      </footer>
    </form>
  );
}

/**
 * The download link. The API serves a string as raw bytes but wraps a JSON document in an object,
 * so a document is saved from a local blob instead.
 */
function Download({ db, name, record }: EditorProps) {
  const isString = record.type === "string";
  const saveDocument = ({ currentTarget }: MouseEvent): void => {
    const url = URL.createObjectURL(new Blob([toText(record.value)], { type: "application/json" }));
    (currentTarget as HTMLAnchorElement).href = url;
    setTimeout(() => URL.revokeObjectURL(url), DOWNLOAD_MS);
  };
  return (
    <a
      class="button"
      href={keyUrl(db, name)}
      download={isString ? "value" : "value.json"}
      onClick={isString ? undefined : saveDocument}
    >
      Download
    </a>
  );
}
