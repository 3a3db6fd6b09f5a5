// Checks that a single command of the CLI loads little code, because health checks run it often.
import { spawnSync } from "node:child_process";
import { statSync } from "node:fs";
import { afterAll, expect, test } from "vitest";
import { kvorumPath, KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import { inheritedEnv } from "../support/program.ts";

/** The server's command table alone is several times as large. */
const LOADED_BYTES_MAX = 400 * 1024;
const LIST_MODULES = `import { registerHooks } from "node:module";
registerHooks({ load: (url, context, next) => (console.error(url), next(url, context)) });
process.on("exit", () => console.error(process.moduleLoadList.join("\\n")));`;

const lab = new Lab();

afterAll(() => lab.close());

test.each(["cli", "redis-cli"])("kvorum %s PING loads neither the server nor TLS", async (name) => {
  const { port } = await KvorumServer.start(lab, { fsync: "no" });
  const preload = `--import=data:text/javascript,${encodeURIComponent(LIST_MODULES)}`;
  const args = [preload, kvorumPath, name, "-p", `${port}`, "PING"];
  const options = { env: inheritedEnv, encoding: "utf8", timeout: 120_000 } as const;
  const { stdout, stderr } = spawnSync(process.execPath, args, options);
  expect(stdout).toBe("PONG\n");
  const urls = stderr.split("\n");
  expect(urls).toContain("NativeModule net");
  expect(urls).not.toContain("NativeModule tls");
  const files = urls.filter((url) => url.startsWith("file:"));
  const bytes = files.reduce((sum, url) => sum + statSync(new URL(url)).size, 0);
  expect(bytes).toBeLessThan(LOADED_BYTES_MAX);
});
