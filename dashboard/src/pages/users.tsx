// The Users page: ACL users and their rules. Each change names the version of the user that was shown.
import { useState } from "preact/hooks";
import {
  NO_PERMISSIONS,
  presetRules,
  USER_PRESETS,
  type UserPreset,
} from "../../../src/server/core/user-presets.ts";
import { ApiError, type Bytes, messageOf, requestJson } from "../api.ts";
import { splitArgs, toDisplayText, toText } from "../bytes.ts";
import { Confirm } from "../components/dialog.tsx";
import { Failure, LoadedView, useLoaded } from "../components/states.tsx";
import { identity } from "../session.ts";

interface User {
  readonly name: string;
  readonly rules: readonly Bytes[];
  readonly version: string;
}

const REFRESH_MS = 5000;
const NEW_USER: User = { name: "", rules: [], version: "none" };
/** The changes that need only a confirmation. */
const ACTIONS = {
  Enable: { rules: ["on"], effect: "The user can log in again, with the same rules as before." },
  Disable: { rules: ["off"], effect: "The user's connections will be closed. Its rules are kept." },
  Delete: { rules: null, effect: "The user's connections will be closed immediately." },
};
type Opened = { readonly action: keyof typeof ACTIONS | "Edit"; readonly user: User };

const loadUsers = () => requestJson<readonly User[]>("GET", "/v1/users");

/** Applies rules, or deletes the user if they are null. Returns false if the version is outdated. */
async function changeUser({ name, version }: User, rules: readonly Bytes[] | null) {
  const path = `/v1/users/${encodeURIComponent(name)}?version=${version}`;
  try {
    await (rules === null ? requestJson("DELETE", path) : requestJson("PUT", path, { rules }));
    return true;
  } catch (error) {
    if (error instanceof ApiError && error.code === "CHANGED") return false;
    throw error;
  }
}

/** Lists the users, with dialogs to create, edit, disable and delete them. */
export function Users() {
  const loaded = useLoaded(loadUsers, [], REFRESH_MS);
  const [opened, setOpened] = useState<Opened | null>(null);
  const close = (): void => {
    setOpened(null);
    loaded.reload();
  };
  const button = (action: Opened["action"], user: User) => (
    <button type="button" class="quiet" onClick={() => setOpened({ action, user })}>
      {action}
    </button>
  );
  return (
    <section class="panel">
      <header>
        <h2>Users</h2>
        <span class="grow" />
        <button
          type="button"
          class="primary"
          onClick={() => setOpened({ action: "Edit", user: NEW_USER })}
        >
          New user
        </button>
      </header>
      <LoadedView loaded={loaded}>
        {(users) => (
          <ul class="users">
            {users.map((user) => (
              <li key={user.name}>
                <b>{toDisplayText(user.name)}</b>
                <Rules rules={user.rules} />
                <span class="acts">
                  {button("Edit", user)}
                  {button(user.rules.includes("on") ? "Disable" : "Enable", user)}
                  {user.name !== "default" && button("Delete", user)}
                </span>
              </li>
            ))}
          </ul>
        )}
      </LoadedView>
      {opened !== null &&
        (opened.action === "Edit" ? (
          <Editor shown={opened.user} onClose={close} />
        ) : (
          <ConfirmAction action={opened.action} user={opened.user} onClose={close} />
        ))}
    </section>
  );
}

function Rules({ rules }: { rules: readonly Bytes[] }) {
  return (
    <span class="rules">
      {rules.map(toDisplayText).map((rule, at) => (
        <code key={at} class={/^(-|off|reset)/.test(rule) ? "no" : ""}>
          {rule}
        </code>
      ))}
    </span>
  );
}

function ConfirmAction(props: { action: keyof typeof ACTIONS; user: User; onClose: () => void }) {
  const { action, user, onClose } = props;
  const name = toDisplayText(user.name);
  const run = async (): Promise<string> => {
    if (await changeUser(user, ACTIONS[action].rules)) return `${action}d user ${name}`;
    throw new Error(
      "Nothing was changed, because another client has changed or deleted this user.",
    );
  };
  return (
    <Confirm title={`${action} user ${name}?`} confirmLabel={action} run={run} onClose={onClose}>
      <p>{ACTIONS[action].effect}</p>
      {user.name === identity.value?.user && (
        <p>This is your own user, so you will be logged out.</p>
      )}
    </Confirm>
  );
}

/** Returns the text that `splitArgs` reads as these rules, without `on` and `off`. */
function textOf(rules: readonly Bytes[]): string {
  const quoted = (rule: Bytes): string => {
    if (typeof rule === "string" && !/["']/.test(rule)) return rule;
    const escaped = typeof rule === "string" ? rule.replaceAll("\\", "\\\\") : toText(rule);
    return `"${escaped.replaceAll('"', '\\"')}"`;
  };
  return rules
    .filter((rule) => rule !== "on" && rule !== "off")
    .map(quoted)
    .join(" ");
}

/** Returns the rules that give a user exactly what was typed. Its passwords stay unless replaced. */
function rulesToSave(user: User, text: string, password: string): Bytes[] {
  const typed = splitArgs(text);
  const has = (pattern: RegExp): boolean => typed.some((rule) => pattern.test(toText(rule)));
  if (has(/^nopass$/i) && password !== "")
    throw new Error("Remove nopass from the rules, because it would accept any password.");
  const hasPassword = user !== NEW_USER && !user.rules.includes("nopass");
  if (!hasPassword && password === "" && !has(/^(nopass$|[>#])/i))
    throw new Error("Enter a password, because the rules do not contain nopass.");
  return [
    ...(user === NEW_USER ? ["on"] : [...NO_PERMISSIONS, "sanitize-payload"]),
    ...(password === "" ? typed : ["resetpass", ...typed, `>${password}`]),
  ];
}

function Editor({ shown, onClose }: { shown: User; onClose: () => void }) {
  const isNew = shown === NEW_USER;
  // After a conflict, this is the other client's version, which the dialog then shows.
  const [user, setUser] = useState(shown);
  const [name, setName] = useState(shown.name);
  const [text, setText] = useState(textOf(shown.rules));
  const [password, setPassword] = useState("");
  // Typing in the rules deselects the preset.
  const [edits, setEdits] = useState(0);
  const save = async (): Promise<string> => {
    if (await changeUser({ ...user, name }, rulesToSave(user, text, password)))
      return `Saved user ${toDisplayText(name)}`;
    if (isNew) throw new Error("This user already exists. Choose another name.");
    const current = (await loadUsers()).find((each) => each.name === name);
    if (current === undefined)
      throw new Error("Nothing was saved, because another client has deleted this user.");
    setUser(current);
    throw new Error(
      "Nothing was saved, because another client has changed this user. Save again to replace " +
        "its current permissions.",
    );
  };
  const title = isNew ? "New user" : `Edit ${toDisplayText(name)}`;
  return (
    <Confirm title={title} confirmLabel="Save" run={save} onClose={onClose}>
      {isNew && (
        <label>
          Name
          <input
            autofocus
            required
            autocomplete="off"
            value={name}
            onInput={(event) => setName(event.currentTarget.value)}
          />
        </label>
      )}
      <label>
        {isNew ? "Password" : "New password"}
        <input
          type="password"
          autocomplete="new-password"
          placeholder={isNew ? "" : "Unchanged"}
          value={password}
          onInput={(event) => setPassword(event.currentTarget.value)}
        />
      </label>
      <Presets key={edits} onChoose={(rules) => setText(textOf(rules))} />
      <label>
        ACL rules
        <textarea
          class="code"
          rows={5}
          spellcheck={false}
          value={text}
          onInput={(event) => {
            setText(event.currentTarget.value);
            setEdits(edits + 1);
          }}
        />
      </label>
      <RuleHelp />
      {user !== shown && (
        <p>
          Current rules: <Rules rules={user.rules} />
        </p>
      )}
    </Confirm>
  );
}

/** Fills in the rules of a preset. They follow the prefix, so that they never grant another one. */
function Presets({ onChoose }: { onChoose: (rules: readonly string[]) => void }) {
  const [prefix, setPrefix] = useState("");
  const [chosen, setChosen] = useState<UserPreset | null>(null);
  const [failure, setFailure] = useState<string | null>(null);
  const choose = (preset: UserPreset, text: string): void => {
    setChosen(preset);
    setPrefix(text);
    try {
      onChoose(presetRules(preset.name, preset.prefix === "never" ? "" : text));
      setFailure(null);
    } catch (error) {
      onChoose([]);
      setFailure(messageOf(error));
    }
  };
  return (
    <>
      <p class="presets">
        {USER_PRESETS.map((preset) => (
          <button
            key={preset.name}
            type="button"
            aria-pressed={preset === chosen}
            onClick={() => choose(preset, prefix)}
          >
            {preset.title}
          </button>
        ))}
      </p>
      {chosen !== null && <p class="hint">{chosen.summary}</p>}
      {chosen !== null && chosen.prefix !== "never" && (
        <label>
          Key prefix
          <input
            class="code"
            autocomplete="off"
            ref={(input) => input?.setCustomValidity(failure ?? "")}
            placeholder={chosen.prefix === "optional" ? "All keys" : "app:"}
            value={prefix}
            onInput={(event) => choose(chosen, event.currentTarget.value)}
          />
        </label>
      )}
      <Failure text={prefix === "" ? null : failure} />
    </>
  );
}

function RuleHelp() {
  return (
    <p class="hint">
      <code>~cart:*</code> allows a key pattern, <code>+@read</code> a command category, and{" "}
      <code>+get</code> one command. Use <code>-</code> instead of <code>+</code> to deny commands.
    </p>
  );
}
