// Tests the Queues page in a browser, and its HTTP endpoints, with a real queue worker.
import type { Browser } from "playwright-core";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { connect, type Database } from "../../src/index.ts";
import { KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import { chromiumPath, openBrowser, openTab } from "./browser.ts";

const HTTP_PORT_DISTANCE = 2_000;
const POLL_OPTIONS = { timeout: 60_000 };
const isRequired = process.env["REQUIRE_PEERS"] !== undefined;

const lab = new Lab();
let db: Database;
let url: string;

beforeAll(async () => {
  const { port } = await KvorumServer.start(lab, { nodes: 1, http: true });
  db = await connect(`kvorum://127.0.0.1:${port}`);
  url = `http://127.0.0.1:${port + HTTP_PORT_DISTANCE}`;
});
afterAll(async () => {
  await db.close();
  await lab.close();
});

describe.skipIf(chromiumPath === undefined && !isRequired)("the Queues page", () => {
  let browser: Browser;

  beforeAll(async () => {
    browser = await openBrowser();
  });
  afterAll(() => browser?.close());

  test("shows why jobs failed, retries one, removes the rest, and pauses", async () => {
    const mail = db.queue<{ to: string }>("mail/eu", { attempts: 1 });
    const ids = await mail.addAll(["ann", "ben"].map((to) => ({ data: { to } })));
    await mail.add({ to: "eve" }, { delayMs: 600_000 });
    const worker = mail.work(({ data }) => Promise.reject(new Error(`${data.to} is unknown`)));
    await expect.poll(() => mail.stats(), POLL_OPTIONS).toMatchObject({ failed: 2 });
    await worker.stop();
    const { page, problems } = await openTab(browser, `${url}/#/queues`);
    await page.getByRole("link", { name: "Delayed in mail/eu: 1" }).click();
    await page.getByText('{"to":"eve"}').waitFor();
    await page.getByRole("link", { name: "mail/eu", exact: true }).click();
    await page.getByRole("cell", { name: ids[0]! }).waitFor();
    const row = page.getByRole("row").filter({ hasText: "ann is unknown" });
    await row.getByRole("button", { name: "Retry" }).click();
    await page.getByRole("link", { name: "Waiting in mail/eu: 1" }).waitFor();
    await page.getByRole("button", { name: "Pause" }).click();
    await page.getByRole("button", { name: "Resume" }).waitFor();
    await page.getByRole("button", { name: "Remove all" }).click();
    await page.getByRole("dialog").getByRole("button", { name: "Remove" }).click();
    await page.getByText("No failed jobs").waitFor();
    expect(await mail.stats()).toMatchObject({ waiting: 1, failed: 0, isPaused: true });
    expect(await mail.list("waiting")).toMatchObject([{ data: { to: "ann" } }]);
    await page.setViewportSize({ width: 390, height: 780 });
    expect(await page.evaluate("document.documentElement.scrollWidth")).toBe(390);
    const resume = (await page.getByRole("button", { name: "Resume" }).boundingBox())!;
    expect(resume.x + resume.width).toBeLessThanOrEqual(390);
    expect(problems).toEqual([]);
  });

  test("finds queues that have a key prefix", async () => {
    await db.queue("invoices", { prefix: "shop:" }).add("first");
    const { page, problems } = await openTab(browser, `${url}/#/queues`);
    await page.getByLabel("Key prefix").fill("shop:");
    await page.keyboard.press("Enter");
    await page.getByRole("link", { name: "invoices", exact: true }).click();
    await page.getByRole("cell", { name: '"first"' }).waitFor();
    expect(problems).toEqual([]);
  });
});

test("job pages have a byte limit, also for a queue with a prefix", async () => {
  const queue = db.queue<string>("large", { prefix: "app:" });
  const ids: string[] = [];
  for (const letter of "abc") ids.push(await queue.add(letter.repeat(5_000_000)));
  const page = async (path: string): Promise<unknown> =>
    (await fetch(`${url}/v1/queues${path}`)).json();
  expect(await page("?prefix=app:")).toMatchObject({ queues: [{ name: "large", waiting: 3 }] });
  const first = { jobs: [{ id: ids[0] }, { id: ids[1] }], next: ids[1] };
  expect(await page("/large/jobs?prefix=app:")).toMatchObject(first);
  const last = { jobs: [{ id: ids[2] }], next: null };
  expect(await page(`/large/jobs?prefix=app:&after=${ids[1]}`)).toMatchObject(last);
  const read = ["GROUP", "workers", "dead", "MAXSIZE", 1, "STREAMS", "app:queue:{large}", ">"];
  for (const _ of ids) await db.command("XREADGROUP", ...read);
  expect(await page("/large/jobs?prefix=app:&state=running")).toMatchObject(first);
  expect((await fetch(`${url}/v1/queues?prefix=%7B`)).status).toBe(400);
});

test("a read-only user can page through permitted queues but change none", async () => {
  for (const name of ["a1", "a2", "a3", "b"]) await db.queue(name).add(name);
  await db.del("queue:{a2}");
  const rules = ["on", ">secret", "~kvorum:queues", "~queue:{a*", "+@read", "+@connection"];
  await db.command("ACL", "SETUSER", "ann", ...rules);
  const headers = { authorization: `Basic ${btoa("ann:secret")}` };
  const ask = (path: string, init: RequestInit = {}): Promise<Response> =>
    fetch(`${url}/v1/queues${path}`, { ...init, headers });
  const first = { queues: [{ name: "a1", waiting: 1 }], next: "a2" };
  expect(await (await ask("?limit=2")).json()).toMatchObject(first);
  expect(await (await ask("?after=a2")).json()).toMatchObject({
    queues: [{ name: "a3" }],
    next: null,
  });
  expect((await ask("/b/jobs")).status).toBe(403);
  expect((await ask("/a1", { method: "PATCH", body: '{"isPaused": true}' })).status).toBe(403);
  expect((await ask("/a%7Db")).status).toBe(400);
});
