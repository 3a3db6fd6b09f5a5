// The dialog that creates a key of any type with its first element.
import { useState } from "preact/hooks";
import { ApiError, type Bytes } from "../api.ts";
import { updateKey } from "../update-key.ts";
import { JSON_TYPE, keyTypes, typeLabel } from "../key-types.ts";
import { Confirm } from "./dialog.tsx";
import { runWithToast } from "./toast.tsx";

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
  const [name, setName] = useState("");
  const [type, setType] = useState("string");
  const [cells, setCells] = useState<readonly string[]>([""]);
  const columns = keyTypes[type]?.columns ?? ["Value"];
  const run = (): Promise<boolean> =>
    runWithToast("Key created", async () => {
      const values = columns.map((_column, at) => cells[at] ?? "");
      const words = type === JSON_TYPE ? ["JSON.SET", name, "$"] : ["SET", name];
      const commands = keyTypes[type]?.add(name, values) ?? [[...words, values[0]!]];
      await updateKey(db, name, null, commands).catch((error: unknown) => {
        const isTaken = error instanceof ApiError && error.code === "CHANGED";
        throw isTaken ? new Error("A key with this name already exists.") : error;
      });
      onCreated(name);
    });
  return (
    <Confirm title="New key" confirmLabel="Create" run={run} onClose={onClose}>
      <label>
        Name
        <input
          autofocus
          required
          value={name}
          onInput={(event) => setName(event.currentTarget.value)}
        />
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
          <input
            value={cells[at] ?? ""}
            onInput={({ currentTarget: { value } }) => {
              setCells(
                columns.map((_column, position) =>
                  position === at ? value : (cells[position] ?? ""),
                ),
              );
            }}
          />
        </label>
      ))}
    </Confirm>
  );
}
