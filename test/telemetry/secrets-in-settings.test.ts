// Tests that the CLI does not repeat a secret that is part of a setting, valid or not.
import { spawnSync } from "node:child_process";
import { expect, test } from "vitest";
import { inheritedEnv } from "../support/program.ts";
import { kvorumPath } from "../support/kvorum-server.ts";

test.each([
  ["--trace-endpoint=http://localhost/v1/traces?key=hunter2", {}, "/v1/traces?(secret)"],
  ["--trace-endpoint=http://ann:a@hunter2@localhost", {}, "http://ann:(secret)@localhost"],
  ["--json", { KVORUM_TRACE_ENDPOINT: "http://:hunter2@localhost" }, "http://:(secret)@localhost"],
  ["--trace-endpoint=http://hunter2@localhost", {}, "http://(secret)@localhost"],
  ["--trace-endpoint=http://ann:a hunter2@localhost", {}, "http://ann:(secret)@localhost"],
  ["--trace-endpoint=http://hunter2 a@localhost", {}, "http://(secret)@localhost"],
  ["--join=localhost:1,hunter2@localhost:2", {}, "localhost:2"],
  ["--join=localhost:1,ann:hunter2@localhost:2", {}, "localhost:2"],
  ["--requirepas=hunter2", {}, "'--requirepas=(secret)'"],
])("config print %s hides the secret", (flag, variables, shown) => {
  const args = [kvorumPath, "config", "print", flag];
  const env = { ...inheritedEnv, ...variables };
  const { stdout, stderr } = spawnSync(process.execPath, args, { encoding: "utf8", env });
  expect(stdout + stderr).toContain(shown);
  expect(stdout + stderr).not.toContain("hunter2");
});
