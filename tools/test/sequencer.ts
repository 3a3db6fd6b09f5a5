// Starts the longest test files first, so that no core waits for one of them at the end of a step.
import { BaseSequencer, type TestSpecification } from "vitest/node";

/**
 * Files that take long although they are small. Without the times of an earlier run, as in CI,
 * vitest orders files by size.
 */
const LONG_FILES: readonly string[] = [
  "sim/faults/zones.sim.test.ts",
  "sim/injected-bugs.sim.test.ts",
  "sim/run/run.sim.test.ts",
  "sim/upgrade/rolling-upgrade.sim.test.ts",
  "test/docs/examples.test.ts",
  "test/faults/redis-comparison.test.ts",
  "test/paths/edits.test.ts",
  "test/paths/paths.test.ts",
  "test/upgrade/data-directory.test.ts",
  "test/upgrade/split-data.test.ts",
];

function isLong({ moduleId }: TestSpecification): boolean {
  return LONG_FILES.some((path) => moduleId.endsWith(`/${path}`));
}

/** Keeps the files of each project together, because only they can share a worker. */
export class LongFirstSequencer extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const sorted = await super.sort(files);
    return [...new Set(sorted.map(({ project }) => project))].flatMap((project) =>
      sorted
        .filter((file) => file.project === project)
        .toSorted((one, other) => Number(isLong(other)) - Number(isLong(one))),
    );
  }
}
