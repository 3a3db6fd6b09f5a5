// Tests that a snapshot reuses the images of leaves that are loaded or offloaded while it runs.
import { expect, test } from "vitest";
import { ColdKeyspace } from "../testing/cold-keyspace.ts";
import { load, save, SEEDS } from "../testing/cold-snapshots.ts";
import { KeyspaceTester } from "../testing/keyspace-tester.ts";

/** Each hash tag gets one leaf with space for more keys. */
const TAGS = 200;
const KEYS_PER_TAG = 8;

function filled(): { keyspace: ColdKeyspace; tester: KeyspaceTester } {
  const keyspace = new ColdKeyspace(SEEDS);
  const tester = new KeyspaceTester(keyspace);
  keyspace.offloadsAutomatically = false;
  keyspace.writeIndex++;
  for (let key = 0; key < TAGS * KEYS_PER_TAG; key++)
    tester.put(0, `{${key % TAGS}}${Math.floor(key / TAGS)}`, "v".repeat(key % 300), 1e12 + key);
  return { keyspace, tester };
}

/** Returns the bytes of images and values that a snapshot writes if `change` follows its start. */
async function writtenDuring(keyspace: ColdKeyspace, change: () => void): Promise<number> {
  const digest = load(keyspace, await save(keyspace)).digest(true);
  const { writtenBytes } = keyspace.log;
  const saving = save(keyspace);
  keyspace.writeIndex++;
  change();
  expect(load(keyspace, await saving).digest(true)).toBe(digest);
  const bytes = keyspace.log.writtenBytes - writtenBytes;
  expect(load(keyspace, await save(keyspace)).digest(true)).toBe(keyspace.digest(true));
  return bytes;
}

test.each<[string, (tester: KeyspaceTester, tag: string) => void]>([
  ["gain a key", (tester, tag) => tester.put(0, `${tag}new`, "new")],
  ["lose a key", (tester, tag) => tester.remove(0, `${tag}1`)],
  ["get a new value", (tester, tag) => tester.put(0, `${tag}1`, "new")],
])("a snapshot writes nothing for cold leaves that %s after its start", async (_, change) => {
  for (const isOffloadedAgain of [false, true]) {
    const { keyspace, tester } = filled();
    keyspace.offloadAll();
    const bytes = await writtenDuring(keyspace, () => {
      for (let tag = 0; tag < TAGS; tag++) change(tester, `{${tag}}`);
      if (isOffloadedAgain) keyspace.offloadAll();
    });
    expect(bytes).toBe(0);
  }
});

test("a snapshot has the pinned keys of cold leaves that split after its start", async () => {
  const { keyspace, tester } = filled();
  keyspace.offloadAll();
  const bytes = await writtenDuring(keyspace, () => {
    for (let key = 0; key < TAGS * 30; key++) tester.put(0, `{${key % TAGS}}new${key}`, "new");
  });
  expect(bytes).toBeGreaterThan(0);
});

test("a snapshot writes nothing for leaves that are only offloaded after its start", async () => {
  const { keyspace } = filled();
  const digest = keyspace.digest(true);
  const saving = save(keyspace);
  keyspace.writeIndex++;
  keyspace.offloadAll();
  const loaded = load(keyspace, await saving);
  expect(keyspace.log.writtenBytes).toBe(0);
  expect(loaded.digest(true)).toBe(digest);
});
