// Tests the file-copy procedure of docs/operations/backup-and-restore.md. The data directories of
// all nodes are copied while they run, and the copies start as a second cluster at other addresses.
import { execFile } from "node:child_process";
import { cpSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { afterAll, expect, test } from "vitest";
import { freePort } from "../../bench/servers/ports.ts";
import { kvorumPath } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import { inheritedEnv, type Program } from "../support/program.ts";
import { RespConnection } from "../support/resp-connection.ts";
import { ProcessCluster } from "../support/process-cluster.ts";

const KEYS = 2_000;
const PLACES = [0, 1, 2];
const PEER_PORT_DISTANCE = 10_000;
const PATIENT = { timeout: 60_000 };
const READY = /^kvorum\b.*\bready\b/m;

const lab = new Lab();

afterAll(() => lab.close());

/** Runs `kvorum` and returns its standard output. @throws Error if the exit code is not 0. */
async function kvorum(...args: string[]): Promise<string> {
  const run = promisify(execFile);
  return (await run(process.execPath, [kvorumPath, ...args], { env: inheritedEnv })).stdout;
}

test("copied data directories form a second cluster, and the original is unaffected", async () => {
  const backup = lab.freshDirectory("backup");
  const secretFlags = (name: string): string[] => {
    writeFileSync(join(backup, name), `${name}\n`);
    return ["--cluster-secret-file", join(backup, name)];
  };
  const cluster = await ProcessCluster.start(lab, { flags: secretFlags("old-secret"), http: true });
  const writer = await cluster.connect(0);
  let written = 0;
  const write = async (): Promise<void> => {
    const replies = await writer.pipeline(Array.from({ length: KEYS }, () => ["INCR", "count"]));
    written += KEYS;
    expect(replies.at(-1)!.text).toBe(`${written}`);
  };
  await write();
  await kvorum("snapshot", "-p", `${cluster.nodes[0]!.port}`);
  await write();
  const more = write();
  const copyOf = (at: number): string => join(backup, `node-${at + 1}`);
  // The lock is a socket that belongs to the running process, so it is not copied.
  const filter = (path: string): boolean => !path.endsWith("LOCK");
  const copy = (at: number): Promise<string> => {
    rmSync(copyOf(at), { recursive: true, force: true });
    cpSync(cluster.nodes[at]!.data, copyOf(at), { recursive: true, filter });
    return kvorum("check", copyOf(at));
  };
  // A copy that missed a file fails the check and is taken again.
  const copied = PLACES.map(async (at) => {
    await expect.poll(() => copy(at), PATIENT).toContain("ok");
  });
  await Promise.all([more, ...copied]);
  await write();

  const first = await freePort(PLACES.flatMap((at) => [at, at + 2_000, at + PEER_PORT_DISTANCE]));
  const peers = PLACES.map((at) => `127.0.0.1:${first + PEER_PORT_DISTANCE + at}`).join(",");
  const start = (at: number, secret: string): Program => {
    const place = ["--port", `${first + at}`, "--data", copyOf(at), "--join", peers];
    return lab.start(process.execPath, [kvorumPath, "server", ...place, ...secretFlags(secret)]);
  };
  const careless = start(0, "old-secret");
  expect((await careless.waitForExit(60_000)).code).toBe(1);
  expect(careless.output).toContain("ORIGINAL_RUNS");

  const lost = await cluster.field(2, "node_id");
  rmSync(copyOf(2), { recursive: true });
  const copies = PLACES.map((at) => start(at, "new-secret"));
  await Promise.all([write(), ...copies.map((each) => each.waitFor(READY))]);
  const reader = await RespConnection.open(first + 2);
  const restored = Number((await reader.call("GET", "count")).text);
  expect(restored).toBeGreaterThanOrEqual(2 * KEYS);
  expect(restored).toBeLessThanOrEqual(3 * KEYS);
  expect(await reader.send("SET", "rehearsed", "1")).toBe("+OK");
  // The removal is rejected until the new node has caught up.
  const remove = () => kvorum("node", "remove", lost, "--yes", "-p", `${first}`);
  await expect.poll(remove, PATIENT).toContain("remaining nodes: 3");
  reader.close();

  await write();
  writer.close();
  for (const at of PLACES) {
    expect(await cluster.send(at, "MGET", "count", "rehearsed")).toBe(`*["${written}" nil$]`);
    expect(await cluster.field(at, "members")).toBe("3");
  }
});
