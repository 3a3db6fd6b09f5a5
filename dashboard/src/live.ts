// The dashboard's live data: the state that the node streams once per second, and the status of
// that connection.
import { batch, computed, signal } from "@preact/signals";
import { ApiError, requestJson } from "./api.ts";
import type { StateReport } from "../../src/server/report/types.ts";

const RETRY_MS = 1500;
/** Without an event for this long, the connection counts as lost even if it is still open. */
const STREAM_TIMEOUT_MS = 5000;

/** The latest state, or null if there is none yet or the user may not see it. */
export const state = signal<StateReport | null>(null);
/**
 * The connection status. `refused` means that the node responds, but the user may not see its
 * state.
 */
export const connectionStatus = signal<"connecting" | "live" | "lost" | "refused">("connecting");
/** When the last state arrived, by the browser's clock, or 0 before the first one. */
export const lastStateAtMs = signal(0);
/** The node that serves this dashboard. */
export const self = computed(() => state.value?.cluster.nodes.find(({ isSelf }) => isSelf) ?? null);

let source: EventSource | null = null;
let timer: ReturnType<typeof setTimeout> | undefined;
/** Increases on each disconnect, so that an outdated retry can be detected. */
let generation = 0;

/** Subscribes to the node's state until {@link unsubscribeFromState}, and reconnects if the node restarts. */
export function subscribeToState(): void {
  unsubscribeFromState();
  source = new EventSource("/v1/events");
  source.addEventListener("state", (event: MessageEvent<string>) => {
    resetTimeout();
    const next = JSON.parse(event.data) as StateReport;
    batch(() => {
      connectionStatus.value = "live";
      lastStateAtMs.value = Date.now();
      state.value = next;
    });
  });
  source.addEventListener("error", () => void retry());
  resetTimeout();
}

/** Closes the stream and cancels any pending retry. */
export function unsubscribeFromState(): void {
  generation++;
  clearTimeout(timer);
  source?.close();
  source = null;
}

function resetTimeout(): void {
  clearTimeout(timer);
  timer = setTimeout(() => void retry(), STREAM_TIMEOUT_MS);
}

async function retry(): Promise<void> {
  unsubscribeFromState();
  const startGeneration = generation;
  const timeout = new Promise<boolean>((resolve) => {
    setTimeout(() => resolve(false), RETRY_MS);
  });
  const isForbidden = await Promise.race([isStateForbidden(), timeout]);
  // The user may have logged out during the wait.
  if (startGeneration !== generation) return;
  connectionStatus.value = isForbidden ? "refused" : "lost";
  if (isForbidden) state.value = null;
  timer = setTimeout(subscribeToState, RETRY_MS);
}

/**
 * `EventSource` does not report why it failed, so a normal request checks for missing permission.
 */
async function isStateForbidden(): Promise<boolean> {
  try {
    await requestJson("GET", "/v1/state");
    return false;
  } catch (error) {
    return error instanceof ApiError && error.code === "NOPERM";
  }
}
