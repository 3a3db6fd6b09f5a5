// Tests the benchmark's process management, port allocation and parsing of server output.
import { existsSync, readFileSync } from "node:fs";
import { createServer } from "node:net";
import { once } from "node:events";
import { join } from "node:path";
import { describe, expect, test, vi } from "vitest";
import { Children, until } from "./children.ts";
import { freePort } from "./ports.ts";
import { parseInfo } from "./resp-control.ts";
import { expectSlowSyncs } from "./slow-sync.ts";

/**
 * Returns whether a process is running. A killed process may remain a zombie until init reaps it.
 */
function isRunning(pid: number): boolean {
  const path = `/proc/${pid}/stat`;
  return existsSync(path) && !/\) Z /.test(readFileSync(path, "utf8"));
}

// The benchmarks run only on Linux.
describe.runIf(process.platform === "linux")("Children", () => {
  test("close kills a child and its descendants, and removes the directory", async () => {
    const children = new Children();
    const child = children.start("/bin/sh", ["-c", "sleep 1000 & echo $!; wait"]);
    await until("the script starts", [child], async () => child.log().includes("\n"));
    const grandchild = Number(child.log());
    expect(isRunning(grandchild)).toBe(true);
    await children.close();
    expect(child.isAlive()).toBe(false);
    await vi.waitFor(() => expect(isRunning(grandchild)).toBe(false));
    expect(existsSync(children.directory)).toBe(false);
  });

  test("the reaper cleans up when the parent process is killed", async () => {
    const children = new Children();
    const program = join(import.meta.dirname, "orphan-fixture.ts");
    const parent = children.start(process.execPath, [program]);
    await until("the fixture starts", [parent], async () => parent.log().includes("\n"));
    const { pid, folder: directory } = JSON.parse(parent.log()) as { pid: number; folder: string };
    expect(isRunning(pid)).toBe(true);
    process.kill(parent.pid, "SIGKILL");
    await vi.waitFor(
      () => expect([existsSync(directory), isRunning(pid)]).toEqual([false, false]),
      {
        timeout: 20_000,
      },
    );
    await children.close();
  });

  test("until reports a process that exited, with the tail of its log", async () => {
    const children = new Children();
    const child = children.start("/bin/sh", ["-c", "echo bad flag; exit 1"]);
    const waiting = until("it starts", [child], async () => false);
    await expect(waiting).rejects.toThrow(/it starts: the process ended[^]*bad flag/);
    await children.close();
  });
});

describe("freePort", () => {
  test("skips a port that is in use, and does not return a port twice", async () => {
    const taken = createServer();
    const first = await freePort();
    taken.listen(first + 1, "127.0.0.1");
    await once(taken, "listening");
    const second = await freePort();
    expect(second).not.toBe(first);
    expect(second).not.toBe(first + 1);
    taken.close();
    await once(taken, "close");
  });
});

test("parses INFO lines whose values contain colons", () => {
  const info = parseInfo("# Server\r\nredis_version:7.0.15\r\nslave0:ip=::1,port=1\r\n\r\n");
  expect([...info]).toEqual([
    ["redis_version", "7.0.15"],
    ["slave0", "ip=::1,port=1"],
  ]);
});

test("the check of slow syncs rejects a server that does not wait", async () => {
  await expect(expectSlowSyncs("Redis", async () => {})).rejects.toThrow("delayed sync");
});
