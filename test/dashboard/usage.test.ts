// Tests the pages that show what uses the memory and the time: Memory and Performance.
import type { Browser } from "playwright-core";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import { RespConnection } from "../support/resp-connection.ts";
import { chromiumPath, openBrowser, openTab } from "./browser.ts";

const POLL_OPTIONS = { timeout: 60_000 };
const isRequired = process.env["REQUIRE_PEERS"] !== undefined;

describe.skipIf(chromiumPath === undefined && !isRequired)("usage", () => {
  const lab = new Lab();
  let browser: Browser;
  let server: KvorumServer;
  let client: RespConnection;
  const open = (path: string) => openTab(browser, `http://127.0.0.1:${server.httpPort}/#/${path}`);

  beforeAll(async () => {
    server = await KvorumServer.start(lab, { nodes: 1, http: true });
    client = await RespConnection.open(server.port);
    await client.send("SELECT", "1");
    await client.pipeline(Array.from({ length: 20_000 }, (_, at) => ["SET", `user:${at}`, "v"]));
    await client.send("RPUSH", "log:all", ...Array.from({ length: 2000 }, () => "x".repeat(1000)));
    browser = await openBrowser();
  });
  afterAll(async () => {
    client?.close();
    await browser?.close();
    await lab.close();
  });

  test("the Memory page finds a large key, and follows its URL", async () => {
    const { page, problems } = await open("memory?db=1");
    const firstRow = (name: string) =>
      page.getByRole("region", { name }).locator("tbody tr").first();
    await page.getByRole("button", { name: "Analyze" }).click();
    await page.getByText(/^[\d.]+ MiB in 20,001 keys$/).waitFor();
    await page.getByText("Every key was measured.").waitFor();
    const link = firstRow("Largest keys").getByRole("link");
    expect(await link.getAttribute("href")).toBe("#/keys?db=1&key=log%3Aall");
    await firstRow("By prefix").getByRole("button", { name: "log:" }).click();
    await page.getByText(/ MiB in 1 key$/).waitFor();
    expect(page.url()).toContain("db=1&prefix=log%3A");
    await page.getByLabel("Database").selectOption("2");
    await page.getByText("No analysis yet").waitFor();
    expect(await page.getByRole("table").count()).toBe(0);
    await page.goBack();
    const request = page.waitForRequest(/full=true/);
    await page.getByRole("button", { name: "Full scan" }).click();
    expect((await request).url()).toContain("db=1&prefix=log%3A");
    await page.getByText(/ MiB in 1 key$/).waitFor();
    expect(problems).toEqual([]);
  });

  test("the Memory page cancels an analysis", async () => {
    const { page } = await open("memory");
    await page.route(/v1\/memory/, () => undefined);
    await page.getByRole("button", { name: "Full scan" }).click();
    const canceled = page.waitForEvent("requestfailed");
    await page.getByRole("button", { name: "Cancel" }).click();
    expect((await canceled).url()).toContain("/v1/memory");
    await page.getByText("No analysis yet").waitFor();
  });

  test("the table of commands has all of them, and sorts by any column", async () => {
    const names = "get strlen type ttl pttl exists llen hlen scard zcard xlen hgetall smembers";
    for (const name of names.split(" ")) await client.send(name, "none");
    await client.send("EVAL", "for i = 1, 2e7 do end", "0");
    const { page, problems } = await open("performance");
    const table = page.getByRole("table").filter({ hasText: "Average" });
    const shown = () => table.locator("tbody td:first-child").allTextContents();
    await table.getByRole("button", { name: "Average" }).click();
    await expect.poll(async () => (await shown())[0], POLL_OPTIONS).toBe("eval");
    await page.setViewportSize({ width: 390, height: 780 });
    await table.getByRole("button", { name: "Command" }).click();
    await table.locator("[aria-sort=ascending]").waitFor();
    const sorted = await shown();
    expect(sorted).toEqual(expect.arrayContaining(names.split(" ")));
    expect(sorted).toEqual(sorted.toSorted());
    expect(problems).toEqual([]);
  });
});
