// Tests the lock for shared file systems on a local directory, where `flock` behaves the same.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { hostname, tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { lockShared } from "./shared-lock.ts";

describe.runIf(process.platform === "linux")("the lock of a shared directory", () => {
  let directory = "";
  beforeAll(() => {
    directory = mkdtempSync(join(tmpdir(), "kvorum-shared-"));
  });
  afterAll(() => rmSync(directory, { recursive: true }));

  test("has one holder at a time, and the error names it", async () => {
    const lock = await lockShared(directory, "NFS");
    await expect(lockShared(directory, "NFS")).rejects.toMatchObject({
      code: "EBUSY",
      facts: { directory },
      message: expect.stringContaining(`${process.pid} on ${hostname()}`),
    });
    lock.release();
    (await lockShared(directory, "NFS")).release();
  });

  test("is released when its holder is killed", async () => {
    const module = new URL("./shared-lock.ts", import.meta.url).href;
    const script = `
      const { lockShared } = await import(${JSON.stringify(module)});
      await lockShared(${JSON.stringify(directory)}, "NFS");
      setInterval(() => {}, 1000);
      console.log("held");`;
    const node = ["--input-type=module", "-e", script];
    const child = spawn(process.execPath, node, { stdio: ["ignore", "pipe", "inherit"] });
    await once(child.stdout, "data");
    await expect(lockShared(directory, "NFS")).rejects.toMatchObject({ code: "EBUSY" });
    child.kill("SIGKILL");
    await once(child, "exit");
    (await lockShared(directory, "NFS")).release();
  });

  test("fails with advice if locking is not possible", async () => {
    await expect(lockShared(directory, "NFS", "/no-such-program")).rejects.toMatchObject({
      code: "NO_LOCKS",
      message: expect.stringMatching(/\(NFS\).* ENOENT.*Store the data on a local disk/),
    });
  });
});
