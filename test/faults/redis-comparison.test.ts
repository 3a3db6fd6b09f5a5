// Runs the nemesis profile that compares a sharded cluster under faults with Redis 8.8.
import { expect, test } from "vitest";
import { parseOptions } from "../../sim/nemesis/options.ts";
import { runProfile } from "../../sim/nemesis/run.ts";
import { seedFor } from "../support/scale.ts";

const FLAGS = ["--profile", "redis", "--seconds", "20", "--seed", `${seedFor(1)}`];
const { profile, settings } = parseOptions(FLAGS)![0]!;

test.runIf(profile.isAvailable!())(
  "a sharded cluster replies like Redis during migrations, splits and kills",
  { timeout: 600_000 },
  async () => {
    expect(await runProfile(profile, settings)).toEqual([]);
  },
);
