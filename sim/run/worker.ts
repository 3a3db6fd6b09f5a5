// The child process of the pool in pool.ts. It runs the seeds that it receives.
import { disableCollections } from "../../src/base/dropped-memory.ts";
import { injectBug } from "./inject-bug.ts";
import { runSeed } from "./run-seed.ts";
import type { SeedResult, SeedTask } from "./pool.ts";

disableCollections();
let currentSeed = 0;

function respond(message: SeedResult): void {
  process.send!(message);
}

process.on("message", (message) => {
  const task = message as SeedTask;
  currentSeed = task.seed;
  injectBug(task.bug);
  runSeed(task, new Set(task.without)).then(
    (report) => respond({ kind: "report", report }),
    (error: unknown) => {
      const text = error instanceof Error ? (error.stack ?? error.message) : String(error);
      respond({ kind: "error", seed: currentSeed, text });
    },
  );
});
process.on("disconnect", () => process.exit(0));
process.on("unhandledRejection", (reason) => {
  process.stderr.write(`seed ${currentSeed}: unhandled rejection\n`);
  throw reason;
});
