// Injects thousands of faults into the files of a node with the disk engine. Each fault must be
// reported by `kvorum check` or be harmless, and no corrupt value may be returned to a client.
import { beforeAll, beforeEach, expect, test } from "vitest";
import { ColdNode, valueOf } from "../testing/cold-node.ts";
import { SimRandom } from "../../platform/simulated/sim-random.ts";
import { counts } from "../../../test/support/scale.ts";

const KEYS = 40;
/** The maximum size of a value log entry in this test, whose keys have one or two digits. */
const ENTRY_BYTES_MAX = 214;
const CUTS = 40;

interface FileFault {
  readonly path: string;
  /** The offset of the byte in which a bit is flipped, or at which the file is truncated. */
  readonly at: number;
}

const random = new SimRandom(33);
const node = new ColdNode();
/** The digests of the intact data, by shard. */
let intactDigests: string[] = [];

beforeAll(async () => {
  await node.start();
  await node.fill(KEYS);
  await node.splitShard();
  await node.save();
  await node.run("set", "late", "in the log alone");
  intactDigests = digests();
  await node.kill();
});

beforeEach(() => node.restoreFiles());

const isLog = (path: string): boolean => path.includes("/log/");
const isValues = (path: string): boolean => path.endsWith(".values");
/** The reserve file is excluded, because it only occupies space and is never read. */
const isOther = (path: string): boolean =>
  !isLog(path) && !isValues(path) && path !== "/data/reserve";

function filesWhere(isWanted: (path: string) => boolean): string[] {
  return [...node.files.keys()].filter(isWanted);
}

function sizeOf(path: string): number {
  return node.files.get(path)!.length;
}

function digests(): string[] {
  return [...node.node.shards.values()].map(({ replica }) => replica.keyspace.digest());
}

function flip({ path, at }: FileFault): void {
  node.storage.flipBit(path, at, random.between(0, 7));
}

function cut({ path, at }: FileFault): void {
  node.storage.putFile(path, node.files.get(path)!.subarray(0, at));
}

/** Injects several faults together, and returns those that `check` does not report. */
async function unnoticed(faults: readonly FileFault[], damage: typeof flip): Promise<FileFault[]> {
  for (const each of faults) damage(each);
  const { findings, log } = await node.check();
  node.restoreFiles();
  const texts = findings.map(({ message }) => message);
  // A torn write at the end of the WAL also counts as reported.
  if (log.cut !== null) texts.push(log.cut.file);
  return faults.filter(({ path, at }) => {
    // WAL faults are injected one at a time, and if nothing of the WAL is left, no file is
    // reported.
    if (isLog(path)) return texts.length === 0;
    const about = texts.filter((text) => text.includes(path));
    return !about.some((text) => !isValues(path) || damage === cut || isEntryAt(text, at));
  });
}

/** Whether a message refers to the entry that contains the byte at `at`. */
function isEntryAt(text: string, at: number): boolean {
  const offset = Number(/at offset (\d+)/.exec(text)?.[1]);
  return offset <= at && at < offset + ENTRY_BYTES_MAX;
}

/** Starts the node with all these faults, and returns its digests. */
async function digestsWith(faults: Iterable<FileFault>, damage: typeof flip): Promise<string[]> {
  for (const each of faults) damage(each);
  await node.start();
  return digests();
}

test("bit flips throughout the small files and snapshots are reported or harmless", async () => {
  const rounds = sizeOf("/data/kvorum.json");
  const harmless: FileFault[] = [];
  for (let round = 0; round < rounds; round++) {
    const faults = filesWhere(isOther).map((path) => {
      const step = Math.max(1, sizeOf(path) / rounds);
      return { path, at: Math.floor(round * step) };
    });
    const there = faults.filter(({ path, at }) => at < sizeOf(path));
    harmless.push(...(await unnoticed(there, flip)));
  }
  // This file is recreated if it is corrupt.
  expect(new Set(harmless.map(({ path }) => path))).toEqual(new Set(["/data/addresses.json"]));
  expect(await digestsWith(harmless, flip)).toEqual(intactDigests);
});

test(`a bit flip in every ${counts.valueBitFlipStride}th value byte is caught`, async () => {
  const harmless: FileFault[] = [];
  let done = 0;
  const longest = Math.max(...filesWhere(isValues).map(sizeOf));
  // Only one fault per file, because a corrupt leaf hides the corruption of its values.
  for (let at = 0; at < longest; at += counts.valueBitFlipStride) {
    const faults = filesWhere(isValues).map((path) => ({ path, at }));
    const there = faults.filter(({ path }) => at < sizeOf(path));
    harmless.push(...(await unnoticed(there, flip)));
    done += there.length;
  }
  // The files may contain garbage from keys that have migrated to the other shard.
  expect(harmless.length).toBeLessThan(done / 2);
  expect(await digestsWith(harmless, flip)).toEqual(intactDigests);
});

test("bit flips throughout the WAL are reported or harmless", async () => {
  const harmless: FileFault[] = [];
  for (const path of filesWhere(isLog)) {
    const end = node.files.get(path)!.findLastIndex((byte) => byte !== 0);
    for (let at = 0; at <= end; at += counts.walBitFlipStride) {
      harmless.push(...(await unnoticed([{ path, at }], flip)));
    }
  }
  expect(await digestsWith(harmless, flip)).toEqual(intactDigests);
});

test.each([
  { what: "values", isWanted: isValues },
  { what: "small files and snapshots", isWanted: isOther },
  { what: "the WAL", isWanted: isLog },
])("truncated files are reported or harmless: $what", async ({ isWanted }) => {
  const harmless = new Map<string, FileFault>();
  for (let round = CUTS; round >= 0; round--) {
    const faults = filesWhere(isWanted).map((path) => {
      return { path, at: Math.floor((round * (sizeOf(path) - 1)) / CUTS) };
    });
    // A report about one WAL file proves nothing about another, so test them separately.
    const groups = isWanted === isLog ? faults.map((damage) => [damage]) : [faults];
    for (const group of groups) {
      for (const damage of await unnoticed(group, cut)) harmless.set(damage.path, damage);
    }
  }
  expect(await digestsWith(harmless.values(), cut)).toEqual(intactDigests);
});

const REFUSAL = /a value in \/data\/values\/shard-[12]\/\d+\.values is corrupt/;

const MISSING = /value log file \/data\/values\/shard-[12]\/\d+\.values is missing/;

/** Returns the value of a key, or the error that reading it throws. */
function valueOrError(key: string): string {
  try {
    return node.read(key);
  } catch (error) {
    return String(error);
  }
}

test("a read returns the correct value, or an error that identifies the file", async () => {
  for (let byte = 0; byte < ENTRY_BYTES_MAX; byte += 5) {
    // Corrupt approximately every second entry.
    for (const path of filesWhere(isValues)) {
      for (let at = byte; at < sizeOf(path); at += 2 * ENTRY_BYTES_MAX) flip({ path, at });
    }
    await node.start();
    const answers = Array.from({ length: KEYS }, (_, key) => valueOrError(`key:${key}`));
    const others = answers.filter((answer, key) => answer !== valueOf(key));
    expect(others.length).toBeGreaterThan(KEYS / 4);
    expect(others.filter((answer) => !REFUSAL.test(answer))).toEqual([]);
    node.restoreFiles();
  }
});

test("a read of a corrupt value is rejected, and the node keeps serving", async () => {
  const path = filesWhere(isValues).find((each) => each.includes("shard-2"))!;
  for (let at = 0; at < sizeOf(path); at += ENTRY_BYTES_MAX / 2) flip({ path, at });
  await node.start();
  const replies: string[] = [];
  for (let key = 0; key < KEYS; key++) replies.push(await node.run("get", `key:${key}`));
  const refused = replies.filter((reply) => reply.startsWith("-ERR a key's value is corrupt"));
  const right = replies.filter((reply, key) => reply.includes(valueOf(key)));
  expect(refused.length).toBeGreaterThan(KEYS / 4);
  expect(refused.length + right.length).toBe(KEYS);
  expect(await node.run("set", "another", "1")).toBe("+OK\r\n");
});

test("never returns the value of another key after the newest files were deleted", async () => {
  for (const path of filesWhere(isValues)) node.storage.names.remove(path);
  await node.start();
  // These values are as long as the lost ones, so they get the same offsets.
  for (let key = 0; key < KEYS; key++) await node.run("set", `new:${key}`, valueOf(key));
  await node.save();
  const answers = Array.from({ length: KEYS }, (_, key) => valueOrError(`key:${key}`));
  expect(answers.filter((answer, key) => answer !== valueOf(key) && !MISSING.test(answer))).toEqual(
    [],
  );
  expect(answers.filter((answer) => MISSING.test(answer)).length).toBeGreaterThan(KEYS / 4);
});
