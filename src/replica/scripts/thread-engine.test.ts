// Tests when a script in a thread is aborted because replaying its writes takes too long.
import { expect, test } from "vitest";
import { RespWriter } from "../../resp/writer.ts";
import { ScriptRun } from "./script-run.ts";
import { SliceEnded, ThreadEngine } from "./thread-engine.ts";

const REPLAY_MS_MAX = 200;

/** Runs one slice for each replay time. Returns the slice that aborts the script, or -1. */
function abortingSlice(setupMs: number, replaysMs: readonly number[]): number {
  let nowMs = 0;
  const thread = { isIdle: false, end() {}, exchange: { wake() {}, wait: () => false } };
  const engine = new ThreadEngine(thread as never, { monotonicMs: () => nowMs } as never);
  return replaysMs.findIndex((ms) => {
    const methods = { abortReason: null, replay: () => (nowMs += ms), pause() {}, flushLog() {} };
    const host = Object.setPrototypeOf(methods, ScriptRun.prototype);
    engine.begin(REPLAY_MS_MAX);
    nowMs += setupMs;
    try {
      engine.run({ source: Buffer.from("") } as never, host, new RespWriter(1024));
    } catch (error) {
      if (!(error instanceof SliceEnded)) throw error;
    }
    return host.abortReason !== null;
  });
}

test.each([
  ["single stalls of the process", 0, [1, 900, 1, 900, 1], -1],
  ["a transaction that is slow before its script begins", 300, [1, 1, 1], -1],
  ["writes that keep growing", 0, [50, 150, 250, 260, 270], 3],
])("only writes abort a script: %s", (_, setupMs, replaysMs, slice) => {
  expect(abortingSlice(setupMs, replaysMs)).toBe(slice);
});
