// Text that the user has typed and not yet saved: its input field, its storage, and the notices
// for when another client has changed or deleted what it is based on.
import type { TextareaHTMLAttributes } from "preact";
import { useState } from "preact/hooks";
import { type EditedText, editedText } from "../edited-text.ts";
import type { Row } from "../key-types.ts";
import { Text } from "./text.tsx";

/** An unsaved edit. */
export interface Draft {
  readonly fields: readonly EditedText[];
  /** The element or value on which the edit is based. It is null for a new element. */
  readonly row: Row | null;
}

/** Identifies a key with its database, and the type that it had when it was loaded. */
interface Owner {
  readonly id: string;
  readonly type: string | null;
}

/** Drafts are kept when another key is opened, until the page is closed. */
const drafts = new Map<string, Draft>();

/** Returns a key's draft of an edit or an addition, and a function that replaces it. */
export function useDraft(
  { id, type }: Owner,
  use: "edit" | "add",
): readonly [Draft | null, (next: Draft | null) => void] {
  const name = `${id} ${type} ${use}`;
  const [, render] = useState<Draft | null>();
  const update = (next: Draft | null): void => {
    if (next === null) drafts.delete(name);
    else drafts.set(name, next);
    render(next);
  };
  return [drafts.get(name) ?? null, update];
}

/** Shows the drafts that have lost their editor, because the key is gone or has another type. */
export function LeftDrafts({ id, type }: Owner) {
  const [, render] = useState("");
  return [...drafts]
    .filter(([name]) => name.startsWith(`${id} `) && !name.startsWith(`${id} ${type} `))
    .map(([name, { fields }]) => (
      <section key={name} class="overtaken" aria-label="Unsaved text">
        <p>This text was not saved:</p>
        {fields.map(({ text }, at) => (
          <pre key={at}>{text}</pre>
        ))}
        <button type="button" onClick={() => drafts.delete(name) && render(name)}>
          Discard my changes
        </button>
      </section>
    ));
}

/** Shows what another client has stored since the user started to edit. */
export function Conflict(props: {
  cells: Row["cells"];
  onDiscard: () => void;
  onKeep: () => void;
}) {
  return (
    <section class="overtaken" aria-label="Current value">
      <p>Another client changed this value. The current value is:</p>
      {props.cells.map((cell, at) => (
        <pre key={at}>
          <Text value={cell} hasLines />
        </pre>
      ))}
      <button type="button" onClick={props.onDiscard}>
        Discard my changes
      </button>
      <button type="button" onClick={props.onKeep}>
        Keep my changes
      </button>
    </section>
  );
}

/** Whether a key press belongs to an input method. Safari reports that only in `keyCode`. */
export function isComposing(event: KeyboardEvent): boolean {
  return event.isComposing || event.keyCode === 229;
}

/** An input for stored text. It is a text area, because an `input` element drops line breaks. */
export function Field({
  field,
  onEdit,
  isLine = false,
  ...attributes
}: {
  field: EditedText;
  onEdit: (field: EditedText) => void;
  /** Whether Enter submits the form. Shift+Enter then starts a new line. */
  isLine?: boolean;
} & TextareaHTMLAttributes) {
  const onKeyDown = (event: KeyboardEvent): void => {
    if (!isLine || event.key !== "Enter" || event.shiftKey || isComposing(event)) return;
    event.preventDefault();
    if (!event.repeat) (event.target as HTMLTextAreaElement).form!.requestSubmit();
  };
  // The browser would drop carriage returns. Text that has other lines keeps their line ending.
  const onPaste = (event: ClipboardEvent): void => {
    const { selectionStart, selectionEnd, readOnly } = event.target as HTMLTextAreaElement;
    const pasted = event.clipboardData?.getData("text/plain") ?? "";
    const kept = [field.text.slice(0, selectionStart), field.text.slice(selectionEnd)];
    const rest = kept.join("");
    const hasEscapes = field.hint !== null && rest.includes("\\");
    if (readOnly || !pasted.includes("\r") || rest.includes("\n") || hasEscapes) return;
    event.preventDefault();
    onEdit(editedText(kept.join(pasted)));
  };
  return (
    <span class="field">
      <textarea
        rows={isLine ? 1 : 4}
        spellcheck={false}
        autocapitalize="off"
        {...attributes}
        {...{ onKeyDown, onPaste }}
        value={field.text}
        onInput={(event) => onEdit({ ...field, text: event.currentTarget.value })}
      />
      {field.hint !== null && <span class="hint">{field.hint}</span>}
    </span>
  );
}
