// The Settings page: this node's settings with their descriptions and sources. Those that can
// change at run time are editable.
import { useState } from "preact/hooks";
import { requestJson } from "../api.ts";
import { Empty, LoadedView, useLoaded } from "../components/states.tsx";
import { runWithToast } from "../components/toast.tsx";

interface Setting {
  readonly name: string;
  readonly value: string;
  readonly summary: string;
  readonly source: string;
  readonly scope: "node" | "cluster";
  readonly isLive: boolean;
  readonly isSecret: boolean;
  readonly isForeign: boolean;
  /** The allowed values, or empty if the value is free text. */
  readonly choices: readonly string[];
  readonly isOldName: boolean;
}

/** Lists the settings, with a search field. Compatibility settings are hidden by default. */
export function Settings() {
  const [text, setText] = useState("");
  const [showsAll, setShowsAll] = useState(false);
  const loaded = useLoaded(() => requestJson<readonly Setting[]>("GET", "/v1/settings/described"));
  const save = async (name: string, value: string): Promise<boolean> => {
    const succeeded = await runWithToast(`Updated ${name}`, () =>
      requestJson("PATCH", "/v1/settings", { [name]: value }),
    );
    loaded.reload();
    return succeeded;
  };
  const matches = ({ name, summary, isForeign, isOldName }: Setting): boolean =>
    (showsAll || !(isForeign || isOldName)) &&
    `${name} ${summary}`.toLowerCase().includes(text.toLowerCase());
  return (
    <section class="panel">
      <div class="filters">
        <input
          type="search"
          data-search
          aria-label="Search settings"
          placeholder="Search by name or description"
          value={text}
          onInput={(event) => setText(event.currentTarget.value)}
        />
        <label class="check">
          <input
            type="checkbox"
            checked={showsAll}
            onChange={(event) => setShowsAll(event.currentTarget.checked)}
          />
          Show compatibility settings
        </label>
      </div>
      <LoadedView loaded={loaded}>
        {(settings) => {
          const found = settings.filter(matches);
          if (found.length === 0) return <Empty title="No matching settings" />;
          return (
            <ul class="settings">
              {found.map((setting) => (
                <SettingRow
                  key={`${setting.name} ${setting.value}`}
                  setting={setting}
                  save={save}
                />
              ))}
            </ul>
          );
        }}
      </LoadedView>
    </section>
  );
}

/** Renders the parts of a description that are in backticks as code. */
function withCode(text: string) {
  return text
    .split(/`([^`]+)`/)
    .map((part, at) => (at % 2 === 1 ? <code key={at}>{part}</code> : part));
}

function ScopeBadge({ scope }: Pick<Setting, "scope">) {
  if (scope === "cluster") return <span class="badge strong">Whole cluster</span>;
  return <span class="badge">This node, until it restarts</span>;
}

function SettingRow({
  setting: { name, value, summary, source, scope, isLive, isSecret, isForeign, choices },
  save,
}: {
  setting: Setting;
  save: (name: string, value: string) => Promise<boolean>;
}) {
  const [text, setText] = useState(value);
  const submit = (event: Event): void => {
    event.preventDefault();
    void save(name, text);
  };
  return (
    <li>
      <span class="meaning">
        <span>
          <b class="code">{name}</b> {isLive && <ScopeBadge scope={scope} />}
        </span>
        <span class="note">{withCode(summary)}</span>
      </span>
      <span class={source === "default" ? "source note" : "source"}>{source}</span>
      {isLive ? (
        <form onSubmit={submit}>
          {choices.length > 0 ? (
            <select
              class="code"
              aria-label={name}
              value={text}
              onChange={(event) => setText(event.currentTarget.value)}
            >
              {[...new Set([...choices, value])].map((choice) => (
                <option key={choice}>{choice}</option>
              ))}
            </select>
          ) : (
            <input
              class="code"
              {...(isSecret ? { type: "password" as const } : {})}
              autocomplete={isSecret ? "new-password" : "off"}
              placeholder={isSecret ? "Hidden" : ""}
              aria-label={name}
              value={text}
              onInput={(event) => setText(event.currentTarget.value)}
            />
          )}
          <button type="submit" disabled={text === value}>
            Save
          </button>
        </form>
      ) : (
        <span class="fixed">
          <span class="code">{value || "–"}</span>
          <span class="note">{isForeign ? "No effect in Kvorum" : "Read-only"}</span>
        </span>
      )}
    </li>
  );
}
