// Tests that this build opens the data directory of every release without losing anything.
import { afterAll, expect, test } from "vitest";
import { runOk } from "../backup/helpers.ts";
import { KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import { FIRST_RELEASES, RELEASES, SAMPLED_RELEASES } from "../support/releases.ts";
import { save } from "../support/save.ts";
import { describeAll } from "./all-data.ts";
import { recorded, unpack } from "./archives.ts";
import { repeats } from "../support/scale.ts";

const lab = new Lab();
afterAll(() => lab.close());

const WITH_DISK_ENGINE = RELEASES.filter((release) => !FIRST_RELEASES.includes(release));
// In every tier, features.test.ts or a conversion below opens the memory engine's other archives.
const WRITTEN = [...SAMPLED_RELEASES, ...WITH_DISK_ENGINE.map((release) => `${release}-disk`)];

const CASES = [
  ...WRITTEN.map((release) => ({ release, engine: "", flags: [] as string[] })),
  ...repeats({ release: "87d41bd-disk", engine: "memory", flags: [] }),
  { release: "87d41bd-disk", engine: "", flags: ["--compression", "zstd", "--maxmemory", "1mb"] },
  { release: "87d41bd", engine: "disk", flags: ["--compression", "lz4", "--maxmemory", "1mb"] },
  ...repeats(
    { release: "ca3ae4e3-disk", engine: "memory", flags: [] },
    { release: "ca3ae4e3", engine: "disk", flags: ["--maxmemory", "1mb"] },
  ),
  { release: "31e6b211-split", engine: "memory", flags: [] },
];

test.each(CASES)(
  "opens data of $release ($engine $flags) with all types, TTLs, users and settings",
  async ({ release, engine, flags }) => {
    const data = unpack(lab, `data-${release}`);
    const expected = recorded(`data-${release}`);
    if (engine !== "") await runOk(lab, "convert", data, "--engine", engine);
    const server = await KvorumServer.start(lab, { data, flags });
    expect(await server.with(describeAll)).toEqual(expected);
    // The data also survives a snapshot written by this build.
    await server.with(save);
    await server.kill();
    await server.restart();
    expect(await server.with(describeAll)).toEqual(expected);
    await server.kill();
  },
);
