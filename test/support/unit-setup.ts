// Runs before each file of in-process tests.
import { takeCoverage } from "node:v8";
import { configureGlobal } from "fast-check";
import { changeLimits } from "../../src/base/limits/limits.ts";
import { enableStrictChecks } from "../../src/base/testing/strict-checks.ts";
import { loadSearch } from "../../src/cluster/search/loaded-engine.ts";
import { propertyRuns } from "./scale.ts";

/** The default of fast-check. */
const PROPERTY_RUNS = 100;

// Files share their worker, so the previous one may have left lowered limits behind.
changeLimits({});
enableStrictChecks();
configureGlobal(propertyRuns(PROPERTY_RUNS));
// Simulated nodes cannot wait for an import, which takes real time.
await loadSearch();

// Vitest kills a worker after this message. Without c8, `takeCoverage` does nothing.
if (!process.listeners("message").some(({ name }) => name === "saveCoverage")) {
  process.prependListener("message", function saveCoverage(message: { type?: string }) {
    if (message.type === "stop") takeCoverage();
  });
}
