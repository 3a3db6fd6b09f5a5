// The time until a key or an element expires, updated every second.
import { signal } from "@preact/signals";
import { formatDuration } from "../format.ts";

const tick = signal(0);
setInterval(() => tick.value++, 1000);

/** Shows the time until `endMs` after the words in `lead`. */
export function Countdown({ endMs, lead = "" }: { endMs: number; lead?: string }) {
  // Reading the signal subscribes to it.
  void tick.value;
  const seconds = (endMs - Date.now()) / 1000;
  return <>{seconds > 0 ? lead + formatDuration(Math.ceil(seconds)) : "Expired"}</>;
}
