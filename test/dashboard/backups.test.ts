// Tests the Backups page in a browser, with a real backup, a change feed consumer, a Redis replica
// and a standby cluster.
import { join } from "node:path";
import type { Browser, Locator } from "playwright-core";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { runCommands, runOk } from "../backup/helpers.ts";
import { KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import { isInstalled, RedisServer } from "../support/redis-server.ts";
import { save } from "../support/save.ts";
import { chromiumPath, openBrowser, openTab, type Tab } from "./browser.ts";

const HTTP_PORT_DISTANCE = 2_000;
const POLL_OPTIONS = { timeout: 60_000 };
const isRequired = process.env["REQUIRE_PEERS"] !== undefined;

const panel = ({ page }: Tab, name: string): Locator => page.getByRole("region", { name });
const cells = (tab: Tab, name: string): Promise<string[]> =>
  panel(tab, name).getByRole("cell").allInnerTexts();
const like = (pattern: RegExp): unknown => expect.stringMatching(pattern);

describe.skipIf(chromiumPath === undefined && !isRequired)("the Backups page", () => {
  const lab = new Lab();
  let browser: Browser;
  let server: KvorumServer;
  let tab: Tab;

  const start = (): Promise<KvorumServer> => KvorumServer.start(lab, { nodes: 1, http: true });
  const open = ({ port }: KvorumServer, page: string): Promise<Tab> =>
    openTab(browser, `http://127.0.0.1:${port + HTTP_PORT_DISTANCE}/#/${page}`);

  beforeAll(async () => {
    [browser, server] = await Promise.all([openBrowser(), start()]);
    tab = await open(server, "overview");
  });
  afterAll(async () => {
    await browser?.close();
    await lab.close();
  });

  test("shows the command for the first backup, and then the backup's age", async () => {
    const { page } = tab;
    await page.getByRole("link", { name: "Set up backups" }).click();
    const command = await panel(tab, "Backup locations").locator(".empty code").innerText();
    expect(await page.getByRole("heading", { level: 2 }).allInnerTexts()).toEqual([
      "Backup locations",
      "Change feed",
    ]);
    const directory = join(lab.freshDirectory("backup"), "first");
    const words = command.split(" ").map((word) => (word === "./backup" ? directory : word));
    await runOk(lab, ...words.slice(1));
    await page.getByText(/^The newest backup is \d+ s old\.$/).waitFor();
    const row = [like(/^\d+ s$/), like(/\d:\d\d/), "One-time"];
    expect(await cells(tab, "Backup locations")).toEqual([...row, like(/first$/)]);
    expect(tab.problems).toEqual([]);
  });

  test("shows how to enable the change feed, then its retention and consumers", async () => {
    await panel(tab, "Change feed")
      .getByText('CONFIG SET changefeed-retention "4gb 24h"')
      .waitFor();
    const connection = await server.connect();
    await connection.call("CONFIG", "SET", "changefeed-retention", "4gb 24h");
    await runCommands(connection, "KV.CHANGES");
    // Changes are written in blocks, and a snapshot finishes the current block.
    await runCommands(connection, "SET key value");
    await save(connection);
    await expect
      .poll(() => cells(tab, "Change feed"), POLL_OPTIONS)
      .toEqual([like(/^[1-9][\d.]* (Ki)?B$/), "4gb 24h", "1"]);
    connection.close();
    await expect.poll(async () => (await cells(tab, "Change feed"))[2], POLL_OPTIONS).toBe("0");
  });

  test.skipIf(!isInstalled("redis-server"))("shows a Redis replica while connected", async () => {
    const redis = await RedisServer.start(lab, ["--replicaof", "127.0.0.1", `${server.port}`]);
    // The most recent PING may still be unacknowledged.
    await expect
      .poll(() => cells(tab, "Redis replicas"), POLL_OPTIONS)
      .toEqual([`127.0.0.1:${redis.port}`, "Online", like(/^\d+ B$/), like(/^\d s$/)]);
    await tab.page.setViewportSize({ width: 390, height: 780 });
    expect(await tab.page.evaluate("document.documentElement.scrollWidth")).toBe(390);
    await redis.stop();
    await panel(tab, "Redis replicas").waitFor({ state: "detached" });
    expect(tab.problems).toEqual([]);
  });

  test("shows the primary cluster, and warns when it is down", async () => {
    const follower = await start();
    const source = `127.0.0.1:${server.port}`;
    await follower.with((connection) => runCommands(connection, `KV.FOLLOW START ${source}`));
    const second = await open(follower, "backups");
    await expect
      .poll(() => cells(second, "Primary cluster"), POLL_OPTIONS)
      .toEqual(["Replicating", like(/^[\d.]+ s$/), like(/\d:\d\d/)]);
    await server.kill();
    await second.page
      .getByText(/^Replication from the primary cluster 127\.0\.0\.1.* is stalled: /)
      .waitFor();
    expect(second.problems).toEqual([]);
    // The page of the killed node must stop showing the backup's age.
    await tab.page.getByText("The newest backup is").waitFor({ state: "detached" });
  });
});
