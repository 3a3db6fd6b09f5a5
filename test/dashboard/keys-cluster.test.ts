// Uses the Keys page on three nodes with three shards and the disk engine, before and after the
// kill of a leader that does not serve the page.
import type { Browser } from "playwright-core";
import { afterAll, expect, onTestFinished, test } from "vitest";
import { connect } from "../../src/index.ts";
import { Lab } from "../support/lab.ts";
import { ProcessCluster } from "../support/process-cluster.ts";
import { lacksBrowser, openBrowser, openTab } from "./browser.ts";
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

test.skipIf(lacksBrowser)("browses, edits and deletes keys through a failover", async () => {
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
  // The slots of these keys are 3300, 7365, 11298 and 15495, so each shard has one.
  const hashes = ["b", "c", "d", "a"];
  for (const name of hashes) await db.command("HSET", name, "name", "old", "padding", PADDING);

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
  for (const name of hashes) {
    await open(name);
    await keys.edit("name", "Value", `new ${name}`);
  }

  // Each commit meets a change of another field, and the first one also meets the failover.
  await page.route("**/v1/transaction*", async (route) => {
    if (route.request().postDataJSON().if !== undefined) {
      await Promise.all(hashes.map((name) => db.command("HINCRBY", name, "hits", 1)));
      if (cluster.isUp(victim)) await cluster.kill(victim);
    }
    await route.continue();
  });
  for (const name of hashes) {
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
  cluster.expectNoExits();
});
