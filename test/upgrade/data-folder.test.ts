// Data that a release has written open whole.
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, expect, test } from "vitest";
import { succeed } from "../backup/tools.ts";
import { KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import { RELEASES } from "../support/releases.ts";
import { describeAll } from "./all-data.ts";

const lab = new Lab();
afterAll(() => lab.close());

const WRITTEN = [...RELEASES, "87d41bd-disk"];

const CASES = [
  ...WRITTEN.map((release) => ({ release, engine: "", flags: [] as string[] })),
  { release: "87d41bd-disk", engine: "memory", flags: [] },
  { release: "87d41bd-disk", engine: "", flags: ["--compression", "zstd", "--maxmemory", "1mb"] },
  { release: "87d41bd", engine: "disk", flags: ["--compression", "lz4", "--maxmemory", "1mb"] },
];

test.each(CASES)(
  "data of $release, $engine $flags: all types, expiries, users and settings",
  async ({ release, engine, flags }) => {
    const folder = import.meta.dirname;
    const data = lab.freshFolder("data");
    execFileSync("tar", ["-xzf", join(folder, `data-${release}.tar.gz`), "-C", data]);
    const expected = JSON.parse(readFileSync(join(folder, `data-${release}.json`), "utf8"));
    if (engine !== "") await succeed(lab, "convert", data, "--engine", engine);
    const server = await KvorumServer.start(lab, { data, flags });
    expect(await server.with(describeAll)).toEqual(expected);
    // What the present release has made of them opens, too.
    await server.with((connection) => connection.call("SAVE"));
    await server.kill();
    await server.restart();
    expect(await server.with(describeAll)).toEqual(expected);
  },
);
