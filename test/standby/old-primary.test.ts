// Tests which earlier releases a standby cluster and a backup accept as their source.
import { afterAll, expect, test } from "vitest";
import { run, runCommands } from "../backup/helpers.ts";
import { KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import { commandOf, missingHistory, releaseOf } from "../support/releases.ts";

const lab = new Lab();
afterAll(() => lab.close());

/** Returns the results of both, or null if the release cannot be built. */
async function useAsSource(version: string) {
  const command = commandOf(releaseOf(version).commit);
  if (command === null) return null;
  const [old, current] = await Promise.all([
    KvorumServer.start(lab, { nodes: 1, command }),
    KvorumServer.start(lab, { nodes: 1 }),
  ]);
  const [onOld, onCurrent] = await Promise.all([old.connect(), current.connect()]);
  await runCommands(onOld, "CONFIG SET changefeed-retention 1gb", "XADD events * a 1");
  const backup = await run(lab, "backup", lab.freshDirectory("backup"), "-p", `${old.port}`);
  const follow = await onCurrent.call("KV.FOLLOW", "START", `127.0.0.1:${old.port}`);
  return { backup, follow, onCurrent };
}

test("release 0.6.0 is accepted", async (context) => {
  const used = await useAsSource("0.6.0");
  if (used === null) return context.skip(missingHistory("0.6.0"));
  expect(used.backup.code).toBe(0);
  const length = async () => (await used.onCurrent.call("XLEN", "events")).text;
  await expect.poll(length, { timeout: 30_000 }).toBe("1");
});

test("release 0.5.0 is rejected with advice", async (context) => {
  const used = await useAsSource("0.5.0");
  if (used === null) return context.skip(missingHistory("0.5.0"));
  expect(used.backup.code).toBe(1);
  expect(used.backup.output).toContain("kvorum command of its release");
  expect(used.follow.text).toContain("Upgrade all of its nodes");
});
