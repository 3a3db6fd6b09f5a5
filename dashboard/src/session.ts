// The current login. Everything that the page holds belongs to that login, so the page is loaded
// again when it ends, and no other module has anything to reset.
import { type Signal, signal } from "@preact/signals";

/** The current user and login state, as returned by GET /v1/login. */
export interface Identity {
  readonly user: string | null;
  readonly mustLogIn: boolean;
  readonly canLogOut: boolean;
}

const ENDED_KEY = "kvorum-session-ended";

/** The current identity, or null until the node has reported it. */
export const identity: Signal<Identity | null> = signal<Identity | null>(null);

/** Whether this page was loaded because its session had ended. */
export const hasSessionEnded: boolean = sessionStorage.getItem(ENDED_KEY) !== null;
sessionStorage.removeItem(ENDED_KEY);

/** The tabs of a browser share the login. */
const otherTabs = new BroadcastChannel("kvorum-login");
otherTabs.addEventListener("message", () => restart());

/** Loads the page again after the node has rejected its session. The URL stays, to continue there. */
export function discardEndedSession(): void {
  sessionStorage.setItem(ENDED_KEY, "");
  location.reload();
}

/** Loads the start page in all tabs, because a URL can contain key names and typed text. */
export function discardLogin(): void {
  // oxlint-disable-next-line unicorn/require-post-message-target-origin -- A channel has none.
  otherTabs.postMessage(null);
  restart();
}

function restart(): void {
  location.replace(location.pathname);
}

// The Back button must not restore a page of an earlier login from the browser's cache.
addEventListener("pageshow", ({ persisted }) => {
  if (persisted) location.reload();
});
