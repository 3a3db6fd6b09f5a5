// Runs the actions that change something: once at a time, and with a report of their outcome.
import { useEffect, useRef, useState } from "preact/hooks";
import { failureOf } from "../api.ts";
import { showToast } from "./toast.tsx";

/**
 * Makes a change, and resolves with a sentence that says what the server did, or with null if the
 * page shows that itself. It rejects if the change failed.
 */
export type Change = () => Promise<string | null>;

/** The result of {@link useAction}. */
export interface Action {
  readonly isBusy: boolean;
  /** The error of the last change, if the component shows errors itself. */
  readonly failure: string | null;
  /** Resolves with whether the change succeeded. It is not made while another one is running. */
  readonly run: (change: Change) => Promise<boolean>;
}

/** Two clicks within this time and distance are a double click. */
const DOUBLE_CLICK = { ms: 500, pixels: 5 };
let lastClick: MouseEvent | null = null;
let actingClick: MouseEvent | null = null;

function isRepeat(first: MouseEvent, second: MouseEvent): boolean {
  const pixels = Math.hypot(second.clientX - first.clientX, second.clientY - first.clientY);
  return second.timeStamp - first.timeStamp < DOUBLE_CLICK.ms && pixels < DOUBLE_CLICK.pixels;
}

addEventListener(
  "click",
  (event) => {
    // The keyboard's clicks have no position.
    if (event.detail === 0) return;
    // A click elsewhere ends a double click.
    if (actingClick === null || !isRepeat(actingClick, event))
      [lastClick, actingClick] = [event, null];
    else {
      event.preventDefault();
      event.stopPropagation();
    }
  },
  { capture: true },
);

addEventListener(
  "keydown",
  (event) => {
    // A key press ends a double click.
    lastClick = actingClick = null;
    // A key that is held down would otherwise open a confirmation and also accept it.
    const isText = event.target instanceof HTMLTextAreaElement;
    if (event.repeat && event.key === "Enter" && !isText) event.preventDefault();
  },
  { capture: true },
);

/** Ignores the rest of a double click, which could hit a button that has moved under the pointer. */
export function ignoreRepeatedClick(): void {
  actingClick = lastClick;
}

/** @param errors Whether errors go to a toast, or to `failure` while the component is shown. */
export function useAction(errors: "toast" | "inline" = "toast"): Action {
  const [isBusy, setBusy] = useState(false);
  const [failure, setFailure] = useState<string | null>(null);
  const now = useRef({ isBusy: false, isShown: true }).current;
  useEffect(() => () => void (now.isShown = false), []);
  const run = async (change: Change): Promise<boolean> => {
    if (now.isBusy) return false;
    ignoreRepeatedClick();
    setBusy((now.isBusy = true));
    setFailure(null);
    try {
      const report = await change();
      if (report !== null) showToast(report, false);
      return true;
    } catch (error) {
      if (errors === "inline" && now.isShown) setFailure(failureOf(error));
      else showToast(failureOf(error), true);
      return false;
    } finally {
      setBusy((now.isBusy = false));
    }
  };
  return { isBusy, failure, run };
}
