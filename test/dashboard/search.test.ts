// Tests the Search page in a browser.
import type { Browser } from "playwright-core";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { connect, type Database } from "../../src/index.ts";
import { KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import { chromiumPath, openBrowser, openTab } from "./browser.ts";

const HTTP_PORT_DISTANCE = 2_000;
const isRequired = process.env["REQUIRE_PEERS"] !== undefined;

describe.skipIf(chromiumPath === undefined && !isRequired)("the Search page", () => {
  const lab = new Lab();
  let browser: Browser;
  let db: Database;
  let url: string;

  beforeAll(async () => {
    const { port } = await KvorumServer.start(lab, { nodes: 1, http: true });
    db = await connect(`kvorum://127.0.0.1:${port}`);
    url = `http://127.0.0.1:${port + HTTP_PORT_DISTANCE}`;
    browser = await openBrowser();
  });
  afterAll(async () => {
    await browser?.close();
    await db?.close();
    await lab.close();
  });

  test("lists an index, pages through its documents, and explains errors", async () => {
    const { page, problems } = await openTab(browser, `${url}/#/search`);
    await page.getByText("FT.CREATE books").waitFor();
    const vector = Buffer.from(new Float32Array([0.7, -1]).buffer);
    await Promise.all(
      Array.from({ length: 25 }, (_, at) =>
        db.command("HSET", `book:${at}`, "title", `Volume ${at}`, "year", 2000 + at, "v", vector),
      ),
    );
    await db.command("HSET", "book:bad", "year", "unknown");
    const schema = "title TEXT year NUMERIC v VECTOR FLAT 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2";
    await db.command("FT.CREATE", "books", "PREFIX", 1, "book:", "SCHEMA", ...schema.split(" "));
    await page.getByText("1 document could not be indexed").waitFor();
    await page.getByLabel("Problems").getByText('such as "book:bad" in the index books').waitFor();
    const cells = await page.getByLabel("Indexes").getByRole("cell").allTextContents();
    expect(cells.slice(0, -1)).toEqual(["books", "Ready", "Hash", "book:*", "3", "25", "1"]);

    await page.getByRole("button", { name: "Next" }).click();
    await page.getByText("21 to 25 of 25 documents").waitFor();
    const results = page.getByRole("region", { name: "Query" });
    const titles = await results.getByRole("columnheader").allInnerTexts();
    expect(titles).toEqual(["Key", "title", "year"]);
    expect(problems).toEqual([]);

    const search = async (text: string): Promise<void> => {
      await page.getByLabel("Query text").fill(text);
      await page.keyboard.press("Enter");
    };
    await search("@year:[2007");
    expect(await results.getByRole("alert").textContent()).toMatch(/^Syntax error/);
    await search("volume @year:[2007 2007]");
    await page.getByRole("cell", { name: "Volume 7" }).waitFor();
    expect(await page.evaluate("document.activeElement.type")).toBe("search");
    await page.setViewportSize({ width: 390, height: 780 });
    expect(await page.evaluate("document.documentElement.scrollWidth")).toBe(390);
    await page.getByRole("link", { name: "book:7" }).click();
    await page.getByRole("heading", { name: "book:7" }).waitFor();

    await db.command("JSON.SET", "user:1", "$", '{"tags": ["red", "blue"]}');
    await db.command("FT.CREATE", "users", "ON", "JSON", "SCHEMA", "$.tags[*]", "TAG");
    await page.goto(`${url}/#/search?index=users`);
    await page.getByRole("cell", { name: "red, blue" }).waitFor();
  });

  test("shows why a build has stopped, until the limit is raised", async () => {
    await db.command("FLUSHALL");
    await Promise.all(
      Array.from({ length: 3000 }, (_, at) => db.command("HSET", `note:${at}`, "text", `w${at}`)),
    );
    await db.command("CONFIG", "SET", "search-maxmemory", "20kb");
    await db.command("FT.CREATE", "notes", "PREFIX", 1, "note:", "SCHEMA", "text", "TEXT");
    const { page } = await openTab(browser, `${url}/#/search`);
    await page.getByRole("cell", { name: "Build stopped" }).waitFor();
    expect(await page.getByRole("region", { name: "Query" }).innerText()).toContain(
      "raise 'search-maxmemory'",
    );
    await db.command("CONFIG", "SET", "search-maxmemory", "0");
    await page.getByText("1 to 20 of 3,000 documents").waitFor();
  });
});
