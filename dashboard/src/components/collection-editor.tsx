// The editor for lists, hashes, sets, sorted sets and streams. Elements are loaded in pages and
// edited one at a time.
import type { ComponentChildren } from "preact";
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import { isSame } from "../bytes.ts";
import { editedText, valueOf } from "../edited-text.ts";
import { elementAddition, elementEdit, elementRemoval } from "../edits.ts";
import { loadExpiries } from "../element-expiry.ts";
import type { KeyType, Row } from "../key-types.ts";
import { ignoreRepeatedClick, useAction } from "./action.ts";
import { Countdown } from "./countdown.tsx";
import { Confirm } from "./dialog.tsx";
import { Conflict, type Draft, Field, isComposing, useDraft } from "./draft.tsx";
import type { EditorProps } from "./key-view.tsx";
import { useLoaded } from "./states.tsx";
import { Text } from "./text.tsx";

type Props = EditorProps & { type: KeyType };

/** A table of a collection's elements, with controls to add, edit and remove them. */
export function CollectionEditor({ loadMore, ...props }: Props & { loadMore: () => void }) {
  const { id, db, name, record, type } = props;
  const { rows } = record;
  const [draft, setDraft] = useDraft({ id, type: record.type }, "edit");
  const [removed, setRemoved] = useState<Row | null>(null);
  const expiries = useLoaded(() => loadExpiries(db, name, type, rows));
  // As an input, `rows` would make the column disappear after each save.
  const firstRows = useRef(rows).current;
  useEffect(() => void (rows !== firstRows && expiries.reload()), [rows]);
  const ends = expiries.data?.size ? expiries.data : null;
  const idTitle = type.expiry !== null ? null : type.edit === null ? "ID" : "#";
  const titles = [...type.columns, ...(ends === null ? [] : ["Expires"]), ""];
  const edit = (row: Row | null): void => {
    ignoreRepeatedClick();
    setDraft(row && { row, fields: row.cells.map(editedText) });
  };
  const current = draft ? rows.find((row) => isSame(row.id, draft.row!.id)) : undefined;
  const editor = (
    <tr key="editor">
      <td colSpan={titles.length + (idTitle === null ? 0 : 1)}>
        <RowEditor {...props} current={current} onClose={() => edit(null)} />
      </td>
    </tr>
  );
  const rowOf = (row: Row) => (
    <ElementRow
      key={JSON.stringify(row.id)}
      {...{ row, ends }}
      hasId={idTitle !== null}
      isLocked={draft !== null}
      onEdit={type.edit && edit}
      onRemove={setRemoved}
    />
  );
  // An edit stays open if another client has removed its element.
  const lost = draft !== null && current === undefined ? [editor] : [];
  return (
    <div class="collection">
      <AddRow {...props} />
      {expiries.failure !== null && (
        <p class="hint">Expiration times could not be loaded. {expiries.failure}</p>
      )}
      <div class="scroll">
        <table>
          <thead>
            <tr>
              {idTitle !== null && <th class="place">{idTitle}</th>}
              {titles.map((title) => (
                <th key={title}>{title}</th>
              ))}
            </tr>
          </thead>
          <tbody>{[...lost, ...rows.map((row) => (row === current ? editor : rowOf(row)))]}</tbody>
        </table>
      </div>
      {record.cursor !== null && (
        <button type="button" class="more" onClick={loadMore}>
          Load more
        </button>
      )}
      {removed && <RemoveDialog {...props} row={removed} onClose={() => setRemoved(null)} />}
    </div>
  );
}

function ElementRow(props: {
  row: Row;
  hasId: boolean;
  /** Null if the table has no expiration column. */
  ends: ReadonlyMap<string, number> | null;
  /** Whether another row is being edited. */
  isLocked: boolean;
  onEdit: ((row: Row) => void) | null;
  onRemove: (row: Row) => void;
}) {
  const { row, hasId, ends, isLocked, onEdit, onRemove } = props;
  const endMs = ends?.get(JSON.stringify(row.id));
  return (
    <tr>
      {hasId && (
        <td class="place">
          <Text value={row.id} />
        </td>
      )}
      {row.cells.map((cell, at) => (
        <td key={at} class="code">
          <Text value={cell} />
        </td>
      ))}
      {ends !== null && (
        <td class="note">
          {endMs === undefined ? "never" : <Countdown lead="in " endMs={endMs} />}
        </td>
      )}
      <td class="acts">
        {onEdit !== null && (
          <button type="button" class="quiet" disabled={isLocked} onClick={() => onEdit(row)}>
            Edit
          </button>
        )}
        <button type="button" class="quiet" disabled={isLocked} onClick={() => onRemove(row)}>
          Remove
        </button>
      </td>
    </tr>
  );
}

/** Edits the draft. `current` is its element as it was last loaded. */
function RowEditor(props: Props & { current: Row | undefined; onClose: () => void }) {
  const { id, name, record, type, save, current, onClose } = props;
  const [draft, setDraft] = useDraft({ id, type: record.type }, "edit");
  const { isBusy, run } = useAction();
  if (draft === null) return null;
  const row = draft.row!;
  const isChanged = current?.cells.some((cell, at) => !isSame(cell, row.cells[at]!)) === true;
  const submit = async (): Promise<string> => {
    await save(elementEdit(name, type, row, draft.fields.map(valueOf)));
    onClose();
    return "Saved";
  };
  return (
    <ElementForm
      {...{ draft, setDraft, isBusy }}
      labels={type.columns}
      onSubmit={() => void run(submit)}
      onCancel={onClose}
    >
      {!isBusy && current === undefined && (
        <p class="overtaken">This element was removed, or is no longer among the loaded ones.</p>
      )}
      {!isBusy && isChanged && (
        <Conflict
          cells={current.cells}
          onDiscard={onClose}
          onKeep={() => setDraft({ ...draft, row: current })}
        />
      )}
    </ElementForm>
  );
}

function AddRow({ id, name, record, type, save }: Props) {
  const [typed, setDraft] = useDraft({ id, type: record.type }, "add");
  const { isBusy, run } = useAction();
  const draft = typed ?? { row: null, fields: type.columns.map(() => editedText("")) };
  const submit = async (): Promise<string> => {
    await save(elementAddition(name, type, draft.fields.map(valueOf)));
    setDraft(null);
    return "Added";
  };
  return (
    <ElementForm
      {...{ draft, isBusy }}
      setDraft={(next) => setDraft(next.fields.some(({ text }) => text !== "") ? next : null)}
      labels={type.columns}
      onSubmit={() => void run(submit)}
      onCancel={null}
    />
  );
}

/** The fields of an element. The form for a new element cannot be canceled. */
function ElementForm(props: {
  labels: readonly string[];
  draft: Draft;
  setDraft: (draft: Draft) => void;
  isBusy: boolean;
  onSubmit: () => void;
  onCancel: (() => void) | null;
  children?: ComponentChildren;
}) {
  const { labels, draft, setDraft, isBusy, onSubmit, onCancel, children } = props;
  const isNew = onCancel === null;
  const form = useRef<HTMLFormElement>(null);
  // The `autofocus` attribute works only once for each page.
  useLayoutEffect(() => {
    if (!isNew) [...form.current!.querySelectorAll("textarea")].at(-1)!.focus();
  }, []);
  return (
    <form
      ref={form}
      class="element-form"
      onKeyDown={(event) =>
        event.key === "Escape" && !isComposing(event) && !isBusy && onCancel?.()
      }
      onSubmit={(event) => {
        event.preventDefault();
        onSubmit();
      }}
    >
      {labels.map((label, at) => (
        <Field
          key={label}
          isLine
          aria-label={isNew ? `New ${label}` : label}
          placeholder={label}
          readOnly={isBusy}
          field={draft.fields[at]!}
          onEdit={(field) => setDraft({ ...draft, fields: draft.fields.with(at, field) })}
        />
      ))}
      <button type="submit" class={isNew ? undefined : "primary"} disabled={isBusy}>
        {isNew ? "Add" : "Save"}
      </button>
      {!isNew && (
        <button type="button" disabled={isBusy} onClick={onCancel}>
          Cancel
        </button>
      )}
      {children}
    </form>
  );
}

function RemoveDialog(props: Props & { row: Row; onClose: () => void }) {
  const { name, type, row, save, onClose } = props;
  const run = async (): Promise<string> => {
    const exists = await save(elementRemoval(name, type, row));
    return exists ? "Removed" : "Removed the last element, and with it the key";
  };
  return (
    <Confirm title="Remove this element?" confirmLabel="Remove" run={run} onClose={onClose}>
      {type.expiry === null && (
        <p>
          {type.edit === null ? "ID" : "Index"}: <Text value={row.id} />
        </p>
      )}
      {row.cells.map((cell, at) => (
        <p key={at}>
          {type.columns[at]}:{" "}
          <b class="code">
            <Text value={cell} max={200} />
          </b>
        </p>
      ))}
      <p>This cannot be undone.</p>
    </Confirm>
  );
}
