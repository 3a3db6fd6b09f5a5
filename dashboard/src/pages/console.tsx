// The Console page, which runs commands like redis-cli. It has a history, completion and syntax
// help from COMMAND DOCS, and shows replies by type.
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import { docsOf, loadDocs, matchingDocs, type CommandDoc } from "../command-docs.ts";
import {
  cancel,
  dangerOf,
  database,
  enter,
  entries,
  type Entry,
  lines,
} from "../console-transcript.ts";
import { formatMicros } from "../format.ts";
import { Confirm } from "../components/dialog.tsx";
import { ReplyView } from "../components/reply-view.tsx";
import { showToast } from "../components/toast.tsx";

const SUGGESTIONS_MAX = 8;

/** Shows the transcript and the prompt. */
export function Console() {
  const end = useRef<HTMLDivElement>(null);
  const [unconfirmed, setUnconfirmed] = useState<{ line: string; db: string } | null>(null);
  const db = database();
  // A confirmation is void in another database.
  const danger = unconfirmed?.db === db ? dangerOf(unconfirmed.line, db) : null;
  useEffect(() => void end.current?.scrollIntoView({ block: "end" }), [entries.value]);
  useEffect(() => setUnconfirmed(null), [db]);
  useLayoutEffect(() => () => entries.peek().forEach(cancel), []);
  const submit = (line: string): void => {
    if (dangerOf(line, database()) === null) enter(line, database());
    else setUnconfirmed({ line, db: database() });
  };
  const confirm = async (): Promise<null> => {
    enter(unconfirmed!.line, db);
    return null;
  };
  return (
    <div class="console">
      <div class="transcript" role="log" aria-label="Replies">
        {entries.value.length === 0 && (
          <p class="note">
            Run any command, such as <code>SET greeting Hello</code> or <code>INFO server</code>.
            Press Tab to complete a name and ↑ to recall earlier commands. Type <code>clear</code>{" "}
            to clear the screen.
          </p>
        )}
        {entries.value.map((entry) => (
          <EntryView key={entry.id} entry={entry} />
        ))}
        <div ref={end} />
      </div>
      <Prompt onEnter={submit} />
      {danger !== null && (
        <Confirm
          title={danger.title}
          confirmLabel={danger.label}
          run={confirm}
          onClose={() => setUnconfirmed(null)}
        >
          <p>{danger.effect}</p>
        </Confirm>
      )}
    </div>
  );
}

function EntryView({ entry }: { entry: Entry }) {
  const { db, line, outcome } = entry;
  return (
    <div class="entry">
      <p class="asked">
        <span class="prompt">{promptOf(db)}</span>
        <span>{line}</span>
        {outcome?.usec !== undefined && <span class="note">{formatMicros(outcome.usec)}</span>}
      </p>
      {outcome === null ? (
        <p class="note">
          Waiting…{" "}
          <button type="button" class="link" onClick={() => cancel(entry)}>
            Stop waiting
          </button>
        </p>
      ) : "reply" in outcome ? (
        <ReplyView {...outcome.reply} />
      ) : (
        <pre class="error">{outcome.failure}</pre>
      )}
    </div>
  );
}

function promptOf(db: string): string {
  return db === "0" ? "›" : `${db} ›`;
}

function Prompt({ onEnter }: { onEnter: (line: string) => void }) {
  const [line, setLine] = useState("");
  const [historyIndex, setHistoryIndex] = useState<number | null>(null);
  const input = useRef<HTMLInputElement>(null);
  useEffect(() => input.current?.focus(), []);
  useEffect(() => void loadDocs(line, SUGGESTIONS_MAX), [line]);
  const isNaming = !/\s$/.test(line) && docsOf(line) === null;
  const suggestions = isNaming ? matchingDocs(line).slice(0, SUGGESTIONS_MAX) : [];
  const known = docsOf(line);
  const recall = (step: number): void => {
    const next = Math.max(0, (historyIndex ?? lines.value.length) + step);
    const isPast = next >= lines.value.length;
    if (isPast && historyIndex === null) return;
    setHistoryIndex(isPast ? null : next);
    setLine(isPast ? "" : lines.value[next]!);
  };
  const onKeyDown = (event: KeyboardEvent): void => {
    // An input method uses these keys to choose among its candidates.
    if (event.isComposing) return;
    const [found] = suggestions;
    if (event.key === "Tab" && found !== undefined && line !== "") setLine(`${found.name} `);
    else if (event.key === "ArrowUp") recall(-1);
    else if (event.key === "ArrowDown") recall(1);
    else return;
    event.preventDefault();
  };
  const submit = (event: Event): void => {
    event.preventDefault();
    setHistoryIndex(null);
    setLine("");
    if (line.trim() !== "") onEnter(line);
  };
  return (
    <form class="prompt-line" onSubmit={submit}>
      {line !== "" && <Help known={known} suggestions={suggestions} onChoose={setLine} />}
      <label>
        <span class="prompt">{promptOf(database())}</span>
        <input
          ref={input}
          data-search
          aria-label="Command"
          placeholder="Type a command"
          value={line}
          onInput={(event) => setLine(event.currentTarget.value)}
          onKeyDown={onKeyDown}
          onPaste={rejectLines}
          autocomplete="off"
          autocapitalize="off"
          spellcheck={false}
        />
      </label>
      <button class="primary" type="submit">
        Run
      </button>
    </form>
  );
}

/** The input would join the lines with spaces, which would make them one different command. */
function rejectLines(event: ClipboardEvent): void {
  if (!/[\r\n]/.test(event.clipboardData?.getData("text").trimEnd() ?? "")) return;
  event.preventDefault();
  showToast("Paste one line at a time. In double quotes, write a line break as \\n.", true);
}

function Help({
  known,
  suggestions,
  onChoose,
}: {
  known: CommandDoc | null;
  suggestions: readonly CommandDoc[];
  onChoose: (line: string) => void;
}) {
  if (known !== null) {
    return (
      <p class="syntax">
        <code>
          <b>{known.name}</b> {known.syntax}
        </code>
        <span class="note">{known.summary}</span>
      </p>
    );
  }
  if (suggestions.length === 0) return null;
  return (
    <ul class="suggestions">
      {suggestions.map(({ name, summary }) => (
        <li key={name}>
          <button type="button" tabIndex={-1} onClick={() => onChoose(`${name} `)}>
            <b>{name}</b>
            <span class="note">{summary}</span>
          </button>
        </li>
      ))}
    </ul>
  );
}
