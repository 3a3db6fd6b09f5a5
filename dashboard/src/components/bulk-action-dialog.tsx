// The dialog for bulk actions on all keys with a prefix. It sends one request after another until
// the action is complete or stopped.
/* oxlint-disable no-accumulating-spread -- state of a few fields */
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { requestJson, messageOf } from "../api.ts";
import { formatSize } from "../format.ts";
import { isPattern, prefixOf } from "../key-filter.ts";
import { useAction } from "./action.ts";
import { Dialog } from "./dialog.tsx";
import { Failure } from "./states.tsx";
import { Text } from "./text.tsx";

const ACTIONS = { count: "Count", measure: "Measure size", expire: "Expire", delete: "Delete" };
type Action = keyof typeof ACTIONS;

interface BulkAction {
  readonly action: Action;
  readonly prefix: string;
  /** The TTL in seconds, as typed. */
  readonly ttl: string;
}

interface Progress {
  readonly keys: number;
  readonly bytes: number;
  readonly done: number;
  readonly cursor: string | null;
}

interface Run extends Progress {
  readonly action: Action;
  readonly end: "complete" | "stopped" | "failed" | null;
}

const changesKeys = (action: Action): boolean => action === "delete" || action === "expire";

/** Unlike `pluralize`, this does not round millions. */
const keysText = (keys: number): string =>
  `${keys.toLocaleString("en")} key${keys === 1 ? "" : "s"}`;

function textOf({ action, keys, bytes, done, end }: Run): string {
  const suffixes = {
    count: "",
    measure: `, ${formatSize(bytes)}`,
    expire: " will expire",
    delete: " deleted",
  };
  const text = keysText(keys) + suffixes[action];
  // The request that failed may have changed more keys.
  if (end === "failed") return `${text}, and possibly more,`;
  return end === "stopped" ? `${text}; stopped at ${Math.floor(done * 100)}%` : text;
}

/** A request in flight is not aborted, because only its response says what it has changed. */
async function runBulkAction(
  db: number,
  { action, prefix, ttl }: BulkAction,
  isStopped: () => boolean,
  show: (run: Run) => void,
): Promise<Run> {
  const job = { action, prefix, ...(action === "expire" && { ttl: Number(ttl) }) };
  let run: Run = { action, keys: 0, bytes: 0, done: 0, cursor: "0", end: null };
  try {
    while (run.cursor !== null && !isStopped()) {
      show(run);
      const body = { ...job, cursor: run.cursor };
      const next: Progress = await requestJson("POST", `/v1/prefix?db=${db}`, body);
      run = { ...run, ...next, keys: run.keys + next.keys, bytes: run.bytes + next.bytes };
    }
  } catch (error) {
    show((run = { ...run, end: "failed" }));
    const report = changesKeys(action) ? `${textOf(run)} before this error: ` : "";
    throw new Error(report + messageOf(error), { cause: error });
  }
  show((run = { ...run, end: run.cursor === null ? "complete" : "stopped" }));
  return run;
}

/**
 * Submitting the form only counts or measures. A separate button changes the keys that were
 * counted. Closing the dialog stops the action.
 */
export function BulkActionDialog(props: {
  db: number;
  filter: string;
  onChange: () => void;
  onClose: () => void;
}) {
  const { db, filter, onChange, onClose } = props;
  const prefix = prefixOf(filter);
  const [job, setJob] = useState<BulkAction>({
    action: "count",
    prefix: prefix ?? "",
    ttl: "3600",
  });
  const [run, setRun] = useState<Run | null>(null);
  const { isBusy, failure, ...action } = useAction("inline");
  const now = useRef({ isStopped: false, isClosed: false }).current;
  useLayoutEffect(() => () => void (now.isClosed = true), []);
  const start = (name: Action): void =>
    void action.run(async () => {
      now.isStopped = false;
      const isStopped = (): boolean => now.isStopped || now.isClosed;
      const running = runBulkAction(db, { ...job, action: name }, isStopped, setRun);
      const last = await running.finally(() => changesKeys(name) && onChange());
      return now.isClosed && changesKeys(name) ? textOf(last) : null;
    });
  const preview = job.action === "measure" ? "measure" : "count";
  const submit = (event: Event): void => {
    event.preventDefault();
    start(preview);
  };
  const edit = (next: BulkAction): void => {
    setJob(next);
    setRun(null);
  };
  const counted = run?.action === "count" && run.end === "complete" ? run.keys : 0;
  return (
    <Dialog title={`Bulk action in database ${db}`} onClose={onClose}>
      <form onSubmit={submit}>
        {prefix === null && <p class="note">The filter is a pattern. Enter a prefix instead.</p>}
        <BulkActionFields job={job} setJob={edit} isLocked={isBusy} />
        {run !== null && <progress aria-label="Progress" value={run.done} />}
        {run !== null && run.end !== "failed" && <p role="status">{textOf(run)}</p>}
        <Failure text={run === null ? null : failure} />
        {changesKeys(job.action) && counted > 0 && (
          <Confirmation job={job} keys={counted} onConfirm={() => start(job.action)} />
        )}
        <footer>
          <button type="button" disabled={!isBusy} onClick={() => (now.isStopped = true)}>
            Stop
          </button>
          <button class="primary" type="submit" disabled={isBusy}>
            {ACTIONS[preview]}
          </button>
        </footer>
      </form>
    </Dialog>
  );
}

function Confirmation(props: { job: BulkAction; keys: number; onConfirm: () => void }) {
  const { job, keys, onConfirm } = props;
  return (
    <section class="overtaken" aria-label="Confirmation">
      <p>
        Every key that starts with{" "}
        <b class="code">
          <Text value={job.prefix} />
        </b>{" "}
        will {job.action === "delete" ? "be deleted" : `expire in ${job.ttl} s`}, regardless of its
        type, and even if it was added after the count. This cannot be undone.
      </p>
      <button type="button" class="danger" onClick={onConfirm}>
        {ACTIONS[job.action]} {keysText(keys)}
      </button>
    </section>
  );
}

function BulkActionFields(props: {
  job: BulkAction;
  setJob: (job: BulkAction) => void;
  isLocked: boolean;
}) {
  const { job, setJob, isLocked } = props;
  return (
    <>
      <label>
        Key prefix
        <input
          autofocus
          required={changesKeys(job.action)}
          readOnly={isLocked}
          value={job.prefix}
          onInput={(event) => setJob({ ...job, prefix: event.currentTarget.value })}
        />
      </label>
      {isPattern(job.prefix) && <p class="note">In a prefix, * and ? match only themselves.</p>}
      <label>
        Action
        <select
          disabled={isLocked}
          value={job.action}
          onChange={(event) => setJob({ ...job, action: event.currentTarget.value as Action })}
        >
          {Object.entries(ACTIONS).map(([action, name]) => (
            <option key={action} value={action}>
              {name}
            </option>
          ))}
        </select>
      </label>
      {job.action === "expire" && (
        <label>
          Time to live (seconds)
          <input
            type="number"
            required
            min={1}
            disabled={isLocked}
            value={job.ttl}
            onInput={(event) => setJob({ ...job, ttl: event.currentTarget.value })}
          />
        </label>
      )}
      {changesKeys(job.action) && <p class="note">Count the keys first, and then confirm.</p>}
    </>
  );
}
