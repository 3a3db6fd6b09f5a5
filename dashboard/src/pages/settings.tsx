// The Settings page: this node's settings with their descriptions and sources. Those that can
// change at run time are editable.
import { useState } from "preact/hooks";
import { ApiError, requestJson } from "../api.ts";
import { type Change, useAction } from "../components/action.ts";
import { Confirm } from "../components/dialog.tsx";
import { DryRunPreview, type DryRunResult } from "../components/dry-run-preview.tsx";
import { Empty, Failure, LoadedView, useLoaded } from "../components/states.tsx";

interface Setting {
  readonly name: string;
  readonly value: string;
  readonly version: string;
  readonly summary: string;
  readonly source: string;
  readonly scope: "node" | "cluster";
  readonly isLive: boolean;
  readonly isSecret: boolean;
  readonly isSize: boolean;
  readonly isForeign: boolean;
  /** The allowed values, or empty if the value is free text. */
  readonly choices: readonly string[];
  readonly isOldName: boolean;
}

const REFRESH_MS = 5000;
const UNITS = ["k", "m", "g", "t"];
const ABOVE_LIMIT = "Above this limit, keys are evicted or writes fail, as maxmemory-policy says.";
/** The settings that can lose data or lock out clients. A change needs a confirmation. */
const RISKS: ReadonlyMap<string, string> = new Map([
  [
    "replication-factor",
    "Fewer replicas tolerate fewer failed hosts. With 1, one lost disk loses data.",
  ],
  ["maxmemory", ABOVE_LIMIT],
  ["maxdisk", ABOVE_LIMIT],
  ["maxmemory-policy", "Every policy except noeviction deletes keys when a limit is reached."],
  ["search-maxmemory", "Above this limit, writes fail and the builds of indexes are abandoned."],
  ["maxmemory-clients", "Above this limit, the clients with the largest buffers are disconnected."],
  [
    "changefeed-retention",
    "Older changes are discarded, even if a reader or a standby needs them.",
  ],
  ["connection-order", "With shard, a connection's commands can take effect out of order."],
  ["acl-offline-grace", "A deleted user can use a partitioned node for this many seconds."],
  [
    "requirepass",
    "The default user will need this password on this node, until the node restarts. If you are " +
      "that user, you will have to log in again. Other nodes keep their own setting. To set a " +
      "lasting password for all nodes, edit the default user on the Users page instead.",
  ],
]);

const loadSettings = () => requestJson<readonly Setting[]>("GET", "/v1/settings/described");

/** Lists the settings, with a search field. Compatibility settings are hidden by default. */
export function Settings() {
  const [text, setText] = useState("");
  const [showsAll, setShowsAll] = useState(false);
  const loaded = useLoaded(loadSettings, [], REFRESH_MS);
  const isListed = ({ isForeign, isOldName }: Setting): boolean =>
    showsAll || !(isForeign || isOldName);
  const matches = ({ name, summary }: Setting): boolean =>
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
        {(settings) => (
          <>
            {!settings.filter(isListed).some(matches) && <Empty title="No matching settings" />}
            <ul class="settings">
              {/* Other rows are only hidden, so that they keep their typed text. */}
              {settings.filter(isListed).map((setting) => (
                <li key={setting.name} hidden={!matches(setting)}>
                  <SettingRow setting={setting} reload={loaded.reload} />
                </li>
              ))}
            </ul>
          </>
        )}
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

/** The text of a setting that the user is editing, with the version that it is to replace. */
interface Draft {
  readonly text: string;
  readonly version: string;
}

/** Returns the value for the server. A size may have a fraction, a space and a unit such as GiB. */
function valueOf({ isSize, name }: Setting, text: string): string {
  if (!isSize || (name === "maxmemory-clients" && text.endsWith("%"))) return text;
  const [, number, unit, binary] = /^(\d+(?:\.\d+)?) ?([kmgt])(i?b)?$/i.exec(text.trim()) ?? [];
  if (unit !== undefined) {
    const power = UNITS.indexOf(unit.toLowerCase()) + 1;
    return `${Math.round(Number(number) * (binary === undefined ? 1000 : 1024) ** power)}`;
  }
  const bytes = /^(\d+) ?b?$/i.exec(text.trim())?.[1];
  if (bytes === undefined) throw new Error("Enter a size such as 512mb, 1.5gb or 1073741824.");
  return bytes;
}

/** Writes a size in the largest unit of CONFIG SET in which it is a whole number. */
function shownValue({ isSize }: Setting, value: string): string {
  const bytes = Number(value);
  if (!isSize || !(bytes > 0)) return value;
  const power = [3, 2, 1].find((each) => bytes % 1024 ** each === 0);
  return power === undefined ? value : `${bytes / 1024 ** power}${UNITS[power - 1]}b`;
}

/** @throws Error if the value is rejected, or `setting` is not the current version. */
async function save(setting: Setting, value: string, onConflict: (version: string) => void) {
  const { name, version, isSecret } = setting;
  try {
    await requestJson("PATCH", `/v1/settings?version=${version}`, { [name]: value });
  } catch (error) {
    if (!(error instanceof ApiError) || error.code !== "CHANGED") throw error;
    const current = (await loadSettings()).find((each) => each.name === name)!;
    onConflict(current.version);
    const to = isSecret ? "" : ` to "${shownValue(current, current.value)}"`;
    throw new Error(
      `Nothing was saved, because another client has changed ${name}${to}. Save again to replace that.`,
      { cause: error },
    );
  }
}

function SettingRow({ setting, reload }: { setting: Setting; reload: () => void }) {
  const { name, value, summary, source, scope, isLive, isForeign } = setting;
  return (
    <>
      <span class="meaning">
        <span>
          <b class="code">{name}</b> {isLive && <ScopeBadge scope={scope} />}
        </span>
        <span class="note">{withCode(summary)}</span>
      </span>
      <span class={source === "default" ? "source note" : "source"}>{source}</span>
      {isLive ? (
        <SettingForm setting={setting} reload={reload} />
      ) : (
        <span class="fixed">
          <span class="code">{shownValue(setting, value) || "–"}</span>
          <span class="note">{isForeign ? "No effect in Kvorum" : "Read-only"}</span>
        </span>
      )}
    </>
  );
}

function SettingForm({ setting, reload }: { setting: Setting; reload: () => void }) {
  const { name, isSecret, choices } = setting;
  const shown = shownValue(setting, setting.value);
  const [draft, setDraft] = useState<Draft | null>(null);
  const [proposed, setProposed] = useState<string | null>(null);
  const { isBusy, failure, run } = useAction("inline");
  const { text, version } = draft ?? { text: shown, version: setting.version };
  const edit = ({ currentTarget: { value } }: { currentTarget: { value: string } }): void =>
    setDraft(value === shown ? null : { text: value, version });
  const apply = async (value: string): Promise<string> => {
    const onConflict = (current: string): void => setDraft({ text, version: current });
    await save({ ...setting, version }, value, onConflict).finally(reload);
    setDraft(null);
    return `Updated ${name}`;
  };
  const submit = (event: Event): void => {
    event.preventDefault();
    void run(async () => {
      const value = valueOf(setting, text);
      if (!RISKS.has(name)) return apply(value);
      setProposed(value);
      return null;
    });
  };
  return (
    <>
      <form onSubmit={submit}>
        {choices.length > 0 ? (
          <select class="code" aria-label={name} value={text} onChange={edit}>
            {[...new Set([...choices, shown])].map((choice) => (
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
            onInput={edit}
          />
        )}
        <button type="submit" disabled={draft === null || isBusy}>
          Save
        </button>
      </form>
      <Failure text={failure} />
      {proposed !== null && (
        <ConfirmChange
          setting={setting}
          value={proposed}
          run={() => apply(proposed)}
          onClose={() => setProposed(null)}
        />
      )}
    </>
  );
}

function ConfirmChange(props: {
  setting: Setting;
  value: string;
  run: Change;
  onClose: () => void;
}) {
  const { setting, value, run, onClose } = props;
  const { name, isSecret, version } = setting;
  const hasPlan = name === "replication-factor";
  const path = `/v1/cluster/replication-factor?count=${encodeURIComponent(value)}&dryRun=true`;
  const plan = useLoaded<DryRunResult>(
    async () => (hasPlan ? requestJson("POST", path) : { isPossible: true, effect: "" }),
    [path, version],
  );
  const isAllowed = plan.data?.isPossible === true;
  return (
    <Confirm
      title={`Change ${name}?`}
      confirmLabel="Save"
      isAllowed={isAllowed}
      run={run}
      onClose={onClose}
    >
      {!isSecret && (
        <p>
          From <code>{shownValue(setting, setting.value)}</code> to{" "}
          <code>{shownValue(setting, value)}</code>.
        </p>
      )}
      <p>{RISKS.get(name)}</p>
      {hasPlan && <DryRunPreview plan={plan} />}
    </Confirm>
  );
}
