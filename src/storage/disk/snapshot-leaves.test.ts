// Tests a local snapshot whose scan pauses at a leaf that it must write as separate records.
import { expect, test } from "vitest";
import { ColdKeyspace } from "../testing/cold-keyspace.ts";
import { load, save, SEEDS } from "../testing/cold-snapshots.ts";
import { KeyspaceTester } from "../testing/keyspace-tester.ts";

const KEYS = Array.from({ length: 4_000 }, (_, key) => `{t}${key}`);

test.each([
  { isCold: false, pause: 1 },
  { isCold: false, pause: 2 },
  { isCold: true, pause: 1 },
  { isCold: true, pause: 2 },
])("all keys are found if leaves merge during the snapshot: %o", async ({ isCold, pause }) => {
  const keyspace = new ColdKeyspace(SEEDS);
  const tester = new KeyspaceTester(keyspace);
  keyspace.offloadsAutomatically = false;
  keyspace.writeIndex++;
  for (const key of KEYS) tester.put(0, key, key);
  if (isCold) keyspace.offloadAll();
  let count = 0;
  const chunks = await save(keyspace, () => {
    if (++count !== pause) return;
    keyspace.writeIndex++;
    for (const [at, key] of KEYS.entries()) if (at % 3 !== 0) tester.remove(0, key);
  });
  const loaded = new KeyspaceTester(load(keyspace, chunks));
  expect(KEYS.filter((key) => loaded.read(0, key)?.value !== key)).toEqual([]);
});

test("the snapshot can be loaded if a chunk ends before a mostly deleted leaf", async () => {
  const keyspace = new ColdKeyspace(SEEDS);
  const tester = new KeyspaceTester(keyspace);
  const keys = Array.from({ length: 4_000 }, (_, key) => `{${Math.floor(key / 100)}}${key}`);
  keyspace.offloadsAutomatically = false;
  keyspace.writeIndex++;
  // The one key that stays in each slot often does not fit in the rest of a chunk.
  for (const [at, key] of keys.entries())
    tester.put(0, key, "v".repeat(at % 100 === 0 ? 900 : 1 + ((at / 100) | 0)));
  const digest = keyspace.digest(true);
  const saving = save(keyspace);
  keyspace.writeIndex++;
  for (const [at, key] of keys.entries()) if (at % 100 !== 0) tester.remove(0, key);
  expect(load(keyspace, await saving).digest(true)).toBe(digest);
});
