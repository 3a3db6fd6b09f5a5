// Runs before each file of in-process tests.
import { configureGlobal } from "fast-check";
import { enableStrictChecks } from "../../src/base/testing/strict-checks.ts";
import { propertyRuns } from "./scale.ts";

/** The default of fast-check. */
const PROPERTY_RUNS = 100;

enableStrictChecks();
configureGlobal(propertyRuns(PROPERTY_RUNS));
