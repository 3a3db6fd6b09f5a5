// Type-checks and runs the code blocks of the README and the manual. A new block runs by default.
// Its set-up goes in fixtures.ts, and the reason why it cannot run goes in exclusions.ts.
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { isInstalled } from "../support/redis-server.ts";
import { type Block, blocksOf, manualBlocks, resolveTable } from "./blocks.ts";
import { EXCLUSIONS } from "./exclusions.ts";
import { FIXTURES } from "./fixtures.ts";
import { isProgram, typeErrors } from "./programs.ts";
import { runPage } from "./run-page.ts";
import { Session } from "./session.ts";

const hasClients = isInstalled("redis-cli") && isInstalled("curl");
let shared: Session;

beforeAll(async () => {
  shared = await Session.open();
  await shared.serve("kvorum server");
});

afterAll(() => shared.close());

describe("the examples", () => {
  const blocks = manualBlocks();
  const fixtures = resolveTable(blocks, FIXTURES);
  const exclusions = resolveTable(blocks, EXCLUSIONS);
  const runnable = blocks.filter((block) => !exclusions.has(block));

  test("have no type errors", async () => {
    expect(await typeErrors(shared.lab, blocks.filter(isProgram), fixtures)).toBe("");
  });

  for (const page of new Set(runnable.map((block) => block.page))) {
    const own = runnable.filter((block) => block.page === page);
    const canRun = hasClients && own.every((block) => fixtures.get(block)?.isAvailable?.() ?? true);
    // oxlint-disable-next-line vitest/expect-expect -- runPage makes the assertions.
    test.skipIf(!canRun)(`of ${page} run as shown`, async () => {
      await runPage(shared, own, fixtures);
    });
  }
});

describe("the check fails for", () => {
  const sample = (language: string, text: string): Block[] =>
    blocksOf("a.md", `# A\n\`\`\`${language}\n${text}\n\`\`\`\n`);

  test("a wrong type in TypeScript or JavaScript", async () => {
    const blocks = ["ts", "js"].flatMap((language) =>
      sample(language, 'await db.set("a", "b", { ttlMs: "1s" });'),
    );
    expect(await typeErrors(shared.lab, blocks, new Map())).toMatch(
      /^a\.md:3: error TS[^]*\na\.md:3: error TS/,
    );
  });

  test.skipIf(!hasClients).each([
    ["a wrong reply", "text", "> INCR a\n(integer) 2", /a\.md:2: .*\(integer\) 1/],
    ["an error reply", "text", "INCR a b", /wrong number of arguments/],
    ["an error in redis-cli", "sh", "redis-cli INCR a b", /wrong number of arguments/],
    ["wrong output", "console", "$ echo one\ntwo", /'one'.*'two'/],
    ["a wrong value", "ts", "const sum = 1 + 1; // 3, the sum", /2 !== 3/],
    ["a wrong logged value", "js", 'console.log("a"); // b', /'a' !== 'b'/],
    ["a value that is not reached", "js", "for (const a of []) a; // 1", /did not run/],
    ["a failed command", "sh", "false\ntrue", /"code":1/],
    ["a program that is not allowed", "sh", "uname", /uname: command not found/],
    ["an unknown language", "ruby", "puts 1", /cannot run "ruby"/],
  ])("%s", async (_, language, text, message) => {
    await expect(runPage(shared, sample(language, text), new Map())).rejects.toThrow(message);
  });

  test("a stale exclusion", () => {
    const exclusions = { "a.md": { sudo: "needs root" } };
    expect(() => resolveTable(sample("sh", "true"), exclusions)).toThrow('0 blocks contain "sudo"');
  });
});
