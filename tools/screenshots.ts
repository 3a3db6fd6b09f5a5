// Takes the screenshots in docs/images/ from a three-node cluster with sample data and load.
// Run `npm run build`, then `node tools/screenshots.ts`. It needs Chromium on the PATH.
// With a directory as the argument, it instead writes every page there for review, at desktop and
// phone widths, and again with one node down.
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import type { Page } from "playwright-core";
import { connect, type Database } from "../src/index.ts";
import { ProcessCluster } from "../test/support/process-cluster.ts";
import { openBrowser, openTab } from "../test/dashboard/browser.ts";
import { Lab, repository } from "../test/support/lab.ts";
import { reshard } from "../test/support/shards.ts";

const DESKTOP = { width: 1280, height: 860 };
const PHONE = { width: 390, height: 780 };
const SHARDS = 6;
const USERS = 240;
/** Long enough to fill the charts, which show at least a minute. */
const LOAD_MS = 65_000;
const SETTLE_MS = 2000;
const PAGES = {
  performance: "performance",
  overview: "overview",
  keys: "keys?key=order:1002",
  tree: "keys",
  hash: "keys?key=user:7:profile",
  queues: "queues?queue=mail&state=failed",
  console: "console",
  events: "events",
  cluster: "cluster",
  backups: "backups",
  users: "users",
  settings: "settings",
};
type PageName = keyof typeof PAGES;

async function addKeys(db: Database): Promise<void> {
  const users = Array.from({ length: USERS }, (_, id) => [
    db.command("HSET", `user:${id}:profile`, "name", `User ${id}`, "plan", "team"),
    db.command("SADD", `user:${id}:roles`, "member"),
    db.command("SET", `session:${(id * 7919).toString(16)}`, id, "EX", 3600),
  ]);
  await Promise.all(users.flat());
  for (let id = 1001; id <= 1006; id++) {
    const customer = { name: "Ada Lovelace", email: "ada@example.com" };
    const items = [
      { sku: "BOOK-42", quantity: 2, price: 19.95 },
      { sku: "PEN-7", quantity: 1, price: 4.5 },
    ];
    const order = JSON.stringify({ id, status: "paid", customer, items, isGift: false });
    await db.command("JSON.SET", `order:${id}`, "$", order);
  }
  await db.command("ZADD", "leaderboard", 120, "ada", 95, "grace");
  await db.command("XADD", "audit", "*", "action", "login", "user", "7");
}

async function addJobs(db: Database): Promise<void> {
  const mail = db.queue<{ to: string }>("mail", { attempts: 1 });
  for (const name of ["ann", "ben"]) await mail.add({ to: `${name}@example.com` });
  const worker = mail.work(({ data }) => Promise.reject(new Error(`550 no mailbox ${data.to}`)));
  while ((await mail.list("failed")).length < 2) await pause(100);
  await worker.stop();
  await mail.add({ to: "eve@example.com" }, { delayMs: 600_000 });
  for (const image of ["a.png", "b.png", "c.png"]) await db.queue("thumbnails").add({ image });
}

async function runLoad(db: Database, stop: AbortSignal): Promise<void> {
  for (let round = 0; !stop.aborted; round++) {
    const reads = Array.from({ length: 60 + Math.round(20 * Math.sin(round / 25)) }, (_, at) =>
      db.command("HGETALL", `user:${(round + at) % USERS}:profile`),
    );
    const writes = ["home", "cart", "search"].map((page) => db.command("INCR", `views:${page}`));
    await Promise.all([...reads, ...writes, pause(200)]);
  }
}

async function show(page: Page, name: PageName): Promise<void> {
  await page.goto(new URL(`#/${PAGES[name]}`, page.url()).href);
  await pause(SETTLE_MS);
  await page.locator(".loading").first().waitFor({ state: "detached" });
}

async function takeForDocs(page: Page): Promise<void> {
  const pathOf = (name: string): string =>
    join(repository, "docs", "images", `dashboard-${name}.png`);
  for (const name of ["performance", "overview", "keys", "cluster"] as const) {
    await show(page, name);
    await page.screenshot({ path: pathOf(name), fullPage: name === "cluster" });
  }
  await page.setViewportSize(PHONE);
  await show(page, "overview");
  await page.screenshot({ path: pathOf("phone") });
}

async function takeForReview(page: Page, start: string, names: readonly PageName[]): Promise<void> {
  for (const name of names) {
    await show(page, name);
    for (const size of [PHONE, DESKTOP]) {
      await page.setViewportSize(size);
      await pause(300);
      await page.screenshot({ path: `${start}${name}-${size.width}.png`, fullPage: true });
    }
  }
}

const reviewDirectory = process.argv[2];
const lab = new Lab();
const browser = await openBrowser();
try {
  const cluster = await ProcessCluster.start(lab, { http: true });
  const { port } = cluster.nodes[0]!;
  await reshard(port, SHARDS);
  const db = await connect(`kvorum://127.0.0.1:${port}`);
  await addKeys(db);
  await addJobs(db);
  const stop = new AbortController();
  const load = runLoad(db, stop.signal);
  const { page, problems } = await openTab(browser, `${cluster.url(0)}/#/performance`);
  await Promise.race([load, pause(LOAD_MS)]);
  if (reviewDirectory === undefined) await takeForDocs(page);
  else await takeForReview(page, join(reviewDirectory, "up-"), Object.keys(PAGES) as PageName[]);
  stop.abort();
  await load;
  await db.close();
  if (problems.length > 0) throw new Error(`the browser reported: ${problems.join("; ")}`);
  if (reviewDirectory !== undefined) {
    await cluster.kill(2);
    await pause(3 * SETTLE_MS);
    const names = ["overview", "cluster", "performance", "events"] as const;
    await takeForReview(page, join(reviewDirectory, "down-"), names);
  }
} finally {
  await browser.close();
  await lab.close();
}
