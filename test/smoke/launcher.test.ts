// Tests the command that npm installs, which replaces its process on Linux.
import { spawnSync } from "node:child_process";
import { expect, test } from "vitest";
import { repository } from "../support/lab.ts";

test
  .runIf(process.platform === "linux")
  .each([
    '"$0" bin/kvorum.js server --config /dev/fd/3 3<&0',
    'KVORUM_CONFIG=/proc/self/fd/9 "$0" bin/kvorum.js server 9<&0',
  ])("it reads an inherited descriptor: %s", (line) => {
  const args = ["-c", `echo "nonsense = 1" | ${line}`, process.execPath];
  const { stderr } = spawnSync("sh", args, { cwd: repository, encoding: "utf8", timeout: 60_000 });
  expect(stderr).toContain('unknown setting "nonsense"');
});
