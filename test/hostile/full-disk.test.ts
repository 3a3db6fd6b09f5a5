// Tests a full disk: writes fail with a clear error, reads continue, no acknowledged write is lost,
// and writes resume automatically when space is freed. Requires permission to mount a small file
// system.
import { spawnSync } from "node:child_process";
import { closeSync, openSync, truncateSync, writeFileSync, writeSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { codeOf } from "../../src/base/errors.ts";
import { KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import { show } from "../support/reply.ts";
import { MIB } from "./attack-harness.ts";
import { repeats } from "../support/scale.ts";

/** The disk space available for the data. */
const DATA_SPACE_MIB = 170;
/** The size of a file that represents other users of the disk. The test shrinks it in steps. */
const BALLAST_MIB = 100;
const STEP_MIB = 20;
/** The server checks for free space every second. */
const STEP_MS = 3_000;
/**
 * Writes resume when there is space for another WAL segment, which is 1/16 of the initial free
 * space.
 */
const SEGMENT_MIB = DATA_SPACE_MIB / 16;
const VALUE = Buffer.alloc(MIB, "v");

function run(command: string, ...args: string[]): boolean {
  return spawnSync(command, args, { stdio: "ignore" }).status === 0;
}

/** Mounting requires root, and some containers do not allow it. */
function canMount(): boolean {
  const lab = new Lab();
  const directory = lab.freshDirectory("mount");
  const mounted = run("mount", "-t", "tmpfs", "-o", "size=1m", "tmpfs", directory);
  if (mounted) run("umount", directory);
  else process.stderr.write("\nSKIPPED: a full disk (no right to mount a small one)\n");
  void lab.close();
  return mounted;
}

describe.skipIf(!canMount())("a full disk", () => {
  let lab: Lab;
  let disk: string;

  beforeEach(() => {
    lab = new Lab();
    disk = lab.freshDirectory("disk");
  });

  afterEach(async () => {
    const directory = disk;
    run("umount", "-l", directory);
    await lab.close();
  });

  test.each([...repeats(1), 4])("loses no acknowledged write with %i shards", async (shards) => {
    const size = `size=${DATA_SPACE_MIB + BALLAST_MIB}m`;
    if (!run("mount", "-t", "tmpfs", "-o", size, "tmpfs", disk)) throw new Error("cannot mount");
    const ballast = join(disk, "ballast");
    writeFileSync(ballast, Buffer.alloc(BALLAST_MIB * MIB));
    const server = await KvorumServer.start(lab, { data: join(disk, "data"), shards, nodes: 1 });
    let acknowledged = 0;
    let [refusal, small] = ["", ""];
    await server.with(async (connection) => {
      for (let refusals = 0; acknowledged < DATA_SPACE_MIB;) {
        const reply = await connection.call("SET", `key:${acknowledged}`, VALUE);
        if (reply.kind === "error") {
          refusal = show(reply);
          // Once the disk stays full, a small write is refused in the same way.
          if (++refusals >= 2) small = await connection.send("INCR", "small");
          if (small === refusal || refusals === 5) break;
          // A snapshot that ran out of space frees its partial output, so wait and retry.
          await sleep(STEP_MS);
        } else {
          acknowledged++;
          refusals = 0;
        }
      }
      expect(refusal).toMatch(/^-\w+ .*disk/i);
      for (let key = 0; key < acknowledged; key++) {
        expect(await connection.send("STRLEN", `key:${key}`)).toBe(`:${VALUE.length}`);
      }
      expect(small).toBe(refusal);
      // The space that is free now is kept for the next snapshot.
      let availableMib = 0;
      let ballastMib = BALLAST_MIB;
      // Space that is freed gradually must not be consumed by work that does not let writes resume.
      while ((await connection.send("SET", "again", "1")) !== "+OK") {
        expect(availableMib).toBeLessThan(SEGMENT_MIB + STEP_MIB);
        availableMib += STEP_MIB;
        ballastMib -= STEP_MIB;
        truncateSync(ballast, ballastMib * MIB);
        await sleep(STEP_MS);
      }
    });
    expect(server.program.exitStatus).toBeNull();
    await server.kill();
    await server.restart();
    await server.with(async (connection) => {
      for (let key = 0; key < acknowledged; key++) {
        expect(await connection.send("STRLEN", `key:${key}`)).toBe(`:${VALUE.length}`);
      }
      expect(await connection.send("GET", "again")).toBe('"1"');
    });
    await server.kill();
  });

  test("accepts writes again after a restart and the deletion of a third of the keys", async () => {
    if (!run("mount", "-t", "tmpfs", "-o", "size=64m", "tmpfs", disk))
      throw new Error("cannot mount");
    const server = await KvorumServer.start(lab, { data: join(disk, "data"), shards: 1, nodes: 1 });
    const send = (...words: (string | Buffer)[]): Promise<string> =>
      server.with((connection) => connection.send(...words));
    let keys = 0;
    for (let refusals = 0; refusals < 2;) {
      if ((await send("SET", `key:${keys}`, VALUE)) === "+OK") keys++;
      else await sleep(++refusals * 1_000);
    }
    await server.kill();
    await server.restart();
    for (let key = 0; key < keys / 3; key++) expect(await send("DEL", `key:${key}`)).toBe(":1");
    await expect.poll(() => send("SET", "again", VALUE), { timeout: 20_000 }).toBe("+OK");
    await server.kill();
  });

  test("answers large and concurrent writes that do not fit", async () => {
    if (!run("mount", "-t", "tmpfs", "-o", "size=80m", "tmpfs", disk))
      throw new Error("cannot mount");
    const server = await KvorumServer.start(lab, { data: join(disk, "data"), shards: 4, nodes: 1 });
    const send = (...words: (string | Buffer)[]): Promise<string> =>
      server.with((connection) => connection.send(...words));
    expect(await send("SET", "large", Buffer.alloc(64 * MIB, "v"))).toMatch(/^-MISCONF /);
    // This script runs for so long that it moves to a thread.
    const script = "for i = 1, 2e7 do end return redis.call('SET', KEYS[1], ('v'):rep(60e6))";
    expect(await send("EVAL", script, "1", "large")).toMatch(/^-MISCONF /);
    const writes = Array.from({ length: 100 }, (_, key) => send("SET", `key:${key}`, VALUE));
    const errors = (await Promise.all(writes)).filter((reply) => reply !== "+OK");
    expect(errors.filter((error) => !error.startsWith("-MISCONF "))).toEqual([]);
    expect(errors.length).toBeLessThan(100);
    expect(await send("DBSIZE")).toBe(`:${100 - errors.length}`);
    await server.kill();
  });

  // During the idle time, the WAL preallocates none, one or both of its first files.
  test.each([0, 300, 1_500])(
    "that fills up after %i ms accepts writes again when a little space is freed",
    { timeout: 60_000 },
    async (idleMs) => {
      const isMounted = run("mount", "-t", "tmpfs", "-o", "size=300m", "tmpfs", disk);
      if (!isMounted) throw new Error("cannot mount");
      const ballast = join(disk, "ballast");
      const server = await KvorumServer.start(lab, {
        data: join(disk, "data"),
        shards: 4,
        nodes: 1,
      });
      await server.with(async (connection) => {
        let writes = 0;
        const write = (): Promise<string> => connection.send("SET", `key:${writes++ % 12}`, VALUE);
        for (let key = 0; key < 12; key++) expect(await write()).toBe("+OK");
        await sleep(idleMs);
        const ballastBytes = fillUp(ballast);
        while ((await write()) === "+OK") expect(writes).toBeLessThan(400);
        truncateSync(ballast, ballastBytes - 25 * MIB);
        await expect.poll(write, { timeout: 20_000 }).toBe("+OK");
      });
      await server.kill();
    },
  );
});

/**
 * Fills the remaining space incrementally, because the server may also use some. Returns the number
 * of bytes written.
 */
function fillUp(path: string): number {
  const file = openSync(path, "w");
  let bytes = 0;
  try {
    for (;;) bytes += writeSync(file, VALUE);
  } catch (error) {
    if (codeOf(error) !== "ENOSPC") throw error;
  } finally {
    closeSync(file);
  }
  return bytes;
}
