// Tests that exactly one of several real processes gets a directory.
import { type ChildProcess, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { cpSync, linkSync, mkdirSync, readdirSync, renameSync } from "node:fs";
import { join } from "node:path";
import { buildSync } from "esbuild";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { fillDirectory } from "../../src/backup/new-node.ts";
import { lockDirectory } from "../../src/cluster/data-dir/lock-directory.ts";
import { NodeDisk } from "../../src/platform/system/node-disk.ts";
import { KvorumServer, SINGLE_NODE } from "../support/kvorum-server.ts";
import { Lab, repository } from "../support/lab.ts";
import { inheritedEnv } from "../support/program.ts";
import { commandOf, missingHistory, SAMPLED_RELEASES } from "../support/releases.ts";
import { counts } from "../support/scale.ts";

const CONTENDER = `
  import { lockDirectory } from "./src/platform/system/node-lock.ts";
  Object.defineProperty(process, "platform", { value: process.argv[2] });
  let lock;
  process.on("message", async (directory) => {
    try {
      if (directory === "") await lock.release();
      else lock = await lockDirectory(directory);
      process.send("OK");
    } catch (error) {
      process.send(error.code);
    }
  });`;
/** Under another system's name, a process on Linux has only the socket file, as in a container. */
const NATIVE = { platform: process.platform, wrapper: [] };
const MAC = { platform: "darwin", wrapper: [] };
const CONTAINER = { platform: "linux", wrapper: ["unshare", "-n"] };
const hasNamespaces = spawnSync("unshare", ["-n", "true"]).status === 0;

const lab = new Lab();
const program = join(lab.directory, "contender.cjs");
const deadSocket = join(lab.directory, "dead");
const disk = new NodeDisk();

beforeAll(() => {
  const stdin = { contents: CONTENDER, resolveDir: repository };
  buildSync({ stdin, bundle: true, platform: "node", outfile: program });
});
afterAll(() => lab.close());

function contender({ platform, wrapper }: { platform: string; wrapper: string[] }): ChildProcess {
  const [command, ...args] = [...wrapper, process.execPath, program, platform];
  const child = spawn(command, args, { stdio: ["ignore", 1, 2, "ipc"], env: inheritedEnv });
  onTestFinished(() => void child.kill("SIGKILL"));
  return child;
}

/** Locks a directory, or releases the lock if the path is empty. */
async function ask(child: ChildProcess, directory: string): Promise<string> {
  child.send(directory);
  return String((await once(child, "message"))[0]);
}

test.for([
  { name: "one host", system: NATIVE, leaf: "data" },
  { name: "containers", system: CONTAINER, leaf: "long-".repeat(30) },
  { name: "macOS", system: MAC, leaf: "data" },
  { name: "macOS with a long path", system: MAC, leaf: "é".repeat(60) },
])("aligned starts admit exactly one process: $name", async ({ system, leaf }, context) => {
  context.skip(system === CONTAINER && !hasNamespaces, "network namespaces are not permitted");
  const directory = join(lab.freshDirectory("lock"), leaf);
  mkdirSync(directory);
  const [killed, ...children] = [1, 2, 3, 4].map(() => contender(system));
  expect(await ask(killed!, directory)).toBe("OK");
  killed!.kill("SIGSTOP");
  for (const child of children) expect(await ask(child, directory)).toBe("EBUSY");
  killed!.kill("SIGKILL");
  await once(killed!, "exit");
  renameSync(join(directory, "LOCK"), deadSocket);
  for (let round = 0; round < counts.alignedStarts; round++) {
    const leftovers = ["LOCK", "LOCK.0123456789abcdef"].slice(0, round % 3);
    for (const name of leftovers) linkSync(deadSocket, join(directory, name));
    const results = await Promise.all(children.map((child) => ask(child, directory)));
    expect(results.toSorted()).toEqual(["EBUSY", "EBUSY", "OK"]);
    expect(await ask(children[results.indexOf("OK")]!, "")).toBe("OK");
    expect(readdirSync(directory)).toEqual([]);
  }
});

test.for(SAMPLED_RELEASES)(
  "release %s and this one exclude each other",
  async (release, context) => {
    const command = commandOf(release);
    if (command === null) return context.skip(missingHistory(release));
    const old = await KvorumServer.start(lab, { ...SINGLE_NODE, engine: "memory", command });
    const children = [NATIVE, MAC].map(contender);
    for (const child of children) expect(await ask(child, old.data)).toBe("EBUSY");
    await old.kill();
    for (const child of children) {
      expect(await ask(child, old.data)).toBe("OK");
      await old.launch().waitForExit();
      expect(old.program.output).toMatch(/in use by another process/);
      await ask(child, "");
    }
  },
);

test("one of two servers with workers starts, and its closed directory can be copied", async () => {
  const options = { ...SINGLE_NODE, workers: 2, data: lab.freshDirectory("workers") };
  const [first, second] = [
    await KvorumServer.prepare(lab, options),
    await KvorumServer.prepare(lab, options),
  ];
  const lock = await disk.lock(options.data);
  await first.launch().waitForExit();
  await lock.release();
  expect(readdirSync(options.data)).toEqual([]);
  const starts = await Promise.allSettled(
    [first, second].map((server) => server.launch().waitFor(/ ready on /)),
  );
  expect(starts.map(({ status }) => status).toSorted()).toEqual(["fulfilled", "rejected"]);
  await Promise.all([first.stop(), second.stop()]);
  const copy = lab.freshDirectory("copy");
  cpSync(options.data, copy, { recursive: true });
  expect(readdirSync(copy)).toEqual(readdirSync(options.data));
});

describe("the target of a restore", () => {
  test("goes to only one of several restores", async () => {
    const directory = lab.freshDirectory("target");
    let fills = 0;
    const fill = (): Promise<void> => disk.makeDirectory(join(directory, `restore-${++fills}`));
    const results = await Promise.all(
      [1, 2, 3].map(() => fillDirectory(disk, directory, fill).catch(({ code }) => String(code))),
    );
    expect(results.filter(Boolean)).toEqual(["NOT_EMPTY", "NOT_EMPTY"]);
    expect(readdirSync(directory)).toEqual(["restore-1"]);
  });

  test("is refused to a node that had found it empty before it took the lock", async () => {
    const directory = lab.freshDirectory("target");
    const slow = new NodeDisk();
    slow.lock = async () => {
      await new Promise<void>((started) => {
        void fillDirectory(disk, directory, () => new Promise(() => started()));
      });
      return disk.lock(directory);
    };
    await expect(lockDirectory(slow, directory)).rejects.toMatchObject({
      code: "RESTORE_UNFINISHED",
    });
    expect(readdirSync(directory)).toEqual(["unfinished.restore"]);
  });
});
