// Two settings are stored under other names than users see, because stored data never changes.
import { describe, expect, test } from "vitest";
import {
  decodeSettings,
  encodeSettings,
  SETTINGS_NAME,
} from "../../server/core/settings-format.ts";
import { ServerTester } from "../../server/testing/server-tester.ts";
import { ShardKeyspace } from "../../storage/shard-keyspace.ts";
import { parseConfig } from "./config-file.ts";
import { variableOf } from "./setting.ts";
import { gatherSettings } from "./setting-sources.ts";
import { serverSettings } from "./settings.ts";

async function startServer(): Promise<ServerTester> {
  const tester = await ServerTester.start();
  tester.backend.keyspace = new ShardKeyspace({ seed0: 1, seed1: 2 });
  return tester;
}

describe.each([
  { name: "replication-factor", stored: "copies", value: "5" },
  { name: "changefeed-retention", stored: "log-keep", value: "1gb" },
])("$name, which is stored as $stored,", ({ name, stored, value }) => {
  test("is written under the stored name", async () => {
    const tester = await startServer();
    expect(await tester.replyOf(tester.connect(), `CONFIG SET ${name} ${value}`)).toBe("+OK");
    const settings = decodeSettings(tester.server.systemData.get(SETTINGS_NAME));
    expect([...settings]).toEqual([[stored, value]]);
  });

  test("takes the value that another node has stored", async () => {
    const tester = await startServer();
    const update = tester.server.systemData.update(SETTINGS_NAME, () =>
      encodeSettings([[stored, value]]),
    );
    await tester.replyOf(tester.connect(), "SET key 1");
    await update;
    expect(tester.connect().ask(`CONFIG GET ${name}`)).toBe(
      `*2 $${name.length} ${name} $${value.length} ${value}`,
    );
  });

  test("cannot be set or read under the stored name", async () => {
    const client = (await startServer()).connect();
    expect(client.ask(`CONFIG SET ${stored} ${value}`)).toMatch(/^-ERR Unknown option/);
    expect(client.ask(`CONFIG GET ${stored}`)).toBe("*0");
    await expect(gatherSettings({}, { [variableOf(stored)]: value })).rejects.toThrow(
      "does not match any setting",
    );
    expect(() => parseConfig(`${stored} = "${value}"`, "kvorum.toml", serverSettings)).toThrow(
      `unknown setting "${stored}"`,
    );
  });
});
