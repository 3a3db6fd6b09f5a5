// Starts a real Chromium for the dashboard tests, and opens pages that record every error that
// occurs in them.
import { existsSync } from "node:fs";
import { delimiter, join } from "node:path";
import { type Browser, type BrowserContextOptions, chromium, type Page } from "playwright-core";

const NAMES = ["chromium", "chromium-browser", "google-chrome"];
const WAIT_MS = 60_000;

/** The path of the browser, or undefined if none is installed. CI must have one. */
export const chromiumPath: string | undefined = (process.env["PATH"] ?? "")
  .split(delimiter)
  .flatMap((directory) => NAMES.map((name) => join(directory, name)))
  .find((path) => existsSync(path));
if (chromiumPath === undefined) {
  process.stderr.write(`\nSKIPPED: no browser is on the PATH (${NAMES.join(", ")})\n`);
}

/** Whether the browser tests are skipped. In CI, they fail instead. */
export const lacksBrowser: boolean =
  chromiumPath === undefined && process.env["REQUIRE_PEERS"] === undefined;

/** An open page. */
export interface Tab {
  readonly page: Page;
  /**
   * Console errors and warnings (including Content Security Policy violations), uncaught errors and
   * cross-origin requests.
   */
  readonly problems: string[];
}

/** Starts the browser. */
export async function openBrowser(): Promise<Browser> {
  // Containers have little shared memory.
  const args = ["--disable-dev-shm-usage"];
  return chromium.launch({ executablePath: chromiumPath!, args });
}

/** Opens `url` in a fresh browser profile. */
export async function openTab(
  browser: Browser,
  url: string,
  options: BrowserContextOptions = {},
): Promise<Tab> {
  const context = await browser.newContext({ viewport: { width: 1280, height: 860 }, ...options });
  const page = await context.newPage();
  page.setDefaultTimeout(WAIT_MS);
  const problems: string[] = [];
  page.on("console", (message) => {
    const isProblem = message.type() === "error" || message.type() === "warning";
    if (isProblem) problems.push(`${message.text()} ${message.location().url}`);
  });
  page.on("pageerror", (error) => problems.push(error.message));
  page.on("request", (request) => {
    const own = new URL(page.url()).origin;
    if (request.isNavigationRequest() || request.url().startsWith("data:")) return;
    if (new URL(request.url()).origin !== own) problems.push(`request to ${request.url()}`);
  });
  await page.goto(url);
  return { page, problems };
}

/** Runs a line in the Console page, and returns the text of its reply on one line. */
export async function runInConsole(page: Page, line: string): Promise<string> {
  await page.getByLabel("Command").fill(line);
  const entry = page.locator(".entry").nth(await page.locator(".entry").count());
  await page.keyboard.press("Enter");
  const reply = entry.locator("> :not(p)");
  return (await reply.innerText()).replaceAll(/\s+/g, " ").trim();
}
