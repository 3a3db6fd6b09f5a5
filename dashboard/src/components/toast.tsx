// Toast notifications that report the success or failure of an action.
import { signal } from "@preact/signals";
import { Icon } from "./icon.tsx";

interface Toast {
  readonly id: number;
  readonly text: string;
  readonly isFailure: boolean;
}

const DONE_MS = 4000;
const FAILURE_MS = 10_000;
const toasts = signal<readonly Toast[]>([]);
let lastId = 0;

/** Shows a message for a few seconds. */
export function showToast(text: string, isFailure: boolean): void {
  const id = ++lastId;
  toasts.value = [...toasts.value.slice(-2), { id, text, isFailure }];
  setTimeout(() => drop(id), isFailure ? FAILURE_MS : DONE_MS);
}

function drop(id: number): void {
  toasts.value = toasts.value.filter((toast) => toast.id !== id);
}

/** The container in which toasts appear. */
export function Toasts() {
  return (
    <div class="toasts" aria-live="polite">
      {toasts.value.map(({ id, text, isFailure }) => (
        <p key={id} class={isFailure ? "toast bad" : "toast"}>
          <Icon name={isFailure ? "warning" : "check"} />
          <span>{text}</span>
          <button type="button" class="quiet icon" aria-label="Close" onClick={() => drop(id)}>
            <Icon name="close" />
          </button>
        </p>
      ))}
    </div>
  );
}
