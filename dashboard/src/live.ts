// What the node tells once a second, and the minutes before: everything that moves on the page.
import { batch, computed, signal } from "@preact/signals";
import { ApiError, ask } from "./api.ts";
import type { StateReport } from "../../src/server/report/types.ts";

/** Figures that are drawn over time. */
export const FIGURES = [
  "commandsPerSecond",
  "inputBytesPerSecond",
  "outputBytesPerSecond",
  "loopBusyRatio",
  "residentBytes",
  "dataBytes",
  "clients",
] as const;
type Figure = (typeof FIGURES)[number];

/** Columns of equal length. */
export type History = Readonly<Record<"atMs" | Figure, readonly number[]>>;

const HISTORY_MAX = 900;
const RETRY_MS = 1500;
/** Without news for so long the node is gone, even if the connection seems open. */
const SILENCE_MS = 5000;

/** The latest; null before the first. */
export const state = signal<StateReport | null>(null);
/** How the node is reached; `refused`: it answers, but this user may not see its state. */
export const link = signal<"connecting" | "live" | "lost" | "refused">("connecting");
/** When the last news came, by this browser's clock; 0 before the first. */
export const heardAtMs = signal(0);
/** The last quarter of an hour, of all nodes together. */
export const history = signal<History>(emptyHistory());
/** The node this page comes from. */
export const self = computed(() => state.value?.cluster.nodes.find(({ isSelf }) => isSelf) ?? null);

let source: EventSource | null = null;
let timer: ReturnType<typeof setTimeout> | undefined;
/** Rises with each end of a connection. */
let turn = 0;

/** Follows the node until {@link unfollow}, through its restarts. */
export function follow(): void {
  unfollow();
  source = new EventSource("/v1/events");
  source.addEventListener("state", (event: MessageEvent<string>) => {
    watchSilence();
    const next = JSON.parse(event.data) as StateReport;
    batch(() => {
      if (link.value !== "live") void loadHistory();
      link.value = "live";
      heardAtMs.value = Date.now();
      state.value = next;
      history.value = extended(history.value, next);
    });
  });
  source.addEventListener("error", () => void retry());
  watchSilence();
}

/** Ends the connection. */
export function unfollow(): void {
  turn++;
  clearTimeout(timer);
  source?.close();
  source = null;
}

function watchSilence(): void {
  clearTimeout(timer);
  timer = setTimeout(() => void retry(), SILENCE_MS);
}

async function retry(): Promise<void> {
  unfollow();
  const mine = turn;
  const silence = new Promise<boolean>((resolve) => {
    setTimeout(() => resolve(false), RETRY_MS);
  });
  const isRefused = await Promise.race([isStateRefused(), silence]);
  // Meanwhile somebody may have logged out.
  if (mine !== turn) return;
  link.value = isRefused ? "refused" : "lost";
  if (isRefused) state.value = null;
  timer = setTimeout(follow, RETRY_MS);
}

/** A stream that ends does not say why: a request does. */
async function isStateRefused(): Promise<boolean> {
  try {
    await ask("GET", "/v1/state");
    return false;
  } catch (error) {
    return error instanceof ApiError && error.code === "NOPERM";
  }
}

/** What the node remembers from before the page was opened. */
async function loadHistory(): Promise<void> {
  try {
    const past = await ask<History>("GET", "/v1/history?of=cluster");
    history.value = past;
  } catch {
    // Charts begin now instead.
  }
}

function emptyHistory(): History {
  return Object.fromEntries(["atMs", ...FIGURES].map((name) => [name, []])) as unknown as History;
}

function extended(past: History, next: StateReport): History {
  const now: Readonly<Record<"atMs" | Figure, number>> = { atMs: next.atMs, ...next.totals };
  const columns = Object.entries(past).map(([name, values]) => [
    name,
    [...values.slice(1 - HISTORY_MAX), now[name as Figure]],
  ]);
  return Object.fromEntries(columns) as History;
}
