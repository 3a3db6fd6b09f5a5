// Tests that the latest change of a limit or password wins, whether a command or an option of
// `open` makes it.
import { afterAll, expect, test } from "vitest";
import { open, type OpenOptions } from "../../src/index.ts";
import { kvorumPath, READY } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import { withConnection } from "../support/resp-connection.ts";

const lab = new Lab();
afterAll(() => lab.close());

async function runIn(
  data: string,
  options: OpenOptions,
  ...words: [string, ...string[]]
): Promise<unknown> {
  await using db = await open(data, options);
  return await db.command(...words);
}

test("a changed maxMemory replaces a stored limit, and an unchanged one does not", async () => {
  const data = lab.freshDirectory("limit");
  const limitWith = (options: OpenOptions): Promise<unknown> =>
    runIn(data, options, "CONFIG", "GET", "maxmemory");
  await runIn(data, { maxMemory: "1g" }, "CONFIG", "SET", "maxmemory", "2g");
  expect(await limitWith({ maxMemory: "1g" })).toEqual(["maxmemory", "2000000000"]);
  expect(await limitWith({})).toEqual(["maxmemory", "2000000000"]);
  for (const _ of ["changed", "unchanged"])
    expect(await limitWith({ maxMemory: "3g" })).toEqual(["maxmemory", "3000000000"]);
  await runIn(data, {}, "CONFIG", "SET", "maxmemory", "2g");
  expect(await limitWith({ maxMemory: 0 })).toEqual(["maxmemory", "0"]);
});

test("the disk engine rejects a maxMemory without space for data, and accepts more", async () => {
  const data = lab.freshDirectory("small-cache");
  await expect(open(data, { engine: "disk", maxMemory: "256kb" })).rejects.toMatchObject({
    code: "BAD_CONFIG",
    message: expect.stringMatching(/cache of 256.* KiB has no space for data.*Raise maxmemory/),
  });
  await using db = await open(data, { engine: "disk", maxMemory: "260kb" });
  for (let key = 0; key < 10; key++) expect(await db.command("SET", `${key}`, "x")).toBe("OK");
});

test("a tiny maxMemory is rejected only if the directory selects the disk engine", async () => {
  const data = lab.freshDirectory("stored-engine");
  await runIn(data, { engine: "disk" }, "PING");
  await expect(open(data, { maxMemory: "256kb" })).rejects.toMatchObject({ code: "BAD_CONFIG" });
  const missing = `${lab.freshDirectory("new-engine")}/missing`;
  expect(await runIn(missing, { maxMemory: "256kb" }, "PING")).toBe("PONG");
});

test("a changed password replaces a stored one, and an unchanged one does not", async () => {
  const data = lab.freshDirectory("password");
  const acceptedWith = async (password: string): Promise<string[]> => {
    await using db = await open(data, { listen: { port: 0, peerPort: 0, password } });
    const accepted = [];
    for (const each of ["old", "stored", "new"]) {
      const reply = await withConnection(db.port!, (connection) => connection.send("AUTH", each));
      if (reply === "+OK") accepted.push(each);
    }
    return accepted;
  };
  expect(await acceptedWith("old")).toEqual(["old"]);
  await runIn(data, {}, "ACL", "SETUSER", "default", "resetpass", ">stored");
  expect(await acceptedWith("old")).toEqual(["stored"]);
  for (const _ of ["changed", "unchanged"]) expect(await acceptedWith("new")).toEqual(["new"]);
});

test("open does not remove a setting that a server's configuration has stored", async () => {
  const data = lab.freshDirectory("shared");
  await runIn(data, {}, "PING");
  const flags = ["--port", "0", "--http", "no", "--data", data, "--changefeed-retention", "64mb"];
  const server = lab.start(process.execPath, [kvorumPath, "server", ...flags]);
  await server.waitFor(READY);
  await server.terminate();
  const name = "changefeed-retention";
  expect(await runIn(data, {}, "CONFIG", "GET", name)).toEqual([name, "64mb"]);
});
