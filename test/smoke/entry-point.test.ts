// Tests which arguments the image's entry point passes on, without a container.
import { execFileSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, expect, test } from "vitest";
import { Lab, repository } from "../support/lab.ts";

const lab = new Lab();
afterAll(() => lab.close());

const ADDED = "--loadmodule|redisearch.so TIMEOUT 5|--bind|*|--requirepass|a|";

test.skipIf(process.platform === "win32").each([
  ["valkey-server", "--hz", `--hz|${ADDED}`],
  ["kvorum", "server", `server|${ADDED}`],
  ["kvorum", "status", "status|"],
])("only a server gets the flags of other images' variables: %s %s", (name, word, expected) => {
  const cwd = lab.freshDirectory("bin");
  writeFileSync(join(cwd, name), "#!/bin/sh\nprintf '%s|' \"$@\"\n", { mode: 0o755 });
  writeFileSync(join(cwd, "id"), "#!/bin/sh\necho 1000\n", { mode: 0o755 });
  const env = {
    PATH: `${cwd}:${process.env["PATH"]}`,
    REDISEARCH_ARGS: "TIMEOUT 5",
    REDIS_ARGS: "--bind *",
    VALKEY_EXTRA_FLAGS: "--requirepass a",
  };
  const script = join(repository, "deploy", "image", "docker-entrypoint.sh");
  expect(execFileSync("sh", [script, name, word], { cwd, env, encoding: "utf8" })).toBe(expected);
});
