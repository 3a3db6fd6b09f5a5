// The control: with a bug planted, the seeds that found it find it again, or others do. A simulator
// that finds nothing any more would be quiet too.
import { afterEach, describe, expect, test } from "vitest";
import { plant } from "./run/planting.ts";
import { playSeed } from "./run/play.ts";
import { FOUND_BY, type FoundBy } from "./planted-seeds.ts";

/** A change of the product may change what happens in a seed: then so many others are tried. */
const OTHERS_MAX = 30;

/** The first seed that finds the bug: its own by its rule, others by any. Null: none does. */
async function finder({ rule, ...play }: FoundBy): Promise<number | null> {
  const others = Array.from({ length: OTHERS_MAX }, (_, at) => at + 1);
  for (const seed of new Set([play.seed, ...others])) {
    const { findings } = await playSeed({ ...play, seed });
    if (findings.some((finding) => seed !== play.seed || finding.rule === rule)) return seed;
  }
  return null;
}

afterEach(() => plant(""));

describe("planted bugs", () => {
  test.each(Object.entries(FOUND_BY))("%s is found", async (bug, found) => {
    plant(bug);
    const seed = await finder(found);
    expect(seed).not.toBeNull();
    if (seed !== found.seed) console.warn(`${bug}: write seed ${seed} into planted-seeds.ts`);
  });

  test("an unknown name is refused", () => {
    expect(() => plant("nothing")).toThrow('there is no planted bug "nothing"');
  });
});
