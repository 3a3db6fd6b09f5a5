// `--repair` of `kvorum check` and `kvorum convert`: discards corrupt keys and lists them.
import { type LostKeys, repairDirectory } from "../cluster/data-dir/repair-directory.ts";
import { nodeClock } from "../platform/system/node-clock.ts";
import { NodeDisk } from "../platform/system/node-disk.ts";
import { nodeScheduler } from "../platform/system/node-scheduler.ts";
import { ProgressLine } from "../terminal/progress-line.ts";
import { quoted, readableText } from "../terminal/reply-format.ts";

/** The size of the value cache during a repair. */
const CACHE_BYTES = 256 * 1024 * 1024;
const SHOWN_BYTES_MAX = 200;

/** The help text of `--repair`. */
export const REPAIR_HELP =
  "first discard the keys that are corrupt on disk (single-node clusters only)";

/** A {@link LostKeys} in the form that `--json` prints. Values are Base64-encoded. */
export interface LostKeysJson extends Omit<LostKeys, "keys" | "values"> {
  readonly keys: readonly string[];
  readonly values: readonly (string | null)[];
}

/**
 * Discards the corrupt keys of a data directory. Each loss is printed before it becomes permanent:
 * to standard output, or to standard error if `isJson` is set.
 */
export async function repair(directory: string, isJson: boolean): Promise<LostKeysJson[]> {
  using progress = new ProgressLine();
  const all: LostKeysJson[] = [];
  const onLoss = (loss: LostKeys): void => {
    const values = loss.values.map((value) => value?.toString("base64") ?? null);
    all.push({ ...loss, keys: loss.keys.map(readableText), values });
    progress.end();
    (isJson ? process.stderr : process.stdout).write(lossText(loss));
  };
  const onProgress = (done: number): void => progress.show("scanning for corruption", done);
  const host = { disk: new NodeDisk(), clock: nodeClock, scheduler: nodeScheduler };
  await repairDirectory({ ...host, cacheBytes: CACHE_BYTES, onProgress, onLoss }, directory);
  return all;
}

function lossText({ database, slot, count, keys, values, elements }: LostKeys): string {
  const lines = keys.map((key, at) => {
    const line = `key ${quoted(key)} in database ${database}`;
    if (elements === 0) return `nothing: an index of ${line} was rebuilt`;
    if (elements !== undefined) return `${elements} of the elements of ${line}`;
    const value = values[at]!;
    if (value === null) return line;
    const shown = quoted(value.subarray(0, SHOWN_BYTES_MAX));
    const more = value.length > SHOWN_BYTES_MAX ? `... (${value.length} bytes)` : "";
    return `${line}; its value may have been ${shown}${more}`;
  });
  const rest = count - keys.length;
  const noun = rest === 1 ? "key" : "keys";
  if (rest > 0) lines.push(`${rest} unreadable ${noun} of slot ${slot} in database ${database}`);
  return lines.map((line) => `LOST ${line}\n`).join("");
}
