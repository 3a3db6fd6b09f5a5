// Renamed settings: every source accepts both names, and the replicated state keeps the old one.
import { Command } from "commander";
import { describe, expect, test } from "vitest";
import { SettingSources } from "../../http/setting-sources.ts";
import { ShardKeyspace } from "../../storage/shard-keyspace.ts";
import { findParameter } from "../../server/config/parameters.ts";
import { decodeSettings, SETTINGS_NAME } from "../../server/core/settings-format.ts";
import { parameters } from "../../server/server.ts";
import { ServerTester } from "../../server/testing/server-tester.ts";
import { parseConfig } from "./config-file.ts";
import { resolveServerConfig } from "./server-config.ts";
import { variableOf } from "./setting.ts";
import {
  addServerFlags,
  gatherSettings,
  type GivenSettings,
  plainValues,
} from "./setting-sources.ts";
import { explainSettings, sourcesByParameter, withFormerNames } from "../../cli/settings-report.ts";
import { serverSettings } from "./settings.ts";

type Pairs = readonly (readonly [name: string, value: string])[];
type GivenSettingValues = GivenSettings["values"];

function serverCommand(): Command {
  const command = new Command("server").exitOverride().configureOutput({ writeErr: () => {} });
  addServerFlags(command);
  return command;
}

function flagsOf(pairs: Pairs): Record<string, unknown> {
  const words = pairs.flatMap(([name, value]) => [`--${name}`, value]);
  return serverCommand().parse(words, { from: "user" }).opts();
}

async function fromFlags(pairs: Pairs): Promise<GivenSettingValues> {
  return (await gatherSettings(flagsOf(pairs), {})).values;
}

async function fromEnvironment(pairs: Pairs): Promise<GivenSettingValues> {
  const environment = Object.fromEntries(pairs.map(([name, value]) => [variableOf(name), value]));
  return (await gatherSettings({}, environment)).values;
}

async function fromFile(pairs: Pairs): Promise<GivenSettingValues> {
  const lines = pairs.map(([name, value]) => `${name} = "${value}"`);
  return parseConfig(lines.join("\n"), "kvorum.toml", serverSettings);
}

async function startServer(): Promise<ServerTester> {
  const tester = await ServerTester.start();
  tester.backend.keyspace = new ShardKeyspace({ seed0: 1, seed1: 2 });
  return tester;
}

function pairReply(name: string, value: string): string {
  return `$${name.length} ${name} $${value.length} ${value}`;
}

describe.each([
  { name: "replication-factor", old: "copies", value: "5", other: "all" },
  { name: "changefeed-retention", old: "log-keep", value: "1gb", other: "2h" },
])("$name and its old name $old", ({ name, old, value, other }) => {
  describe.each([
    { source: "flags", read: fromFlags, shown: (key: string) => `--${key}` },
    { source: "environment", read: fromEnvironment, shown: variableOf },
    { source: "file", read: fromFile, shown: (key: string) => `"${key}"` },
  ])("$source", ({ read, shown }) => {
    test.each([name, old])("%s configures the node", async (key) => {
      const config = resolveServerConfig(plainValues(await read([[key, value]])));
      expect([...config.parameters]).toEqual([[name, value]]);
    });

    test("both names are accepted only if their values are equal", async () => {
      const both = (second: string): Promise<GivenSettingValues> =>
        read([
          [name, value],
          [old, second],
        ]);
      expect([...plainValues(await both(value.toUpperCase()))]).toEqual([[name, value]]);
      await expect(both(other)).rejects.toMatchObject({
        code: "BAD_CONFIG",
        message: expect.stringMatching(`"${old}" .* "${name}"`),
      });
    });

    test("an invalid value is reported under the name that was used", async () => {
      await expect(read([[old, "nonsense"]])).rejects.toThrow(shown(old));
    });
  });

  test.each([
    [name, old],
    [old, name],
  ])("the flag %s overrides the variable for %s", async (flag, variable) => {
    const environment = { [variableOf(variable)]: other };
    const { values } = await gatherSettings(flagsOf([[flag, value]]), environment);
    expect([...values]).toEqual([[name, { value, source: `--${flag}` }]]);
  });

  test("the help lists only the new name", () => {
    const help = serverCommand().helpInformation();
    expect(help).toContain(`--${name} `);
    expect(help).not.toContain(`--${old} `);
  });

  test.each([name, old])("%s can be validated before a server exists", (key) => {
    const { check } = findParameter({ parameters }, key)!.startup!;
    expect(check(value)).toBeNull();
    expect(check("nonsense")).toContain("must be");
  });

  test.each([name, old])("CONFIG SET %s changes both and stores the old name", async (key) => {
    const tester = await startServer();
    const client = tester.connect();
    expect(await tester.replyOf(client, `CONFIG SET ${key} ${value}`)).toBe("+OK");
    for (const each of [name, old]) {
      expect(client.ask(`CONFIG GET ${each}`)).toBe(`*2 ${pairReply(each, value)}`);
      expect(client.ask("CONFIG GET *")).toContain(pairReply(each, value));
    }
    const stored = decodeSettings(tester.server.systemData.get(SETTINGS_NAME));
    expect([...stored]).toEqual([[old, value]]);
  });

  test("CONFIG SET accepts both names only if their values are equal", async () => {
    const tester = await startServer();
    const client = tester.connect();
    const before = client.ask(`CONFIG GET ${name}`);
    expect(await tester.replyOf(client, `CONFIG SET ${old} ${other} ${name} ${value}`)).toMatch(
      new RegExp(`^-ERR CONFIG SET failed .* - '${old}' .* '${name}'`),
    );
    expect(client.ask(`CONFIG GET ${name}`)).toBe(before);
    expect(await tester.replyOf(client, `CONFIG SET ${old} ${value} ${name} ${value}`)).toBe("+OK");
    expect(client.ask(`CONFIG GET ${name}`)).toBe(`*2 ${pairReply(name, value)}`);
  });

  test("the JSON of config print has both names", async () => {
    const lines = withFormerNames(explainSettings(await fromFlags([[name, value]])));
    const [current, former] = [name, old].map((key) => lines.find((line) => line.name === key));
    expect(current?.source).toBe(`--${name}`);
    expect(former).toEqual({ ...current, name: old, parameter: old });
  });

  test("HTTP lists both names with the source of their value", async () => {
    const tester = await startServer();
    const given = sourcesByParameter(await fromFlags([[old, value]]));
    const settings = new SettingSources(tester.server, given);
    const sources = (): unknown[] =>
      [name, old].map((key) => settings.describe().find((each) => each.name === key)?.source);
    expect(sources()).toEqual([`--${old}`, `--${old}`]);
    await tester.replyOf(tester.connect(), `CONFIG SET ${name} ${other}`);
    const changed: unknown = expect.stringMatching(/^CONFIG SET\W/);
    expect(sources()).toEqual([changed, changed]);
  });
});
