// Settings from all their places, and the page of the reference that is made from their table. To
// renew it: `npx vitest run src/cli/settings -u`.
import { expect, test } from "vitest";
import { findParameter } from "../../server/config/parameters.ts";
import { MemoryKeyspace } from "../../keyspace/memory/memory-keyspace.ts";
import { parameters } from "../../server/server.ts";
import { ServerTester } from "../../server/testing/server-tester.ts";
import { parseConfig } from "./config-file.ts";
import { resolveServerConfig } from "./server-config.ts";
import { variableOf } from "./setting.ts";
import { gatherSettings, plainValues } from "./setting-sources.ts";
import { serverSettings } from "./settings.ts";
import { explainSettings, settingsText } from "./settings-report.ts";

test("flags go before the environment, and both are named", async () => {
  const environment = { KVORUM_PORT: "7000", KVORUM_REQUIREPASS: "hidden", HOME: "/" };
  const { values } = await gatherSettings({ port: 7001, maxmemory: 1024 }, environment);
  const lines = settingsText(explainSettings(values)).split("\n");
  const words = (name: string): string[] =>
    lines.find((line) => line.startsWith(`${name} `))!.split(/ {2,}/);
  expect(words("port")).toEqual(["port", "7001", "--port", "at start"]);
  expect(words("peer-port")).toEqual(["peer-port", "17001", "default", "at start"]);
  expect(words("maxmemory")[3]).toBe("CONFIG SET maxmemory");
  expect(words("requirepass")[2]).toBe("KVORUM_REQUIREPASS");
  expect(lines.join("")).not.toContain("hidden");
});

test("words of settings may have capital letters, wherever they come from", async () => {
  const capitals = parseConfig('fsync = "EVERYSEC"\nhttp = "No"', "f", serverSettings);
  expect([...capitals.values()].map(({ value }) => value)).toEqual(["everysec", "no"]);
  const { values } = await gatherSettings({}, { KVORUM_FSYNC: "EverySec", KVORUM_HTTP: "NO" });
  expect(resolveServerConfig(plainValues(values), "")).toMatchObject({
    fsync: "everysec",
    servesHttp: false,
  });
  const switches = serverSettings.filter(({ value }) => value === "yes|no");
  expect(switches.map(({ parse }) => parse("YES"))).toEqual(switches.map(() => "yes"));
});

test("the file in deploy/ is one that a node takes", async () => {
  const { values, configFile } = await gatherSettings({ config: "deploy/kvorum.toml" }, {});
  const config = resolveServerConfig(plainValues(values), configFile);
  expect(config).toMatchObject({ port: 6379, bootstrapExpect: 3, loopbackOnly: false });
});

test.each([
  { name: "KVORUM_PROT", value: "1", says: "did you mean KVORUM_PORT?" },
  { name: "KVORUM_MAX_MEMORY", value: "1", says: "did you mean KVORUM_MAXMEMORY?" },
  { name: "KVORUM_COLOUR", value: "1", says: "`kvorum server --help` lists the settings" },
  { name: "KVORUM_FSYNC", value: "often", says: 'KVORUM_FSYNC: "often" will not do: Allowed: al' },
  { name: "KVORUM_SLOWLOG_MAX_LEN", value: "-1", says: "must be between 0 and 100000" },
])("refused: $name=$value", async ({ name, value, says }) => {
  await expect(gatherSettings({}, { [name]: value })).rejects.toThrow(says);
});

test("what Kubernetes sets for a service called kvorum is left alone", async () => {
  const { values } = await gatherSettings(
    {},
    {
      KVORUM_PORT: "tcp://10.0.0.7:6379",
      KVORUM_SERVICE_HOST: "10.0.0.7",
      KVORUM_SERVICE_PORT_REDIS: "6379",
      KVORUM_PORT_6379_TCP_ADDR: "10.0.0.7",
      KVORUM_PEERS_SERVICE_PORT: "16379",
      KVORUM_CLI_AUTH: "x",
    },
  );
  expect([...values.keys()]).toEqual([]);
});

test("what is said to be live is, and defaults are what a server has", async () => {
  const tester = await ServerTester.start();
  tester.backend.keyspace = new MemoryKeyspace({ seed0: 1, seed1: 2 });
  const session = tester.connect();
  for (const { parameter, standard, group } of serverSettings) {
    if (parameter === undefined) continue;
    expect(findParameter({ parameters }, parameter)?.prepare).toBeTypeOf("function");
    if (group !== "Tuning") continue;
    const before = session.ask(`CONFIG GET ${parameter}`);
    expect(await tester.replyOf(session, `CONFIG SET ${parameter} "${standard}"`)).toBe("+OK");
    expect(session.ask(`CONFIG GET ${parameter}`)).toBe(before);
  }
});

test("the page on the configuration is up to date", async () => {
  await expect(page()).toMatchFileSnapshot("../../../docs/reference/configuration.md");
});

function page(): string {
  const groups = [...new Set(serverSettings.map(({ group }) => group))];
  const sections = groups.map((group) => {
    const rows = serverSettings
      .filter((setting) => setting.group === group && setting.hidden !== true)
      .map(({ name, value, text, standard = "", parameter }) => {
        const shown = standard === "" ? "" : `\`${standard}\``;
        const live = parameter === undefined ? "" : `\`${parameter}\``;
        const cells = [`\`${name}\``, `\`${value}\``, text, shown, live];
        return `| ${cells.map((cell) => cell.replaceAll("|", "\\|")).join(" | ")} |`;
      });
    const head = [
      "| setting | value | what it does | default | `CONFIG SET` |",
      "| - | - | - | - | - |",
    ];
    return [`## ${group}`, "", ...head, ...rows, ""].join("\n");
  });
  return `${INTRODUCTION}\n${sections.join("\n")}`;
}

const INTRODUCTION = `# Configuration

Every setting can be given as a flag of \`kvorum server\` (\`--peer-port 17000\`), as a variable
(\`${variableOf("peer-port")}=17000\`) and in a TOML file named by \`--config\` or \`KVORUM_CONFIG\`
(\`peer-port = 17000\`; lists as \`["a", "b"]\`). A flag goes before a variable, and that before the
file. Names that do not exist are refused, with the place and the nearest one that does.

\`kvorum config print\`, with the same flags, shows what would count and who said so. A name in the
last column can be changed while the node runs, by \`CONFIG SET\` or \`kvorum config set\`; that
holds until the node stops. What goes when memory is full (\`maxmemory\`, its policy and samples,
\`lfu-*\`) concerns all nodes: changed at one it holds at all, and stays when they start again,
whatever their flags say. Certificates are read again when their files change.

This page is made from the table in \`src/cli/settings/settings.ts\`.
`;
