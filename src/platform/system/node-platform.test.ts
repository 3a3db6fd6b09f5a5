// Tests the Node implementations against the contracts of the platform interfaces.
import { spawn } from "node:child_process";
import { once } from "node:events";
import * as fs from "node:fs";
import * as net from "node:net";
import * as os from "node:os";
import * as path from "node:path";
import { afterAll, describe, expect, test } from "vitest";
import { describeDisk } from "../simulated/disk-conformance.ts";
import { connectPair, describeNetwork } from "../simulated/network-conformance.ts";
import { nodeClock } from "./node-clock.ts";
import { NodeDisk } from "./node-disk.ts";
import { NodeNetwork } from "./node-network.ts";
import { nodeRandom } from "./node-random.ts";
import { nodeScheduler } from "./node-scheduler.ts";
import { describeSockets } from "./testing/describe-sockets.ts";

const root = fs.mkdtempSync(path.join(os.tmpdir(), "kvorum-platform-"));
const isWindows = process.platform === "win32";
const isLinux = process.platform === "linux";
let directories = 0;
afterAll(() => fs.rmSync(root, { recursive: true }));

const settle = <T>(promise: Promise<T>): Promise<T> => promise;

function freshDirectory(): string {
  const directory = path.join(root, String(directories++));
  fs.mkdirSync(directory);
  return directory;
}

describeDisk("NodeDisk", async () => ({
  disk: new NodeDisk(),
  directory: freshDirectory(),
  settle,
}));

describe.each([{ readMode: "shared" as const }, { readMode: "events" as const }])(
  "read mode $readMode",
  ({ readMode }) => {
    describeNetwork("NodeNetwork", async () => ({
      server: new NodeNetwork({ readMode }),
      client: new NodeNetwork({ readMode }),
      host: "127.0.0.1",
      settle,
    }));

    test("counts connections until they are closed", async () => {
      const network = new NodeNetwork({ readMode });
      const under = { server: network, client: network, host: "127.0.0.1", settle };
      const pair = await connectPair(under);
      expect(network.openConnections).toBe(2);
      pair.client.destroy();
      await pair.serverEvents.until((it) => it.closes.length === 1);
      await pair.clientEvents.until((it) => it.closes.length === 1);
      expect(network.openConnections).toBe(0);
      await pair.stop();
    });

    describeSockets(() => new NodeNetwork({ readMode }));
  },
);

describe("NodeDisk on the real file system", () => {
  test.skipIf(isWindows)(
    "creates files and directories that only their owner can access",
    async () => {
      const disk = new NodeDisk();
      const directory = path.join(freshDirectory(), "inner");
      await disk.makeDirectory(directory);
      const file = await disk.open(path.join(directory, "a"), { mode: "create" });
      await file.close();
      expect(fs.statSync(directory).mode & 0o777).toBe(0o700);
      expect(fs.statSync(file.path).mode & 0o777).toBe(0o600);
    },
  );

  test("a lock is released by kill -9, despite the leftover socket file", async () => {
    const disk = new NodeDisk();
    const directory = freshDirectory();
    const lockModule = new URL("./node-lock.ts", import.meta.url).href;
    const script = `
      const { lockDirectory } = await import(${JSON.stringify(lockModule)});
      await lockDirectory(${JSON.stringify(directory)});
      setInterval(() => {}, 1000);
      console.log("held");`;
    const child = spawn(process.execPath, ["--input-type=module", "-e", script], {
      stdio: ["ignore", "pipe", "inherit"],
    });
    await once(child.stdout, "data");
    await expect(disk.lock(directory)).rejects.toMatchObject({ code: "EBUSY" });
    child.kill("SIGKILL");
    await once(child, "exit");
    expect(fs.readdirSync(directory)).toEqual([isWindows ? "HOLDER" : "LOCK"]);
    const lock = await disk.lock(directory);
    await lock.release();
  });

  test.skipIf(isWindows)("file operations wait while no descriptor is free", async () => {
    const directory = freshDirectory();
    const module = new URL("./node-disk.ts", import.meta.url).href;
    const script = `
      import { closeSync, openSync } from "node:fs";
      const { NodeDisk } = await import(${JSON.stringify(module)});
      const disk = new NodeDisk(() => console.log("waits"));
      const taken = [];
      for (;;) try { taken.push(openSync("/dev/null")); } catch { break; }
      const opened = Promise.all([
        disk.open(${JSON.stringify(`${directory}/a`)}, { mode: "create" }),
        disk.syncDirectory(${JSON.stringify(directory)}),
        disk.list(${JSON.stringify(directory)}),
      ]);
      setTimeout(() => { for (const fd of taken) closeSync(fd); }, 200);
      await opened;
      console.log("opened");`;
    const node = [process.execPath, "--input-type=module", "-e", script];
    const child = spawn("sh", ["-c", 'ulimit -n 100; exec "$@"', "sh", ...node], {
      stdio: ["ignore", "pipe", "inherit"],
    });
    let heard = "";
    child.stdout.on("data", (bytes: Buffer) => {
      heard += bytes.toString();
    });
    await once(child, "close");
    expect(heard).toMatch(/^(waits\n)+opened\n$/);
  });

  test("two paths to one directory share a lock", async () => {
    const disk = new NodeDisk();
    const directory = freshDirectory();
    const alias = `${directory}-alias`;
    fs.symlinkSync(directory, alias, "junction");
    const lock = await disk.lock(directory);
    await expect(disk.lock(alias)).rejects.toMatchObject({ code: "EBUSY" });
    await lock.release();
  });
});

describe("the system's clock, timers and random numbers", () => {
  test("monotonic time does not decrease, and wall time is current", () => {
    const before = nodeClock.monotonicMs();
    expect(nodeClock.monotonicMs()).toBeGreaterThanOrEqual(before);
    expect(Math.abs(nodeClock.wallMs() - Date.now())).toBeLessThan(1_000);
  });

  test("runs soon callbacks before timers, and never a canceled timer", async () => {
    const order: string[] = [];
    nodeScheduler.after(1, () => order.push("cancelled")).cancel();
    await new Promise<void>((resolve) => {
      nodeScheduler.after(5, () => {
        order.push("after");
        resolve();
      });
      nodeScheduler.soon(() => order.push("soon"));
    });
    expect(order).toEqual(["soon", "after"]);
  });

  test("random numbers rarely repeat", () => {
    const seen = new Set<number>();
    for (let at = 0; at < 3_000; at++) seen.add(nodeRandom.uint32());
    expect(seen.size).toBeGreaterThan(2_990);
    const bytes = new Uint8Array(64);
    // oxlint-disable-next-line unicorn/no-array-fill-with-reference-type -- no array's fill
    nodeRandom.fill(bytes);
    expect(new Set(bytes).size).toBeGreaterThan(16);
  });
});

// Other systems have accept queues that are too short for these clients.
test.runIf(isLinux)(
  "accepts waiting connections in batches between steps of long work",
  async () => {
    const CLIENTS = 600;
    let accepted = 0;
    const listener = await new NodeNetwork().listen("127.0.0.1", 0, () => {
      accepted++;
      return null;
    });
    const sockets = Array.from({ length: CLIENTS }, () => net.connect(listener.port, "127.0.0.1"));
    // The listener rejects all of them.
    const ends = sockets.map((socket) => once(socket.resume(), "close").catch(() => "reset"));
    const order: number[] = [];
    const isWaiting = (): boolean => accepted < CLIENTS;
    while (isWaiting()) {
      const first = order.length;
      nodeScheduler.soon(() => order.push(first));
      await new Promise<void>((resolve) => nodeScheduler.soon(resolve));
      order.push(first + 1);
    }
    await Promise.all(ends);
    await listener.close();
    expect(order).toEqual(order.map((_, at) => at));
    // Accepting one connection per iteration would take one step for each.
    expect(order.length / 2).toBeLessThan(CLIENTS / 2);
  },
);
