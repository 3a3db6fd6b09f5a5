// The console's commands and their replies. They are kept only in memory, because they may contain
// secrets.
import { signal } from "@preact/signals";
import { errorReplyOf, type Reply, requestJson } from "./api.ts";
import { splitArgs, toText } from "./bytes.ts";
import { navigate, route } from "./router.ts";

/** A line that was entered. Its outcome is null while it waits or runs. */
export interface Entry {
  readonly id: number;
  readonly db: string;
  readonly line: string;
  readonly outcome: Outcome | null;
  readonly controller: AbortController;
}

type Outcome = ({ readonly reply: Reply } | { readonly failure: string }) & {
  readonly usec?: number;
};

/** What a command would destroy, for its confirmation. */
export interface Danger {
  readonly title: string;
  readonly label: string;
  readonly effect: string;
}

const ENTRIES_MAX = 200;
const DATABASE = /^(?:\d|1[0-5])$/;
const OK: Outcome = { reply: { type: "status", value: "OK" } };

export const entries = signal<readonly Entry[]>([]);
/** The lines that were entered, for recall. */
export const lines = signal<readonly string[]>([]);
let lastId = 0;
/** Commands run in order, as on a connection. */
let previous: Promise<void> = Promise.resolve();

/** The database in the URL. The server rejects an invalid one. */
export function database(): string {
  return route.value.parameters.get("db") ?? "0";
}

/** Returns the lowercase words of a line, without a `KV.ONCE` prefix, or none if it is invalid. */
function wordsOf(line: string): string[] {
  try {
    const words = splitArgs(line).map((word) => toText(word).toLowerCase());
    return words[0] === "kv.once" ? words.slice(2) : words;
  } catch {
    // Running the line reports the invalid quoting.
    return [];
  }
}

/** Returns what a line would do, if that affects all keys or all clients. */
export function dangerOf(line: string, db: string): Danger | null {
  const [name, ...rest] = wordsOf(line);
  const deletes = (what: string, title = "Delete all keys?"): Danger => ({
    title,
    label: "Delete all",
    effect: `${what} will be deleted on all nodes. This cannot be undone.`,
  });
  if (name === "flushall") return deletes("All keys in all databases");
  if (name === "flushdb") return deletes(`All keys in database ${db}`);
  if (name === "function" && rest[0] === "flush")
    return deletes("All function libraries", "Delete all functions?");
  if (name === "ft.drop" || (name === "ft.dropindex" && rest[1] === "dd"))
    return deletes("The index and all of its documents", "Delete the documents?");
  if (name === "swapdb") {
    const effect = `Databases ${rest.join(" and ")} will exchange their keys for all clients.`;
    return { title: "Swap the databases?", label: "Swap", effect };
  }
  if (name !== "shutdown") return null;
  const effect = "The node that serves this page will stop, and the dashboard cannot start it.";
  return { title: "Stop this node?", label: "Stop", effect };
}

/** Runs a line after those that were entered before it. */
export function enter(line: string, db: string): void {
  if (lines.value.at(-1) !== line) lines.value = [...lines.value, line];
  const [name, ...rest] = wordsOf(line);
  if (name === "clear" && rest.length === 0) {
    entries.value = entries.value.filter(({ outcome }) => outcome === null);
    return;
  }
  const entry: Entry = { id: ++lastId, db, line, outcome: null, controller: new AbortController() };
  const { length } = entries.value;
  const kept = entries.value.filter(
    (each, at) => each.outcome === null || at > length - ENTRIES_MAX,
  );
  entries.value = [...kept, entry];
  if (name === "select") finish(entry, select(rest));
  else previous = previous.then(async () => finish(entry, await outcomeOf(entry)));
}

/** Cancels a command, so that one that blocks takes no element later. */
export function cancel(entry: Entry): void {
  entry.controller.abort();
  finish(entry, { failure: "Canceled. If the command had started, it may have taken effect." });
}

/** Only the first outcome of an entry counts. */
function finish({ id }: Entry, outcome: Outcome): void {
  const at = entries.value.findIndex((each) => each.id === id && each.outcome === null);
  if (at >= 0) entries.value = entries.value.with(at, { ...entries.value[at]!, outcome });
}

function select([db = "", ...others]: readonly string[]): Outcome {
  if (!DATABASE.test(db) || others.length > 0)
    return { failure: "SELECT requires a database number from 0 to 15." };
  navigate("console", db === "0" ? {} : { db });
  return OK;
}

async function outcomeOf({ db, line, controller }: Entry): Promise<Outcome> {
  const startedMs = performance.now();
  try {
    const path = `/v1/command?${new URLSearchParams({ db })}`;
    const body = { command: splitArgs(line) };
    const reply = await requestJson<Reply>("POST", path, body, controller.signal);
    return { reply, usec: (performance.now() - startedMs) * 1000 };
  } catch (error) {
    return { failure: errorReplyOf(error) };
  }
}
