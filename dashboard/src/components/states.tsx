// A hook that loads data, and components for the loading, error and empty states.
import type { ComponentChildren } from "preact";
import { useCallback, useEffect, useMemo, useRef, useState } from "preact/hooks";
import { messageOf } from "../api.ts";

/** The result of {@link useLoaded}: the latest data, the latest error, and a function to reload. */
export interface Loaded<T> {
  readonly data: T | null;
  readonly failure: string | null;
  readonly reload: () => void;
}

const NOTHING = { data: null, failure: null, inputs: null };

/**
 * Loads data on mount, when `inputs` change, and every `everyMs` if that is given. It never returns
 * the data of other inputs.
 */
export function useLoaded<T>(
  load: () => Promise<T>,
  inputs: readonly unknown[] = [],
  everyMs = 0,
): Loaded<T> {
  const [result, setResult] = useState<Omit<Loaded<T>, "reload"> & { inputs: unknown }>(NOTHING);
  const current = useMemo(() => inputs, inputs);
  const [round, setRound] = useState(0);
  const reload = useCallback(() => setRound((last) => last + 1), []);
  useEffect(() => {
    let isWanted = true;
    let timer: ReturnType<typeof setTimeout> | undefined;
    const show = (next: Parameters<typeof setResult>[0]): void => {
      if (!isWanted) return;
      setResult(next);
      // The period starts after the response. Otherwise slow responses would all be dropped.
      if (everyMs > 0) timer = setTimeout(reload, everyMs);
    };
    load().then(
      (data) => show({ data, failure: null, inputs: current }),
      // Keep showing the previous data after an error.
      (error: unknown) =>
        show((last) => ({
          data: last.inputs === current ? last.data : null,
          failure: messageOf(error),
          inputs: current,
        })),
    );
    return () => {
      isWanted = false;
      clearTimeout(timer);
    };
  }, [current, round]);
  const { data, failure } = result.inputs === current ? result : NOTHING;
  return { data, failure, reload };
}

/** Renders the data if it is available, and the error or loading message otherwise. */
export function LoadedView<T>({
  loaded,
  children,
}: {
  loaded: Loaded<T>;
  children: (data: T) => ComponentChildren;
}) {
  const { data, failure, reload } = loaded;
  return (
    <>
      {failure !== null && (
        <p class="failure" role="alert">
          {failure}{" "}
          <button type="button" class="link" onClick={reload}>
            Try again
          </button>
        </p>
      )}
      {data !== null && children(data)}
      {data === null && failure === null && <Loading text="Loading…" />}
    </>
  );
}

/** The error of an action. It scrolls into view, because a dialog can be higher than a phone. */
export function Failure({ text }: { text: string | null }) {
  const element = useRef<HTMLParagraphElement>(null);
  useEffect(() => void element.current?.scrollIntoView({ block: "nearest" }), [text]);
  if (text === null) return null;
  return (
    <p ref={element} class="failure" role="alert">
      {text}
    </p>
  );
}

/** The placeholder until the first data arrives. */
export function Loading({ text, isFailed = false }: { text: string; isFailed?: boolean }) {
  return (
    <p class={`loading${isFailed ? " failed" : ""}`} role="status">
      {text}
    </p>
  );
}

/** The placeholder for an empty result, with an optional hint. */
export function Empty({ title, children }: { title: string; children?: ComponentChildren }) {
  return (
    <div class="empty">
      <strong>{title}</strong>
      {children !== undefined && <p>{children}</p>}
    </div>
  );
}
