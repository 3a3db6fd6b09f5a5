// Tests what the dashboard does with requests that are slow, unanswered, refused or impossible.
import type { Browser } from "playwright-core";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { connect, type Database } from "../../src/index.ts";
import { presetRules } from "../../src/server/core/user-presets.ts";
import { KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import { lacksBrowser, openBrowser, openTab } from "./browser.ts";
import { KeysPage } from "./keys-page.ts";

describe.skipIf(lacksBrowser)("requests", () => {
  const lab = new Lab();
  let browser: Browser;
  let db: Database;
  let url: string;

  beforeAll(async () => {
    const server = await KvorumServer.start(lab, { nodes: 1, http: true });
    db = await connect(`kvorum://127.0.0.1:${server.port}`);
    url = `http://127.0.0.1:${server.httpPort}`;
    browser = await openBrowser();
  });
  afterAll(async () => {
    await browser?.close();
    await db?.close();
    await lab.close();
  });

  const open = async (path: string): Promise<KeysPage> =>
    new KeysPage((await openTab(browser, `${url}/#/${path}`)).page, url);

  /** Delays transactions until the returned function is called. */
  async function holdWrites({ page }: KeysPage): Promise<() => void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    await page.route("**/v1/transaction*", (route) => promise.then(() => route.continue()));
    return resolve;
  }

  test("a slow change offers no Cancel, and does not close the next dialog", async () => {
    const keys = await open("keys");
    const release = await holdWrites(keys);
    const name = keys.field("Name", keys.dialog);
    await keys.button("New key").press("Enter");
    await name.fill("first");
    await keys.button("Create").press("Enter");
    await keys.seen("Working…");
    const canCancel = await keys.button("Cancel", keys.dialog).isEnabled();
    await keys.button("Close", keys.dialog).press("Enter");
    await keys.button("New key").press("Enter");
    await name.fill("second");
    release();
    await keys.seen("Never expires");
    expect(await keys.dialog.count()).toBe(1);
    expect(await name.inputValue()).toBe("second");
    expect(canCancel).toBe(false);
  });

  test("Escape keeps the typed text of a row that is being saved", async () => {
    await db.command("HSET", "hash", "field", "old");
    const keys = await open("keys?key=hash");
    await keys.edit("field", "Value", "typed");
    const release = await holdWrites(keys);
    await keys.button("Save").click();
    await keys.details.locator("textarea[readonly]").first().waitFor();
    await keys.field("Value").press("Escape");
    await db.command("HSET", "hash", "field", "other");
    release();
    await keys.seen("Nothing was saved");
    expect(await keys.field("Value").count()).toBe(1);
    expect(await keys.field("Value").inputValue()).toBe("typed");
  });

  test("a change whose response is lost says that it may have been made", async () => {
    const keys = await open("keys");
    await keys.page.route("**/v1/transaction*", (route) => route.fetch().then(() => route.abort()));
    await keys.button("New key").press("Enter");
    await keys.field("Name", keys.dialog).fill("lost");
    await keys.button("Create").press("Enter");
    expect(await keys.dialog.getByRole("alert").innerText()).toContain("may have taken effect");
    expect(await db.command("EXISTS", "lost")).toBe(1);
  });

  test.each([".", ".."])("the queue %s is not requested from another endpoint", async (name) => {
    const { page } = await open(`queues?queue=${name}`);
    expect(await page.getByRole("alert").innerText()).toContain("cannot use the name");
  });

  test("Queues asks a user who is limited to a prefix for that prefix", async () => {
    await db.queue("mail", { prefix: "app:" }).add("job");
    await db.command("ACL", "SETUSER", "app", "on", ">secret", ...presetRules("prefix", "app:"));
    const extraHTTPHeaders = { authorization: `Basic ${btoa("app:secret")}` };
    const { page } = await openTab(browser, `${url}/#/queues`, { extraHTTPHeaders });
    expect(await page.getByRole("alert").innerText()).toContain(
      "limited to a key prefix, enter it",
    );
    await page.getByLabel("Key prefix").fill("app:");
    await page.keyboard.press("Enter");
    await page.getByRole("link", { name: "Waiting in mail: 1" }).waitFor();
  });
});
