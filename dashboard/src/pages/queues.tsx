// The Queues page: the job counts of each queue, and the jobs in each state, with actions for
// failed jobs.
import type { ComponentChildren } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { ApiError, requestJson } from "../api.ts";
import { toDisplayText } from "../bytes.ts";
import { formatTime, formatCount, pluralize, formatDuration } from "../format.ts";
import { useAction } from "../components/action.ts";
import { Confirm } from "../components/dialog.tsx";
import { Empty, type Loaded, LoadedView, useLoaded } from "../components/states.tsx";
import { Table } from "../components/table.tsx";
import { Text } from "../components/text.tsx";
import { navigate, linkTo, route } from "../router.ts";

const STATES = {
  waiting: "Waiting",
  delayed: "Delayed",
  running: "Running",
  retrying: "Retrying",
  failed: "Failed",
} as const;
type State = keyof typeof STATES;

type QueueSummary = Readonly<Record<State | "lateMs", number>> & {
  readonly name: string;
  readonly isPaused: boolean;
};

interface JobRow {
  readonly id: string;
  readonly originalId: string;
  readonly worker: string | null;
  readonly nextAttemptAtMs: number | null;
  readonly atMs: number;
  readonly text: string;
  readonly tries: number;
  readonly progress: string | null;
  readonly reason: string | null;
}

/** The database and the key prefix in which queues are looked up. */
type Scope = Readonly<Record<"db" | "prefix", string>>;

/** Selects the jobs that are listed. */
interface JobFilter {
  readonly scope: Scope;
  readonly queue: string;
  readonly state: State;
}

interface JobPage {
  readonly jobs: readonly JobRow[];
  readonly next: string | null;
}

const VERBS = ["Retry", "Remove"] as const;

interface JobAction {
  readonly verb: (typeof VERBS)[number];
  /** Null selects all failed jobs. */
  readonly job: JobRow | null;
}

const ALL_STATES = Object.keys(STATES) as State[];
const POLL_MS = 2000;
const PAGE = 50;
const TEXT_MAX = 120;
const LINES_MAX = 3;
const DATABASES = 16;

const pathOf = (queue: string): string => `/v1/queues/${encodeURIComponent(queue)}`;

const queryOf = (parameters: Record<string, string>): string =>
  new URLSearchParams(parameters).toString();

async function loadQueues(scope: Scope): Promise<QueueSummary[]> {
  const all: QueueSummary[] = [];
  for (let after: string | null = ""; after !== null;) {
    const path: string = `/v1/queues?${new URLSearchParams({ ...scope, after })}`;
    const page = await requestJson<{ queues: QueueSummary[]; next: string | null }>("GET", path);
    all.push(...page.queues);
    after = page.next;
  }
  return all;
}

/** A user who is limited to a key prefix may not read the list of the queues without one. */
function askForPrefix(error: unknown): never {
  if (!(error instanceof ApiError) || error.code !== "NOPERM" || "right" in error.fields)
    throw error;
  throw new Error(
    "You may not list these queues. If your user is limited to a key prefix, enter it above.",
  );
}

/** Shows all queues, and the jobs of the queue that is selected in the URL. */
export function Queues() {
  const { parameters } = route.value;
  const db = parameters.get("db") ?? "0";
  const prefix = parameters.get("prefix") ?? "";
  const scope = { db, prefix };
  const queue = parameters.get("queue");
  const state = ALL_STATES.find((each) => each === parameters.get("state")) ?? "failed";
  const loaded = useLoaded(() => loadQueues(scope).catch(askForPrefix), [db, prefix], POLL_MS);
  return (
    <div class="stack">
      <section class="panel" aria-label="Queues">
        <header>
          <h2>Queues</h2>
          <span class="grow" />
          <input
            key={prefix}
            class="queue-prefix"
            aria-label="Key prefix"
            placeholder="Key prefix"
            defaultValue={prefix}
            onChange={(event) => navigate("queues", { db, prefix: event.currentTarget.value })}
          />
          <select
            aria-label="Database"
            value={db}
            onChange={(event) => navigate("queues", { db: event.currentTarget.value, prefix })}
          >
            {Array.from({ length: DATABASES }, (_, each) => (
              <option key={each} value={each}>
                db {each}
              </option>
            ))}
          </select>
        </header>
        <LoadedView loaded={loaded}>
          {(queues) => <QueueTable scope={scope} queues={queues} onChange={loaded.reload} />}
        </LoadedView>
      </section>
      {queue !== null && (
        <Jobs
          key={`${queryOf(scope)} ${state} ${queue}`}
          filter={{ scope, queue, state }}
          queues={loaded}
        />
      )}
    </div>
  );
}

function QueueTable(props: {
  scope: Scope;
  queues: readonly QueueSummary[];
  onChange: () => void;
}) {
  const { scope, queues, onChange } = props;
  const { isBusy, run } = useAction();
  if (queues.length === 0) {
    return (
      <Empty title="No queues">
        A queue appears here after its first job is added:{" "}
        <code>await db.queue("mail").add(job)</code>. If your queues use the <code>prefix</code>{" "}
        option, enter the prefix above.
      </Empty>
    );
  }
  const toggle = async ({ name, isPaused }: QueueSummary): Promise<string> => {
    await requestJson("PATCH", `${pathOf(name)}?${queryOf(scope)}`, { isPaused: !isPaused });
    onChange();
    return `${isPaused ? "Resumed" : "Paused"} ${toDisplayText(name)}`;
  };
  // oxlint-disable-next-line no-map-spread -- cells of a row
  const rows = queues.map((each) => [
    <>
      <a
        href={linkTo("queues", {
          ...scope,
          queue: each.name,
          state: each.failed > 0 ? "failed" : "waiting",
        })}
      >
        <bdi>{toDisplayText(each.name)}</bdi>
      </a>{" "}
      {each.isPaused && <span class="badge strong">paused</span>}
    </>,
    each.waiting === 0 ? "–" : formatDuration(each.lateMs / 1000),
    ...ALL_STATES.map((state) => (
      <a
        key={state}
        class={state === "failed" && each.failed > 0 ? "bad" : undefined}
        href={linkTo("queues", { ...scope, queue: each.name, state })}
        aria-label={`${STATES[state]} in ${each.name}: ${each[state]}`}
      >
        {formatCount(each[state])}
      </a>
    )),
    <button
      key="pause"
      type="button"
      class="quiet"
      disabled={isBusy}
      onClick={() => void run(() => toggle(each))}
    >
      {each.isPaused ? "Resume" : "Pause"}
    </button>,
  ]);
  const columns = ["Queue", "#Oldest wait", ...ALL_STATES.map((state) => `#${STATES[state]}`), "#"];
  return <Table hasCards columns={columns} rows={rows} />;
}

async function loadJobs(
  { scope, queue, state }: JobFilter,
  after: string | null,
): Promise<JobPage> {
  // One more job shows whether there is a next page.
  const query = queryOf({
    ...scope,
    state,
    limit: `${PAGE + 1}`,
    ...(after !== null && { after }),
  });
  const { jobs, next } = await requestJson<JobPage>("GET", `${pathOf(queue)}/jobs?${query}`);
  return jobs.length > PAGE
    ? { jobs: jobs.slice(0, PAGE), next: jobs[PAGE - 1]!.id }
    : { jobs, next };
}

/** Retries or removes failed jobs, and says how many the server found. */
async function applyTo({ scope, queue }: JobFilter, { verb, job }: JobAction): Promise<string> {
  const path = `${pathOf(queue)}/failed/${verb.toLowerCase()}?${queryOf(scope)}`;
  const { count } = await requestJson<{ count: number }>("POST", path, {
    ids: job === null ? "all" : [job.id],
  });
  const done = verb === "Retry" ? "Queued" : "Removed";
  if (count === 0) {
    const gone =
      job === null
        ? "There are no failed jobs any more"
        : `Job ${job.originalId} is gone from the failed jobs`;
    throw new Error(`${gone}, so nothing was ${done.toLowerCase()}.`);
  }
  const what = job === null ? pluralize(count, "job") : `job ${job.originalId}`;
  return verb === "Retry" ? `${done} ${what} for retry` : `${done} ${what}`;
}

function Jobs({ filter, queues }: { filter: JobFilter; queues: Loaded<QueueSummary[]> }) {
  const { scope, queue, state } = filter;
  const after = route.value.parameters.get("after");
  const loaded = useLoaded(() => loadJobs(filter, after), [after], POLL_MS);
  const { jobs = [], next = null } = loaded.data ?? {};
  const pageAt = (id: string | null) => ({
    ...scope,
    queue,
    state,
    ...(id !== null && { after: id }),
  });
  const isPastEnd = after !== null && loaded.data?.jobs.length === 0;
  useEffect(() => {
    if (isPastEnd) location.replace(linkTo("queues", pageAt(null)));
  }, [isPastEnd]);
  const panel = useRef<HTMLElement>(null);
  const isLaidOut = loaded.data !== null && queues.data !== null;
  useEffect(() => void panel.current?.scrollIntoView({ block: "nearest" }), [isLaidOut]);
  const [asked, setAsked] = useState<JobAction | null>(null);
  const { isBusy, run } = useAction();
  const apply = (action: JobAction): Promise<string> =>
    applyTo(filter, action).finally(loaded.reload).finally(queues.reload);
  const choose = (action: JobAction): void => {
    if (action.verb === "Retry" && action.job !== null) void run(() => apply(action));
    else setAsked(action);
  };
  const renderActions = (job: JobRow | null) => (
    <span key={job?.id} class="unbroken">
      {VERBS.map((verb) => (
        <button
          key={verb}
          type="button"
          class="quiet"
          disabled={isBusy}
          onClick={() => choose({ verb, job })}
        >
          {job === null ? `${verb} all` : verb}
        </button>
      ))}
    </span>
  );
  return (
    <section ref={panel} class="panel jobs" aria-label="Jobs">
      <header>
        <h2>{STATES[state]} jobs</h2>
        <span class="note grow">
          in <Text value={queue} />, oldest first
        </span>
        {state === "failed" && jobs.length > 0 && renderActions(null)}
      </header>
      <LoadedView loaded={loaded}>
        {() => !isPastEnd && <JobTable state={state} jobs={jobs} renderActions={renderActions} />}
      </LoadedView>
      {next !== null && <PageButton label="Next page" parameters={pageAt(next)} />}
      {after !== null && <PageButton label="Back to the first page" parameters={pageAt(null)} />}
      {asked !== null && (
        <Confirm
          title={`${asked.verb} ${asked.job === null ? "all failed jobs" : "this job"}?`}
          confirmLabel={asked.verb}
          onClose={() => setAsked(null)}
          run={() => apply(asked)}
        >
          <Effect filter={filter} action={asked} queues={queues.data} />
        </Confirm>
      )}
    </section>
  );
}

function PageButton({ label, parameters }: { label: string; parameters: Record<string, string> }) {
  return (
    <button type="button" class="more" onClick={() => navigate("queues", parameters)}>
      {label}
    </button>
  );
}

function Effect(props: { filter: JobFilter; action: JobAction; queues: QueueSummary[] | null }) {
  const {
    filter: { scope, queue },
    action: { verb, job },
    queues,
  } = props;
  const failed = queues?.find(({ name }) => name === queue)?.failed;
  return (
    <>
      <p>
        {job === null ? "Every failed job" : `Job ${job.originalId}`} of the queue{" "}
        <b>
          <Text value={queue} />
        </b>{" "}
        in database {scope.db}
        {scope.prefix !== "" && (
          <>
            , with the key prefix{" "}
            <b>
              <Text value={scope.prefix} />
            </b>
            ,
          </>
        )}{" "}
        {verb === "Retry" ? "will run again." : "will be removed. This cannot be undone."}
      </p>
      {job !== null && (
        <p>
          <code>
            <Text value={job.text} max={TEXT_MAX} />
          </code>
        </p>
      )}
      {job === null && failed !== undefined && (
        <p>The queue now has {pluralize(failed, "failed job")}.</p>
      )}
    </>
  );
}

/** Shows an error with its line breaks. */
function Lines({ text }: { text: string | null }) {
  const [isExpanded, setExpanded] = useState(false);
  if (text === null) return <>–</>;
  const lines = text.trimEnd().replaceAll("\t", "    ").split(/\r?\n/);
  const shown = isExpanded ? lines : lines.slice(0, LINES_MAX);
  return (
    <div class="lines">
      {shown.map((line, at) => (
        <div key={at}>
          <Text value={line || " "} max={isExpanded ? Infinity : TEXT_MAX} />
        </div>
      ))}
      {shown.length < lines.length && (
        <button type="button" class="link" onClick={() => setExpanded(true)}>
          … show all {formatCount(lines.length)} lines
        </button>
      )}
    </div>
  );
}

function JobTable(props: {
  state: State;
  jobs: readonly JobRow[];
  renderActions: (job: JobRow) => ComponentChildren;
}) {
  const { state, jobs, renderActions } = props;
  if (jobs.length === 0) return <Empty title={`No ${state} jobs`} />;
  const text = (value: string | null) =>
    value === null ? "–" : <Text value={value} max={TEXT_MAX} />;
  const error = (job: JobRow) => <Lines key={job.id} text={job.reason} />;
  const columns: (readonly [string, (job: JobRow) => ComponentChildren])[] = [
    ["ID", (job) => <code class="unbroken">{job.originalId}</code>],
    [state === "failed" ? "Failed at" : "Due at", (job) => formatTime(job.atMs)],
    ["Data", (job) => <code key={job.id}>{text(job.text)}</code>],
  ];
  if (state !== "waiting" && state !== "delayed") columns.push(["#Attempts", (job) => job.tries]);
  if (state === "running") {
    columns.push(["Worker", (job) => text(job.worker)], ["Progress", (job) => text(job.progress)]);
  }
  if (state === "retrying") {
    columns.push(
      ["Next attempt", ({ nextAttemptAtMs: atMs }) => (atMs === null ? "–" : formatTime(atMs))],
      ["Last error", error],
    );
  }
  if (state === "failed") {
    columns.push(["Error", error], ["#", renderActions]);
  }
  const rows = jobs.map((job) => columns.map(([, cell]) => cell(job)));
  return <Table hasCards columns={columns.map(([title]) => title)} rows={rows} />;
}
