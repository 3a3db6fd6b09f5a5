// Tests the packed library in Vite, Jest and Next.js, configured as in
// docs/guides/nodejs-library.md, both embedded (with scripts) and through `connect`. `node
// tools/frameworks.mjs` installs Jest and Next.js.
import { cpSync, existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { freePort } from "../../bench/servers/ports.ts";
import { KvorumServer } from "../support/kvorum-server.ts";
import { Lab, repository } from "../support/lab.ts";
import type { Program } from "../support/program.ts";
import { repeats } from "../support/scale.ts";
import { unpackInto } from "./packed.ts";

const FRAMEWORKS = join(repository, ".build", "frameworks");
const hasFrameworks = existsSync(join(FRAMEWORKS, "installed.json"));
const isSkipped = !hasFrameworks && process.env["REQUIRE_PEERS"] !== "1";
const END_MS_MAX = 500_000;

/** The second script is long enough to move to a worker thread, if one is available. */
const USE = `
const COUNT = "return redis.call('INCR', KEYS[1])";
const LONG = "local n = 0; for i = 1, 1e7 do n = n + 1 end; return n";
async function use(db) {
  await db.set("name", "ann");
  const visits = await db.script(COUNT)({ keys: ["visits"], args: [] });
  return [await db.get("name"), visits, await db.script(LONG)({ keys: [], args: [] })].join(" ");
}
`;
/** Returns the expected result of call number `visits` of `use`. */
const used = (visits: number): string => `ann ${visits} 10000000`;

const VITE_PROGRAM = `
import { connect, open } from "kvorum";
${USE}
for (const db of [await open("./data"), await connect(process.env.DB_URL)]) {
  await db.del("visits");
  console.log(await use(db));
  await db.close();
}
`;

const JEST_TESTS = `
const { connect, DbError, open } = require("kvorum");
${USE}
const WAYS = {
  "in memory": () => open(":memory:"),
  "in a directory": () => open("./data"),
  connected: () => connect(process.env.DB_URL),
};
describe.each(["useRealTimers", "useFakeTimers"])("%s", (timers) => {
  afterEach(() => void jest.useRealTimers());
  test.each(Object.keys(WAYS))("%s", async (way) => {
    jest[timers](way === "connected" ? { doNotFake: ["nextTick"] } : {});
    const db = await WAYS[way]();
    await db.del("visits");
    expect(await use(db)).toBe("${used(1)}");
    await db.set("bytes", Uint8Array.of(0, 255));
    expect([...(await db.getBytes("bytes"))]).toEqual([0, 255]);
    await expect(db.incr("name")).rejects.toBeInstanceOf(DbError);
    await expect(db.incr("name")).rejects.toThrow("not an integer");
    await db.close();
  });
  test("a virtual clock", async () => {
    jest[timers]();
    const db = await open(":memory:", { clock: "virtual" });
    await db.set("code", "1234", { ttlMs: 60_000 });
    await db.advance(60_001);
    expect(await db.get("code")).toBeNull();
    await db.close();
  });
});
`;

const NEXT_FILES = {
  "db.js": `
import { connect, open } from "kvorum";
export const embedded = () => (globalThis.embedded ??= open("./data"));
export const connected = () => (globalThis.connected ??= connect(process.env.DB_URL));
export const edition = "first";
${USE}
export { use as visit };`,
  "app/layout.js": "export default ({ children }) => <html><body>{children}</body></html>;",
  "app/page.js": `
import { connection } from "next/server";
import { embedded, visit } from "../db.js";
export default async function Page() {
  await connection();
  return <p>{await visit(await embedded())}</p>;
}`,
  "app/[way]/route.js": `
import { connected, edition, embedded, visit } from "../../db.js";
export async function GET(_request, { params }) {
  const db = await { connected, embedded }[(await params).way]();
  return new Response(edition + " " + (await visit(db)));
}`,
};

const lab = new Lab();
/** Contains the shared node_modules, and a subdirectory for each application. */
const home = lab.freshDirectory("applications");
let server: KvorumServer;

beforeAll(async () => {
  unpackInto(home);
  // Copy only the dependencies that users get. Do not use symlinks, because bundlers treat them
  // differently.
  if (hasFrameworks) copy(FRAMEWORKS, "node_modules");
  const lock = readFileSync(join(repository, "package-lock.json"), "utf8");
  const { packages } = JSON.parse(lock) as { packages: Record<string, { dev?: boolean }> };
  for (const [path, { dev }] of Object.entries(packages)) {
    if (path === "" || dev === true || !existsSync(join(repository, path))) continue;
    rmSync(join(home, path), { recursive: true, force: true });
    copy(repository, path);
  }
  server = await KvorumServer.start(lab);
});
afterAll(() => lab.close());

function copy(from: string, path: string): void {
  cpSync(join(from, path), join(home, path), { recursive: true, verbatimSymlinks: true });
}

function application(name: string, files: Readonly<Record<string, string>>): string {
  const directory = join(home, name);
  for (const [path, text] of Object.entries({ "package.json": "{}", ...files })) {
    mkdirSync(dirname(join(directory, path)), { recursive: true });
    writeFileSync(join(directory, path), text);
  }
  return directory;
}

/** Starts Node.js in `directory`. */
function start(directory: string, ...args: string[]): Program {
  const environment = {
    DB_URL: `kvorum://127.0.0.1:${server.port}`,
    NEXT_TELEMETRY_DISABLED: "1",
    NO_COLOR: "1",
    // The application must not inherit Vitest's NODE_ENV.
    NODE_ENV: undefined,
  };
  const inDirectory = ["-c", 'cd "$0" && exec "$@"', directory];
  return lab.start("sh", [...inDirectory, process.execPath, ...args], environment);
}

/** Runs Node.js in `directory` to completion, and returns its output. */
async function run(directory: string, ...args: string[]): Promise<string> {
  const program = start(directory, ...args);
  const { code } = await program.waitForExit(END_MS_MAX);
  if (code !== 0) throw new Error(`${args.join(" ")} ended with ${code}:\n${program.output}`);
  return program.output;
}

test.each([
  ...repeats(["external", "{}"]),
  ["bundled", '{ ssr: { noExternal: true }, define: { __filename: "import.meta.filename" } }'],
])("a Vite SSR build works with the library %s", async (name, config) => {
  const directory = application(`vite ${name}`, {
    "package.json": '{ "type": "module" }',
    "vite.config.js": `export default ${config};`,
    "main.js": VITE_PROGRAM,
  });
  const vite = join(repository, "node_modules", "vite", "bin", "vite.js");
  await run(directory, vite, "build", "--ssr", "main.js");
  expect(await run(directory, "dist/main.js")).toBe(`${used(1)}\n${used(1)}\n`);
});

test.skipIf(isSkipped)("Jest works with real and fake timers", async () => {
  const directory = application("jest", { "db.test.js": JEST_TESTS });
  const jest = join(home, "node_modules", "jest", "bin", "jest.js");
  const said = await run(directory, jest, "--testTimeout=120000", `--cacheDirectory=${home}/cache`);
  expect(said).toMatch(/^Tests: +8 passed, 8 total$/m);
});

/** The release tier repeats the slow Next.js tests with the less fragile setting. */
const NEXT_SETTINGS = [
  ["bundled", ""],
  ...repeats(["external", 'serverExternalPackages: ["kvorum"]']),
];

describe.skipIf(isSkipped).each(NEXT_SETTINGS)("Next.js, with the library %s", (name, setting) => {
  const next = join(home, "node_modules", "next", "dist", "bin", "next");
  // Without `agentUpgrade: false`, Next.js checks online for newer versions.
  const config = `module.exports = {
    turbopack: { root: ${JSON.stringify(home)} }, experimental: { agentUpgrade: false }, ${setting}
  };`;
  const files = { ...NEXT_FILES, "next.config.js": config };

  /** Runs the Next.js server until `visit` has finished. */
  async function serving(
    directory: string,
    command: "dev" | "start",
    visit: (get: (path: string) => Promise<string>) => Promise<void>,
  ): Promise<void> {
    const port = await freePort();
    const program = start(directory, next, command, "-H", "127.0.0.1", "-p", `${port}`);
    const get = async (path: string): Promise<string> => {
      const answer = await fetch(`http://127.0.0.1:${port}${path}`);
      if (!answer.ok) throw new Error(`${path}: ${answer.status}\n${program.output}`);
      return answer.text();
    };
    try {
      await program.waitFor(/Ready in/, END_MS_MAX);
      // A route and a page share one database.
      expect(await get("/embedded")).toBe(`first ${used(1)}`);
      expect(await get("/")).toContain(`<p>${used(2)}</p>`);
      expect(await get("/connected")).toMatch(/^first ann \d+ 10000000$/);
      await visit(get);
    } finally {
      await program.kill();
    }
  }

  test("`next build` opens no database, and `next start` serves from one", async () => {
    const directory = application(`next build ${name}`, files);
    await run(directory, next, "build");
    expect(existsSync(join(directory, "data"))).toBe(false);
    await serving(directory, "start", async () => {
      expect(existsSync(join(directory, "data"))).toBe(true);
    });
  });

  test("`next dev` keeps the database open when a file changes", async () => {
    const directory = application(`next dev ${name}`, files);
    await serving(directory, "dev", async (get) => {
      writeFileSync(join(directory, "db.js"), files["db.js"].replace('"first"', '"second"'));
      await expect.poll(() => get("/embedded"), { timeout: END_MS_MAX }).toMatch(/^second ann /);
    });
  });
});
