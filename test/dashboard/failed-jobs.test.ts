// Tests that the actions on failed jobs run once and report what the server did, and that the page
// shows the jobs whole.
import { setTimeout as sleep } from "node:timers/promises";
import type { Browser, Page } from "playwright-core";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { connect, type Database } from "../../src/index.ts";
import { KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import { chromiumPath, openBrowser, openTab } from "./browser.ts";

const POLL_OPTIONS = { timeout: 60_000 };
const isRequired = process.env["REQUIRE_PEERS"] !== undefined;

describe.skipIf(chromiumPath === undefined && !isRequired)("failed jobs", () => {
  const lab = new Lab();
  let browser: Browser;
  let server: KvorumServer;
  let db: Database;

  beforeAll(async () => {
    server = await KvorumServer.start(lab, { nodes: 1, http: true });
    db = await connect(`kvorum://127.0.0.1:${server.port}`);
    browser = await openBrowser();
  });
  afterAll(async () => {
    await browser?.close();
    await db?.close();
    await lab.close();
  });

  async function withFailed(name: string, count: number, reason = "no") {
    const queue = db.queue<number>(name, { attempts: 1 });
    const ids = await queue.addAll(Array.from({ length: count }, (_, data) => ({ data })));
    const worker = queue.work(() => Promise.reject(new Error(reason)));
    await expect.poll(() => queue.stats(), POLL_OPTIONS).toMatchObject({ failed: count });
    await worker.stop();
    return { queue, ids };
  }
  const open = async (query: string): Promise<Page> =>
    (await openTab(browser, `http://127.0.0.1:${server.httpPort}/#/queues?${query}`)).page;
  const button = (page: Page, name: string) => page.getByRole("button", { name, exact: true });
  const confirm = (page: Page, name: string) =>
    page.getByRole("dialog").getByRole("button", { name }).press("Enter");

  test.each([120, 250])("two clicks %d ms apart retry one job", async (ms) => {
    const { queue, ids } = await withFailed(`double${ms}`, 3);
    const page = await open(`queue=double${ms}`);
    const retry = button(page, "Retry").first();
    await retry.hover();
    for (const pauseMs of [ms, 500]) {
      await page.mouse.down();
      await page.mouse.up();
      await sleep(pauseMs);
    }
    await expect.poll(() => button(page, "Retry").count(), POLL_OPTIONS).toBeLessThan(3);
    expect(await queue.stats()).toMatchObject({ failed: 2, waiting: 1 });
    await page.getByText(`Queued job ${ids[0]} for retry`).waitFor();
  });

  test("says that another client has handled a job", async () => {
    const { queue, ids } = await withFailed("shared", 2);
    const page = await open("queue=shared");
    await button(page, "Remove").first().click();
    const dialog = page.getByRole("dialog");
    await dialog.getByText(`Job ${ids[0]} of the queue shared in database 0`).waitFor();
    await queue.retryFailed(ids[0]!);
    await confirm(page, "Remove");
    await dialog.getByText(/is gone from the failed jobs, so nothing was removed/).waitFor();
    await page.keyboard.press("Escape");
    await page.route(/failed\/retry/, async (request) => {
      await queue.removeFailed(ids[1]!);
      await request.continue();
    });
    await page.getByRole("row", { name: ids[1]! }).getByText("Retry").press("Enter");
    await page.getByText(`Job ${ids[1]} is gone from the failed jobs`).waitFor();
    expect(await queue.stats()).toMatchObject({ failed: 0, waiting: 1 });
  });

  test("keeps the page in the URL, and leaves a page that has become empty", async () => {
    const { queue } = await withFailed("paged", 53);
    const page = await open("queue=paged");
    const shows = (count: number) =>
      expect.poll(() => button(page, "Retry").count(), POLL_OPTIONS).toBe(count);
    await button(page, "Next page").click();
    await shows(3);
    await page.reload();
    for (const left of [3, 2, 1]) {
      await shows(left);
      await button(page, "Retry").first().press("Enter");
    }
    await shows(50);
    expect(await button(page, "Next page").count()).toBe(0);
    await button(page, "Retry all").press("Enter");
    await page.getByText("The queue now has 50 failed jobs.").waitFor();
    await confirm(page, "Retry");
    await page.getByText("Queued 50 jobs for retry").waitFor();
    expect(await queue.stats()).toMatchObject({ failed: 0, waiting: 53 });
  });

  test("opens a queue in view, and shows all lines of an error", async () => {
    for (let at = 0; at < 30; at++) await db.queue(`filler${at}`).add(at);
    await withFailed("broken", 1, "one\ntwo\nthree\nfour");
    const page = await open("");
    await page.getByRole("link", { name: "broken", exact: true }).click();
    const error = page.getByRole("cell", { name: /one/ });
    await expect.poll(async () => (await error.boundingBox())!.y, POLL_OPTIONS).toBeLessThan(860);
    await error.getByRole("button", { name: "show all 4 lines" }).click();
    await expect.poll(() => error.innerText(), POLL_OPTIONS).toBe("one\ntwo\nthree\nfour");
  });

  test("shows all of a job's data, with its numbers as stored", async () => {
    const text = `{"text":"${"x".repeat(200)}","id":9007199254740993}`;
    await db.command("XADD", "queue:{exact}", "*", "data", text);
    const page = await open("queue=exact&state=waiting");
    await page.getByRole("button", { name: /show all/ }).click();
    await expect.poll(() => page.getByRole("cell").allTextContents(), POLL_OPTIONS).toContain(text);
  });
});
