// Checks how an embedded database handles the code that it loads at first use.
import { afterAll, expect, test } from "vitest";
import { Lab } from "../support/lab.ts";

const lab = new Lab();

afterAll(() => lab.close());

/** Runs code with `db` and `isLoaded` in a new process, and returns what it prints. */
async function run(data, code) {
  const source = `
    import { registerHooks } from "node:module";
    let [isLoaded, isMissing] = [false, false];
    registerHooks({
      load(url, context, next) {
        if (isMissing) throw new Error("the file is gone");
        const module = next(url, context);
        isLoaded ||= String(module.source).includes("compiled/search/index/search-index.js");
        return module;
      },
    });
    const { open } = await import("${new URL("../../dist/index.js", import.meta.url).href}");
    await using db = await open(${JSON.stringify(data)});
    const find = async (word) => (await db.command("FT.SEARCH", "notes", word, "NOCONTENT"))[0];
    ${code}`;
  const program = lab.start(process.execPath, ["--input-type=module", "--eval", source]);
  const { code: status } = await program.exited;
  expect({ status, output: program.output }).toMatchObject({ status: 0 });
  return program.output.trim();
}

test("the first search command loads the engine, and so does a stored index", async () => {
  const data = lab.freshDirectory("data");
  const created = await run(
    data,
    `await db.command("HSET", "a", "title", "milk");
    console.log(isLoaded);
    await db.command("FT.CREATE", "notes", "SCHEMA", "title", "TEXT");
    console.log(isLoaded, await find("milk"));`,
  );
  expect(created).toBe("false\ntrue 1");
  const reopened = await run(
    data,
    `await db.command("HSET", "b", "title", "milk");
    console.log(await find("milk"));`,
  );
  expect(reopened).toBe("2");
  const unused = `while (!isLoaded) await new Promise((resolve) => setTimeout(resolve, 10));
    console.log(isLoaded);`;
  expect(await run(data, unused)).toBe("true");
});

test("a command fails with the cause if the engine cannot be loaded", async () => {
  const output = await run(
    lab.freshDirectory("data"),
    `isMissing = true;
    await db.command("FT.CREATE", "notes", "SCHEMA", "title", "TEXT").catch((error) => {
      console.log(error.message);
    });
    console.log(await db.command("PING"));`,
  );
  expect(output).toBe("ERR this node cannot load search: Error: the file is gone\nPONG");
});

test("open fails with the cause in a process without WebAssembly", async () => {
  const source = `
    const { open } = await import("${new URL("../../dist/index.js", import.meta.url).href}");
    await open(":memory:").catch((error) => console.log(error.message));`;
  const program = lab.start(process.execPath, ["--jitless", "--input-type=module", "-e", source]);
  expect(await program.exited).toMatchObject({ code: 0 });
  expect(program.output).toContain("Kvorum needs WebAssembly: start Node.js without --jitless");
});
