// Modal dialogs based on the native `dialog` element, which handles focus and the Escape key.
import type { ComponentChildren } from "preact";
import { useLayoutEffect, useRef } from "preact/hooks";
import { type Change, ignoreRepeatedClick, useAction } from "./action.ts";
import { Icon } from "./icon.tsx";
import { Failure } from "./states.tsx";

/** A modal dialog that is open as long as it is rendered. */
export function Dialog({
  title,
  children,
  onClose,
}: {
  title: string;
  children: ComponentChildren;
  onClose: () => void;
}) {
  const element = useRef<HTMLDialogElement>(null);
  useLayoutEffect(() => {
    ignoreRepeatedClick();
    element.current?.showModal();
  }, []);
  return (
    <dialog ref={element} onClose={onClose} aria-label={title}>
      <header>
        <h2>{title}</h2>
        <button type="button" class="quiet icon" aria-label="Close" onClick={onClose}>
          <Icon name="close" />
        </button>
      </header>
      {children}
    </dialog>
  );
}

/** A dialog that confirms an action. It closes after the change, or shows its error. */
export function Confirm({
  title,
  confirmLabel,
  children,
  run,
  onClose,
  isAllowed = true,
}: {
  title: string;
  /** The label of the confirm button, which names the action. */
  confirmLabel: string;
  children: ComponentChildren;
  run: Change;
  onClose: () => void;
  isAllowed?: boolean;
}) {
  const { isBusy, failure, ...action } = useAction("inline");
  // A change continues after its dialog is closed, and must not close the next one when it ends.
  const isClosed = useRef(false);
  const close = (): void => {
    if (!isClosed.current) onClose();
    isClosed.current = true;
  };
  const submit = async (event: Event): Promise<void> => {
    event.preventDefault();
    if (isAllowed && (await action.run(run))) close();
  };
  return (
    <Dialog title={title} onClose={close}>
      <form onSubmit={(event) => void submit(event)}>
        {children}
        <Failure text={failure} />
        <footer>
          <button type="button" disabled={isBusy} onClick={close}>
            Cancel
          </button>
          <button class="primary" type="submit" disabled={isBusy || !isAllowed}>
            {isBusy ? "Working…" : confirmLabel}
          </button>
        </footer>
      </form>
    </Dialog>
  );
}
