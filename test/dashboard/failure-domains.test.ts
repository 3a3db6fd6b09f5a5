// Tests how the dashboard groups nodes by zone and host. The real cluster has two workers on one
// host and a read replica in another zone.
import type { Browser } from "playwright-core";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { freePort } from "../../bench/servers/ports.ts";
import { type HostGroup, zonesOf } from "../../dashboard/src/failure-domains.ts";
import type { NodeReport } from "../../src/server/report/types.ts";
import { KvorumServer, kvorumPath } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import { runCli } from "../support/shards.ts";
import { chromiumPath, openBrowser, openTab, type Tab } from "./browser.ts";

const HTTP_PORT_DISTANCE = 2_000;
const PEER_PORT_DISTANCE = 10_000;
/**
 * The port offsets that must be free. The second worker uses the next ports, and each worker also
 * has a port for Redis Cluster clients.
 */
const PORT_OFFSETS = [0, 1, 2, 2_000, 2_001, 10_000, 10_001];
const isRequired = process.env["REQUIRE_PEERS"] !== undefined;

/** Groups nodes that are given as `ZONE/HOST`. Their IDs start at 1. */
function groupsOf(...places: string[]): Record<string, string[]> {
  const nodes = places.map((place, at) => {
    const [zone, hostLabel] = place.split("/");
    return { id: at + 1, zone, hostLabel } as NodeReport;
  });
  const textOf = ({ name, nodes: own }: HostGroup): string =>
    `${name}:${own.map(({ id }) => id).join(" ")}`;
  return Object.fromEntries(zonesOf(nodes).map((zone) => [zone.name, zone.hosts.map(textOf)]));
}

test.each([
  {
    name: "does not group unlabeled nodes",
    places: ["/", "/", "/"],
    sites: { "": [":1", ":2", ":3"] },
  },
  { name: "omits hosts with one node", places: ["/a", "/b"], sites: { "": [":1", ":2"] } },
  {
    name: "groups the nodes that share a host",
    places: ["/a", "/b", "/", "/a", "/b"],
    sites: { "": ["a:1 4", "b:2 5", ":3"] },
  },
  {
    name: "sorts zones by name, with unzoned nodes last",
    places: ["/", "rack 10/a", "rack 9/b", "rack 9/b"],
    sites: { "rack 9": ["b:3 4"], "rack 10": [":2"], "": [":1"] },
  },
])("$name", ({ places, sites }) => {
  expect(Object.entries(groupsOf(...places))).toEqual(Object.entries(sites));
});

describe.skipIf(chromiumPath === undefined && !isRequired)("the node table", () => {
  const lab = new Lab();
  let port = 0;
  let replica: KvorumServer;
  let browser: Browser;
  let tab: Tab;

  /** Returns the first and third cell of each row, or the whole text of a heading row. */
  const rows = async (): Promise<string[]> => {
    const found = await tab.page.locator("table.nodes tbody tr").all();
    return Promise.all(
      found.map(async (row) => {
        const cells = await row.locator("th, td").allInnerTexts();
        return [cells[0], cells[2]].join(" ").replaceAll(/\s+/g, " ").trim();
      }),
    );
  };

  beforeAll(async () => {
    port = await freePort(PORT_OFFSETS);
    const place = ["--port", `${port}`, "--data", lab.freshDirectory("workers"), "--zone", "near"];
    const workers = [kvorumPath, "server", ...place, "--workers", "2", "--host-label", "m1"];
    // Without this flag, the workers generate a random secret that only they share.
    const secret = ["--cluster-secret", "secret"];
    await lab.start(process.execPath, [...workers, ...secret]).waitFor(/^kvorum .* ready /m);
    const join = ["--join", `127.0.0.1:${port + PEER_PORT_DISTANCE}`];
    const flags = [...join, ...secret, "--replica", "yes", "--zone", "far"];
    replica = await KvorumServer.start(lab, { shards: 1, nodes: 1, flags });
    browser = await openBrowser();
    tab = await openTab(browser, `http://127.0.0.1:${port + HTTP_PORT_DISTANCE}/`);
  });
  afterAll(async () => {
    await browser?.close();
    await lab.close();
  });

  test("shows zones, hosts, read replicas and shard leadership", async () => {
    const wanted = [
      "Zone far",
      "3 Read replica",
      "Zone near, host m1 2 nodes",
      // Node 1 leads the system shard and a shard with half of the slots.
      "1 Leads 2 shards",
      "2 Leads 1 shard",
    ];
    await expect.poll(rows, { timeout: 60_000 }).toEqual(wanted);
    await tab.page.getByText("Single host: no replicas on other hosts").waitFor();
    expect(await runCli(port, "node list")).toMatch(/^ +3 {2}far +\S+ +learner/m);
  });

  test("shows which node is down", async () => {
    await replica.kill();
    await expect.poll(rows).toContainEqual(expect.stringMatching(/^3 Down for \d+ s$/));
    expect(await runCli(port, "node list")).toMatch(/^ +3 {2}far +\S+ +down/m);
    expect(tab.problems).toEqual([]);
  });
});
