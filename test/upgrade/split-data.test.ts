// Split shards and paged collections survive an upgrade, in data directories and in backups. These
// tests read the archives in this directory and need no git history.
import { afterAll, describe, expect, test } from "vitest";
import { runOk } from "../backup/helpers.ts";
import { KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import { RELEASE_TABLE } from "../support/releases.ts";
import { save } from "../support/save.ts";
import { reshard, runShardCli } from "../support/shards.ts";
import { describeAll } from "./all-data.ts";
import { recorded, unpack } from "./archives.ts";
import { SPLIT_SHARDS, SPLITS_LEVEL } from "./split-data.ts";

const lab = new Lab();
afterAll(() => lab.close());

describe.each(RELEASE_TABLE.filter(({ level }) => level >= SPLITS_LEVEL))(
  "split shards and paged collections of release $version",
  ({ commit }) => {
    const expected = recorded(`data-${commit}-split`);

    test("open unchanged, and survive a merge and a snapshot by this build", async () => {
      const data = unpack(lab, `data-${commit}-split`);
      await runOk(lab, "check", data);
      const server = await KvorumServer.start(lab, { data });
      expect(await server.with(describeAll)).toEqual(expected);
      expect(JSON.parse(await runShardCli(server.port, "list --json")).shards).toHaveLength(
        SPLIT_SHARDS,
      );
      await reshard(server.port, SPLIT_SHARDS - 1);
      await server.with(save);
      await server.kill();
      await server.restart();
      expect(await server.with(describeAll)).toEqual(expected);
      await server.kill();
    });

    test("are restored from its backup", async () => {
      const [backup, data] = [
        unpack(lab, `backup-${commit}-split`),
        lab.freshDirectory("restored"),
      ];
      await runOk(lab, "backup", backup, "--check");
      await runOk(lab, "restore", backup, "--to", data);
      const server = await KvorumServer.start(lab, { data });
      expect(await server.with(describeAll)).toEqual(expected);
      await server.kill();
    });
  },
);
