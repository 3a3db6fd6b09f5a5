// Tests an embedded database in a process whose thread pool is busy, or whose syncs are weak.
import { execFileSync } from "node:child_process";
import fs from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { afterAll, describe, expect, onTestFinished, test, vi } from "vitest";
import { limits } from "../../src/base/limits/limits.ts";
import { open } from "../../src/index.ts";
import { Lab } from "../support/lab.ts";

const lab = new Lab();
/** A write of this size always goes to the thread pool. */
const LARGE = "x".repeat(300_000);
const POLL = { timeout: 20_000 };

afterAll(() => lab.close());

async function openLogged() {
  const data = lab.freshDirectory("data");
  const messages: string[] = [];
  const db = await open(data, { report: (_level, message) => void messages.push(message) });
  onTestFinished(() => db.close());
  return { db, data, messages };
}

/** Makes a FIFO, whose opens block until the returned function is called. */
function makeFifo(path: string): () => void {
  execFileSync("mkfifo", [path]);
  let fd: number | undefined;
  const release = (): void => void (fd ??= fs.openSync(path, "r+"));
  onTestFinished(release);
  return release;
}

/** Occupies all threads of the pool until the returned function is called. */
function occupyPool(): () => void {
  const fifo = join(lab.freshDirectory("pool"), "fifo");
  const release = makeFifo(fifo);
  const threads = Number(process.env["UV_THREADPOOL_SIZE"] ?? 4);
  for (let at = 0; at < threads; at++) fs.open(fifo, "r", (_error, fd) => fs.closeSync(fd));
  return release;
}

describe.skipIf(process.platform === "win32")("with a busy thread pool", () => {
  test("a write waits, and the disk is not blamed", async () => {
    const { db, data, messages } = await openLogged();
    const release = occupyPool();
    const written = db.set("a", LARGE);
    await pause(2 * limits.diskStallMs);
    release();
    expect(await written).toBe(true);
    expect(messages.filter((message) => message.includes("disk"))).toEqual([]);
    // The pool is still known to be busy, so this write does not use it.
    const releaseAgain = occupyPool();
    expect(await db.set("b", LARGE)).toBe(true);
    releaseAgain();
    await db.close();
    await using reopened = await open(data);
    expect(await reopened.mget(["a", "b"])).toEqual([LARGE, LARGE]);
  });

  test("a disk that does not respond to the probe is stalled", async () => {
    const { db, data, messages } = await openLogged();
    const releaseDisk = makeFifo(join(data, "kvorum-probe.tmp"));
    const release = occupyPool();
    const written = db.set("a", LARGE);
    await expect.poll(() => messages, POLL).toContain("disk stalled");
    releaseDisk();
    release();
    expect(await written).toBe(true);
  });

  test("a write that hangs after it has got a thread is stalled", async () => {
    const { db, messages } = await openLogged();
    const write = vi.spyOn(fs, "write").mockImplementation(() => {});
    syncBuiltinESMExports();
    const written = db.set("a", LARGE);
    await pause(limits.diskStallMs * 0.75);
    const release = occupyPool();
    try {
      await expect.poll(() => messages, POLL).toContain("disk stalled");
    } finally {
      const calls = [...write.mock.calls];
      write.mockRestore();
      syncBuiltinESMExports();
      for (const args of calls) fs.write(...args);
      release();
    }
    expect(await written).toBe(true);
  });
});

test("Bun on macOS opens no directory with the default sync mode", async () => {
  const { platform } = process;
  const setPlatform = (value: string): unknown =>
    Object.defineProperty(process, "platform", { value });
  const directory = lab.freshDirectory("data");
  // This loads the code while the runtime still looks like Node.js.
  await (await open(directory)).close();
  setPlatform("darwin");
  process.versions["bun"] = "1.5.0";
  onTestFinished(() => {
    setPlatform(platform);
    delete process.versions["bun"];
  });
  await expect(open(directory)).rejects.toThrow("Bun on macOS does not flush the drive");
  await (await open(":memory:")).close();
});

test("an older Node.js opens no database", async () => {
  const setVersion = (value: string): unknown =>
    Object.defineProperty(process.versions, "node", { value });
  const { node } = process.versions;
  onTestFinished(() => void setVersion(node));
  setVersion("24.24.0");
  await expect(open(lab.freshDirectory("data"))).rejects.toThrow("requires Node.js 26 or later");
});
