// The dialog that creates a key of any type with its first element.
import { useState } from "preact/hooks";
import type { Bytes } from "../api.ts";
import { type EditedText, editedText, valueOf } from "../edited-text.ts";
import { JSON_TYPE, keyTypes, typeLabel } from "../key-types.ts";
import { hasCode, transact } from "../update-key.ts";
import { Confirm } from "./dialog.tsx";
import { Field } from "./draft.tsx";

const EMPTY = editedText("");

/** A form for the name, type and value. It fails if the key already exists. */
export function NewKey({
  db,
  onClose,
  onCreated,
}: {
  db: number;
  onClose: () => void;
  onCreated: (key: Bytes) => void;
}) {
  const [name, setName] = useState(EMPTY);
  const [type, setType] = useState("string");
  const [fields, setFields] = useState<readonly EditedText[]>([EMPTY, EMPTY]);
  const columns = keyTypes[type]?.columns ?? ["Value"];
  const run = async (): Promise<string> => {
    const key = valueOf(name);
    const values = fields.map(valueOf);
    const words = type === JSON_TYPE ? ["JSON.SET", key, "$"] : ["SET", key];
    const commands = keyTypes[type]?.add(key, values) ?? [[...words, values[0]!]];
    await transact(db, commands, { if: [{ key, version: null }] }).catch((error: unknown) => {
      throw hasCode(error, "CHANGED") ? new Error("A key with this name already exists.") : error;
    });
    onCreated(key);
    return "Key created";
  };
  return (
    <Confirm title={`New key in database ${db}`} confirmLabel="Create" run={run} onClose={onClose}>
      <label>
        Name
        <Field aria-label="Name" autofocus required isLine field={name} onEdit={setName} />
      </label>
      <label>
        Type
        <select value={type} onChange={(event) => setType(event.currentTarget.value)}>
          {["string", ...Object.keys(keyTypes), JSON_TYPE].map((each) => (
            <option key={each} value={each}>
              {typeLabel(each)}
            </option>
          ))}
        </select>
      </label>
      {columns.map((column, at) => (
        <label key={column}>
          {column}
          <Field
            aria-label={column}
            isLine={column !== "Value"}
            field={fields[at]!}
            onEdit={(field) => setFields(fields.with(at, field))}
          />
        </label>
      ))}
    </Confirm>
  );
}
