// Uses the data pages on three nodes with three shards and the disk engine, before and after the
// kill of a leader that does not serve the page.
import type { Browser, Page } from "playwright-core";
import { afterAll, expect, onTestFinished, test } from "vitest";
import { connect, type Database } from "../../src/index.ts";
import { Lab } from "../support/lab.ts";
import { ProcessCluster } from "../support/process-cluster.ts";
import { lacksBrowser, openBrowser, openTab, runInConsole } from "./browser.ts";
import { KeysPage } from "./keys-page.ts";

const ALL_COLD = new URL("../support/all-cold.mjs", import.meta.url).href;
/** Values of this size are offloaded to disk. */
const PADDING = "x".repeat(2000);

const lab = new Lab();
let browser: Browser | undefined;
afterAll(async () => {
  await browser?.close();
  await lab.close();
});

/** Their slots are 3300, 7365, 11298 and 15495, so each shard has one. */
const NAMES = ["b", "c", "d", "a"];

/** Gives each shard a queue with a failed job. */
async function addFailedJobs(db: Database): Promise<void> {
  for (const name of NAMES) {
    const queue = db.queue<string>(name, { attempts: 1 });
    await queue.add(PADDING);
    const worker = queue.work(() => Promise.reject(new Error(`${name} has failed`)));
    await expect.poll(() => queue.stats(), { timeout: 60_000 }).toMatchObject({ failed: 1 });
    await worker.stop();
  }
}

async function retryFailedJobs(page: Page, url: string, db: Database): Promise<void> {
  await page.goto(`${url}/#/queues?db=1`);
  for (const name of NAMES) {
    await page.getByRole("link", { name: `Failed in ${name}: 1` }).click();
    const row = page.getByRole("row").filter({ hasText: `${name} has failed` });
    await row.getByRole("button", { name: "Retry" }).press("Enter");
    await page.getByRole("link", { name: `Waiting in ${name}: 1` }).waitFor();
    expect(await db.queue(name).list("waiting")).toMatchObject([{ data: PADDING }]);
  }
}

/** Expects Search, Memory and Console to find only the edited hashes, from all shards. */
async function expectHashes(page: Page, url: string): Promise<void> {
  const linksIn = (name: string) =>
    page.getByRole("region", { name }).getByRole("link").allInnerTexts();
  await page.goto(`${url}/#/search`);
  await page.getByText("1 to 4 of 4 documents").waitFor();
  expect((await linksIn("Query")).toSorted()).toEqual(NAMES.toSorted());
  for (const name of NAMES) await page.getByRole("cell", { name: `new ${name}` }).waitFor();

  await page.goto(`${url}/#/memory`);
  await page.getByRole("button", { name: "Analyze" }).click();
  const summary = await page.getByText(/^[\d.]+ KiB in 4 keys$/).innerText();
  expect(Number.parseFloat(summary) * 1024).toBeGreaterThan(NAMES.length * PADDING.length);
  await page.getByText("Every key was measured.").waitFor();
  expect((await linksIn("Largest keys")).toSorted()).toEqual(NAMES.toSorted());

  await page.goto(`${url}/#/console`);
  expect(await runInConsole(page, `EXISTS ${NAMES.join(" ")}`)).toBe("4");
}

test.skipIf(lacksBrowser)("the data pages work through a failover", async () => {
  const cluster = await ProcessCluster.start(lab, {
    http: true,
    shards: 3,
    flags: ["--engine", "disk"],
    nodeOptions: ["--import", ALL_COLD],
  });
  browser = await openBrowser();
  const ids = await cluster.refreshIds();
  const victim = ids.indexOf((await cluster.shards(0))[0]!.leader);
  const serving = cluster.others(victim)[0]!;
  const db = await connect(`kvorum://127.0.0.1:${cluster.nodes[serving]!.port}`);
  onTestFinished(() => db.close());
  const strings = Array.from({ length: 600 }, (_, at) => `${at % 2 ? "odd" : "even"}:${at}`);
  await Promise.all(strings.map((name) => db.command("SET", name, PADDING)));
  await db.command("FT.CREATE", "names", "SCHEMA", "name", "TEXT");
  const jobs = await connect(`kvorum://127.0.0.1:${cluster.nodes[serving]!.port}/1`);
  onTestFinished(() => jobs.close());
  await addFailedJobs(jobs);
  for (const name of NAMES) await db.command("HSET", name, "name", "old", "padding", PADDING);

  const { page } = await openTab(browser, cluster.url(serving));
  const keys = new KeysPage(page, cluster.url(serving));
  const deleteAll = async (prefix: string): Promise<void> => {
    await keys.countForDeletion(prefix);
    await keys.button("Delete 300 keys").click();
    await keys.seen(/^300 keys deleted$/);
    await keys.button("Close", keys.dialog).click();
  };
  const open = async (name: string): Promise<void> => {
    await keys.button(`hash ${name}`).click();
    await keys.details.getByRole("heading", { name, exact: true }).waitFor();
  };
  await keys.open("");
  await keys.seen("604 keys");
  await deleteAll("odd:");
  await keys.seen("304 keys");
  for (const name of NAMES) {
    await open(name);
    await keys.edit("name", "Value", `new ${name}`);
  }

  // Each commit meets a change of another field, and the first one also meets the failover.
  await page.route("**/v1/transaction*", async (route) => {
    if (route.request().postDataJSON().if !== undefined) {
      await Promise.all(NAMES.map((name) => db.command("HINCRBY", name, "hits", 1)));
      if (cluster.isUp(victim)) await cluster.kill(victim);
    }
    await route.continue();
  });
  for (const name of NAMES) {
    await open(name);
    await keys.saveRow();
    expect(await db.command("HMGET", name, "name", "padding")).toEqual([`new ${name}`, PADDING]);
  }
  expect(cluster.isUp(victim)).toBe(false);

  await keys.open("key=even:0");
  expect(await keys.field("Value").inputValue()).toBe(PADDING);
  await deleteAll("even:");
  await keys.seen("This key does not exist");
  await keys.seen(/^4 keys$/);
  expect(await db.command("DBSIZE")).toBe(4);
  await expectHashes(page, cluster.url(serving));
  await retryFailedJobs(page, cluster.url(serving), jobs);
  cluster.expectNoExits();
});
