// A disk that is full: writes are refused in words, reads go on, nothing acknowledged is lost, and
// writes resume by themselves when there is room. Anchors, section 6, item 21. Needs the right to
// mount a small file system.
import { spawnSync } from "node:child_process";
import { closeSync, openSync, statfsSync, truncateSync, writeFileSync, writeSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { codeOf } from "../../src/base/errors.ts";
import { KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import { show } from "../support/reply.ts";
import { MIB } from "./arena.ts";

/** For the data. */
const ROOM_MIB = 170;
/** What others have on the disk, and give back piece by piece. */
const BALLAST_MIB = 100;
const STEP_MIB = 20;
/** The server looks for room every second. */
const STEP_MS = 3_000;
/** The log goes on when the disk has room for one more of its files: a 16th of what was free. */
const SEGMENT_MIB = ROOM_MIB / 16;
const VALUE = Buffer.alloc(MIB, "v");

function run(command: string, ...args: string[]): boolean {
  return spawnSync(command, args, { stdio: "ignore" }).status === 0;
}

/** Mounting needs root, and is not allowed in every container. */
function canMount(): boolean {
  const lab = new Lab();
  const folder = lab.freshFolder("mount");
  const mounted = run("mount", "-t", "tmpfs", "-o", "size=1m", "tmpfs", folder);
  if (mounted) run("umount", folder);
  else process.stderr.write("\nSKIPPED: a full disk (no right to mount a small one)\n");
  void lab.close();
  return mounted;
}

describe.skipIf(!canMount())("a full disk", () => {
  let lab: Lab;
  let disk: string;

  beforeEach(() => {
    lab = new Lab();
    disk = lab.freshFolder("disk");
  });

  afterEach(async () => {
    const folder = disk;
    run("umount", "-l", folder);
    await lab.close();
  });

  test.each([1, 4])("with %i shards loses nothing", async (shards) => {
    const size = `size=${ROOM_MIB + BALLAST_MIB}m`;
    if (!run("mount", "-t", "tmpfs", "-o", size, "tmpfs", disk)) throw new Error("cannot mount");
    const ballast = join(disk, "ballast");
    writeFileSync(ballast, Buffer.alloc(BALLAST_MIB * MIB));
    const server = await KvorumServer.start(lab, { data: join(disk, "data"), shards, nodes: 1 });
    let acknowledged = 0;
    let refusal = "";
    await server.with(async (connection) => {
      for (let refusals = 0; acknowledged < ROOM_MIB;) {
        const reply = await connection.call("SET", `key:${acknowledged}`, VALUE);
        if (reply.kind === "error") {
          refusal = show(reply);
          if (++refusals === 2) break;
          // A snapshot that ran out of room gives back what it took.
          await sleep(STEP_MS);
        } else {
          acknowledged++;
          refusals = 0;
        }
      }
      expect(refusal).toMatch(/^-\w+ .*disk/i);
      for (let key = 0; key < acknowledged; key++) {
        expect(await connection.ask("STRLEN", `key:${key}`)).toBe(`:${VALUE.length}`);
      }
      expect(await connection.ask("INCR", "small")).toBe(refusal);
      let roomMib = freeMib(disk);
      let ballastMib = BALLAST_MIB;
      // Room that comes by and by must not be used up by what does not help.
      while ((await connection.ask("SET", "again", "1")) !== "+OK") {
        expect(roomMib).toBeLessThan(SEGMENT_MIB + STEP_MIB);
        roomMib += STEP_MIB;
        ballastMib -= STEP_MIB;
        truncateSync(ballast, ballastMib * MIB);
        await sleep(STEP_MS);
      }
    });
    expect(server.program.ending).toBeNull();
    await server.kill();
    await server.restart();
    await server.with(async (connection) => {
      for (let key = 0; key < acknowledged; key++) {
        expect(await connection.ask("STRLEN", `key:${key}`)).toBe(`:${VALUE.length}`);
      }
      expect(await connection.ask("GET", "again")).toBe('"1"');
    });
    await server.kill();
  });

  // The log gets its first files ready meanwhile: none, one, or both.
  test.each([0, 300, 1_500])(
    "that fills up after %i ms goes on when there is a little room",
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
        const write = (): Promise<string> => connection.ask("SET", `key:${writes++ % 12}`, VALUE);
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

/** Takes the room that is left, by and by: the server may take some, too. Returns the bytes. */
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

function freeMib(folder: string): number {
  const { bavail, bsize } = statfsSync(folder);
  return (bavail * bsize) / MIB;
}
