// Tests the package as a program outside the repository uses it: installed from its archive, with
// type declarations.
import { execFileSync } from "node:child_process";
import {
  existsSync,
  readdirSync,
  readFileSync,
  realpathSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { Lab, repository } from "../support/lab.ts";
import { unpackInto } from "./packed.ts";

const PROGRAM = `
import { connect, type Database, DbError, open } from "kvorum";
import { type Command, hasErrorCode, type ScoredMember } from "kvorum";
import { KvorumStore } from "kvorum/keyv";
import { sessionStore } from "kvorum/express-session";
import { kvorumDriver } from "kvorum/unstorage";
import session from "express-session";
import { Keyv } from "keyv";
import { Keyv as OlderKeyv } from "keyv-5";

const db = await open(":memory:", { listen: { port: 0 } });
session({ store: sessionStore(session, db), secret: "s", resave: false, saveUninitialized: false });
new Keyv({ store: new KvorumStore(db), namespace: "pages" });
new OlderKeyv({ store: new KvorumStore(db), namespace: "pages" });
const far: Database = await connect(\`kvorum://127.0.0.1:\${db.port}\`);
const isNew: boolean = await far.set("greeting", "hello", { ttlMs: 60_000 });
const text: string | null = db.getSync("greeting");
const names = [KvorumStore.name, sessionStore.name, kvorumDriver(db).name, DbError.name];
console.log(isNew, text, names.join(" "));
await far.close();
await db.close();

interface User { plan: "free" | "pro"; visits?: number }
export async function typed(on: Database, field: string): Promise<unknown> {
  const untyped: ReturnType<Database["hash"]> = on.hash("h");
  const value: string | null = await on.hash("h").get(field);
  const all: Map<string, string> = await untyped.all();
  await on.hash("h").set({ [field]: 1, bytes: new Uint8Array(1) });
  await untyped.incr(field);
  await on.queue("q", { attempts: 1, maxBackoffMs: 1 }).add(1, { delayMs: 1 });
  await on.json("j").set(1, "ifAbsent");
  const plan: User["plan"] | null = await on.hash<User>("u").get("plan");
  // @ts-expect-error The field is not a number.
  await on.hash<User>("u").incr("plan");
  const user: { plan?: User["plan"]; visits?: string } = await on.hash<User>("u").toObject();
  const index = on.index<User>("i", { on: "json", prefix: "u:", fields: { plan: "tag" } });
  const whole: User = (await index.search()).hits[0].value;
  const page = await index.search({ select: ["plan"], facets: ["plan"], highlight: ["plan"] });
  const [{ value: chosen, excerpts }] = page.hits;
  whole.plan = page.facets.plan[0].count > 0 && excerpts.plan[0].isMatch ? chosen.plan : "pro";
  // @ts-expect-error The field was not selected.
  chosen.visits;
  // @ts-expect-error The facet was not requested.
  page.facets.visits;
  // @ts-expect-error The document has no such field.
  await index.search({ select: ["plans"] });
  const best: ScoredMember[] = await on.sortedSet("z").top(1);
  const commands: Command[] = [["GET", "a"]];
  const count: number = await on.transaction(() => best.length + commands.length);
  await on.set("a", 1, { EXAT: count, PXAT: count, KEEPTTL: user.plan === "pro" });
  const error = new DbError("OWN_CODE", "A script can return any code.");
  if (hasErrorCode(error, "UNCERTAIN") || error.code === "OWN_CODE") return error.facts;
  // @ts-expect-error The code is misspelled.
  hasErrorCode(error, "UNCERTIAN");
  return on.transaction(async (tx) => {
    tx.hash<User>("u").incr("visits");
    tx.hash<User>("u").set({ visits: 1 });
    // @ts-expect-error The field does not allow this value.
    tx.json<User>("u").at("plan").set("gold");
    // @ts-expect-error The job is not a user.
    tx.queue<User>("q").add(1);
    return [value, all, plan];
  });
}
`;

const COMMONJS_PROGRAM = `
const { open } = require("kvorum");
const { KvorumStore } = require("kvorum/keyv");
open(":memory:").then(async (db) => {
  await db.set("greeting", "hello");
  console.log(await db.get("greeting"), KvorumStore.name);
  await db.close();
});
`;

const lab = new Lab();

afterAll(() => lab.close());

const directory = lab.freshDirectory("program");
const modules = join(directory, "node_modules");

function run(command: string, args: readonly string[]): string {
  return execFileSync(command, args, { cwd: directory, encoding: "utf8" });
}

beforeAll(() => {
  unpackInto(directory);
  for (const name of readdirSync(join(repository, "node_modules"))) {
    if (name.startsWith(".")) continue;
    symlinkSync(join(repository, "node_modules", name), join(modules, name));
  }
});

test("the help shows a directory with every page that the package and the alerts name", () => {
  const installed = realpathSync(join(modules, "kvorum"));
  for (const args of [["--help"], ["node", "add", "--help"]]) {
    const help = run(process.execPath, [join(installed, "bin", "kvorum.js"), ...args]);
    expect(help).toContain(`  ${join(installed, "docs")}\n`);
  }
  const named = [join(installed, "dist"), join(repository, "deploy")]
    .flatMap((path) => readdirSync(path, { recursive: true, withFileTypes: true }))
    .filter((entry) => entry.isFile() && !entry.parentPath.includes(".cache"))
    .flatMap(({ parentPath, name }) => {
      const text = readFileSync(join(parentPath, name), "utf8");
      // Users see the comments of declarations, but not those of bundles.
      const visible = name.endsWith(".js") ? text.replaceAll(/^ *(\/\/|\/?\*).*/gm, "") : text;
      return visible.match(/(?<![\w/])docs\/[a-z\d/-]+\.md/g) ?? [];
    });
  expect(named).toContain("docs/operations/disaster-recovery.md");
  expect(named.filter((page) => !existsSync(join(installed, page)))).toEqual([]);
});

test("an external program type-checks and runs with the package", () => {
  writeFileSync(join(directory, "package.json"), '{ "type": "module" }');
  writeFileSync(join(directory, "program.ts"), PROGRAM);
  const options = ["--module", "nodenext", "--target", "es2022", "--strict"];
  const compiler = join(repository, "node_modules", "typescript", "bin", "tsc");
  run(process.execPath, [compiler, ...options, "program.ts"]);
  expect(run(process.execPath, ["program.js"])).toBe(
    "true hello KvorumStore sessionStore kvorum DbError\n",
  );
  // Load it as CommonJS without require(esm), which is the only way that Jest supports.
  writeFileSync(join(directory, "older.cjs"), COMMONJS_PROGRAM);
  const withoutModules = ["--no-experimental-require-module", "older.cjs"];
  expect(run(process.execPath, withoutModules)).toBe("hello KvorumStore\n");
});
