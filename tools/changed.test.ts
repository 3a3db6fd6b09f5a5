// Which tests `npm test -- --changed` runs.
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { Change } from "./changed.ts";

/** Put together here, so that the check of links does not look for them. */
const [PAGE, PAGES] = [["docs", "page.md"].join("/"), ["docs", ""].join("/")];
const SOURCES = new Map(
  Object.entries({
    "vitest.config.ts": 'setupFiles: ["test/support/set-up.ts"], include: ["test/start.test.ts"]',
    "src/a/low.ts": "",
    "src/a/low.test.ts": `// See ${PAGE}.\nimport { low } from "./low.ts";`,
    "src/a/types.ts": "",
    "src/b/high.ts": 'import type { T } from "../a/types.ts";\nawait import("../a/low.ts");',
    "src/b/high.test.ts": 'import {\n  high,\n} from "./high.ts";\nimport "./testing/gone.ts";',
    "src/c/threads.ts": `new URL("./thread.js", import.meta.url); say("see ${PAGE}");`,
    "src/c/thread.ts": "",
    "src/c/threads.test.ts": 'import { threads } from "./threads.ts";',
    "sim/main.ts": 'import { high } from "../src/b/high.ts";',
    "test/support/set-up.ts": "",
    "test/support/lab.ts": 'import { spawn } from "node:child_process";',
    "test/start.test.ts": 'import { Lab } from "./support/lab.ts"; start(join(here, "writer.ts"));',
    "test/writer.ts": 'import { words } from "./words.ts";',
    "test/words.ts": "",
    "test/page.test.ts": `import { readdirSync } from "node:fs"; readdirSync("../${PAGES}");`,
    "tools/tidy.test.ts": "",
  }),
);
const OUTSIDE = ["page", "start"];
const ALL = ["low", "high", "threads", ...OUTSIDE];

test.each([
  { what: "nothing", paths: [], tests: [] },
  { what: "a test", paths: ["test/start.test.ts"], tests: ["start"] },
  { what: "a test that is gone", paths: ["test/gone.test.ts"], tests: [] },
  { what: "a helper", paths: ["test/support/lab.ts"], tests: ["start"] },
  { what: "a helper that is gone", paths: ["src/b/testing/gone.ts"], tests: ["high"] },
  { what: "a part of a program that a test starts", paths: ["test/words.ts"], tests: ["start"] },
  { what: "the product", paths: ["src/a/low.ts"], tests: ["low", "high", ...OUTSIDE] },
  { what: "types, which only the build reads", paths: ["src/a/types.ts"], tests: OUTSIDE },
  { what: "a thread of the product", paths: ["src/c/thread.ts"], tests: ["threads", ...OUTSIDE] },
  { what: "the build", paths: ["tools/build.mjs"], tests: OUTSIDE },
  { what: "the dashboard", paths: ["dashboard/src/api.ts"], tests: OUTSIDE },
  { what: "data", paths: ["deploy/alerts.yml"], tests: OUTSIDE },
  { what: "a page", paths: [PAGE], tests: ["page"] },
  { what: "a page and a test", paths: [PAGE, "src/a/low.test.ts"], tests: ["low", "page"] },
  { what: "dependencies", paths: ["package-lock.json"], tests: ALL },
  { what: "the compiler's options", paths: ["tsconfig.base.json"], tests: ALL },
  { what: "the set-up of all tests", paths: ["test/support/set-up.ts"], tests: ALL },
])("a change of $what", ({ paths, tests }) => {
  const names = new Change(SOURCES, paths).tests.map((path) => /(\w+)\.test/.exec(path)![1]);
  expect(names).toEqual([...tests, "tidy"]);
});

test("a program uses what it imports, and no more", () => {
  expect(new Change(SOURCES, ["src/a/low.ts"]).users.has("sim/main.ts")).toBe(true);
  expect(new Change(SOURCES, ["src/c/threads.ts"]).users.has("sim/main.ts")).toBe(false);
});

test("a change is what is not committed, and what this branch has since its base", () => {
  const root = mkdtempSync(join(tmpdir(), "kvorum-changed-"));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const settings = ["user.name=Ann", "user.email=ann@example.com", "commit.gpgsign=false"];
  // In a hook of git the environment names the developer's own repository.
  const env = { PATH: process.env["PATH"] };
  const git = (...args: string[]): void => {
    const all = [...settings.flatMap((setting) => ["-c", setting]), ...args];
    execFileSync("git", all, { cwd: root, env, stdio: "pipe" });
  };
  const write = (name: string, text = name): void => writeFileSync(join(root, name), text);
  const commit = (...names: string[]): void => {
    for (const name of names) write(name);
    git("add", ".");
    git("commit", "-m", "More");
  };
  git("init", "-b", "base");
  commit("edited.ts", "old-name.ts", "deleted.ts", "same.test.ts");
  git("branch", "work");
  commit("later-in-base.ts");
  git("checkout", "work");
  commit("committed.ts");
  write("edited.ts", "other");
  write("new.test.ts");
  git("mv", "old-name.ts", "new-name.ts");
  rmSync(join(root, "deleted.ts"));

  const open = ["deleted.ts", "edited.ts", "new-name.ts", "old-name.ts", "new.test.ts"];
  expect(Change.since(root, "HEAD").paths).toEqual(open);
  expect(Change.since(root, "base").paths).toEqual(["committed.ts", ...open]);
  expect(Change.since(root, "base").tests).toEqual(["new.test.ts"]);
  expect(() => Change.since(root, "nowhere")).toThrow("nowhere");
});
