// Tests which trees a pinned state retains when values are loaded and offloaded while it exists.
import { Buffer } from "node:buffer";
import { expect, test } from "vitest";
import { viewOf } from "../../base/bytes.ts";
import { SnapshotLoader } from "../snapshots/snapshot-loader.ts";
import { ColdKeyspace } from "../testing/cold-keyspace.ts";
import { load, push, save, SEEDS, transfer } from "../testing/cold-snapshots.ts";

const KEYS = Array.from({ length: 20 }, (_, at) => `{list}${at}`);

function append(keyspace: ColdKeyspace, elements: number): void {
  keyspace.writeIndex++;
  for (const key of KEYS) push(keyspace, 0, key, Buffer.from(key.padEnd(100, ".")), elements);
}

function filled(options: ConstructorParameters<typeof ColdKeyspace>[0] = SEEDS): ColdKeyspace {
  const keyspace = new ColdKeyspace(options);
  keyspace.offloadsAutomatically = false;
  append(keyspace, 200);
  return keyspace;
}

/** Loads all lists, offloads them again, and returns the bytes of the retained nodes. */
function reload(keyspace: ColdKeyspace): number {
  for (const key of KEYS) {
    const ref = keyspace.find(0, viewOf(Buffer.from(key)), 0, key.length);
    expect(keyspace.isTree(ref)).toBe(true);
  }
  keyspace.offloadAll();
  keyspace.store.nodes.freeSome(Infinity);
  return keyspace.store.nodes.heldBytes;
}

test("a snapshot retains no unchanged tree that is offloaded", async () => {
  const keyspace = filled();
  const digest = keyspace.digest(true);
  const saving = save(keyspace, () => reload(keyspace));
  expect([reload(keyspace), reload(keyspace)]).toEqual([0, 0]);
  expect(load(keyspace, await saving).digest(true)).toBe(digest);
});

test("a snapshot retains a changed tree once, however often it is loaded", async () => {
  const keyspace = filled();
  const digest = keyspace.digest(true);
  keyspace.offloadAll();
  const sending = transfer(keyspace, { afterPiece: () => reload(keyspace) });
  append(keyspace, 1);
  const heldBytes = reload(keyspace);
  append(keyspace, 1);
  expect([reload(keyspace), reload(keyspace)]).toEqual([heldBytes, heldBytes]);
  expect((await sending).target.digest(true)).toBe(digest);
});

test("each of two snapshots keeps its own version of a reloaded tree", async () => {
  const keyspace = filled();
  const snapshots = [0, 1].map(() => {
    const digest = keyspace.digest(true);
    reload(keyspace);
    const saving = save(keyspace);
    append(keyspace, 1);
    reload(keyspace);
    return { digest, saving };
  });
  for (const { digest, saving } of snapshots)
    expect(load(keyspace, await saving).digest(true)).toBe(digest);
});

test("a snapshot keeps the trees of keys with equal hashes until it has written them", async () => {
  const options = { ...SEEDS, hash: () => 1 };
  const [keyspace, target] = [filled(options), new ColdKeyspace(options)];
  const digest = keyspace.digest(true);
  const [stream, loader] = [keyspace.pin(), new SnapshotLoader(target)];
  for (const buffer = Buffer.alloc(16_384); ; reload(keyspace)) {
    await stream.prepare();
    const length = stream.next(buffer);
    if (length === 0) break;
    loader.add(buffer.subarray(0, length));
    // This reuses the nodes that have been freed.
    push(keyspace, 1, `other${keyspace.writeIndex++}`, Buffer.alloc(100), 200);
  }
  loader.finish();
  expect(target.digest(true)).toBe(digest);
});
