// Tests that the Keys page changes only what it shows, also if other clients write the same keys.
import type { Browser, Page } from "playwright-core";
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from "vitest";
import { filterOf, prefixOf } from "../../dashboard/src/key-filter.ts";
import { connect, type Database } from "../../src/index.ts";
import { KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import { lacksBrowser, openBrowser, openTab } from "./browser.ts";
import { KeysPage } from "./keys-page.ts";

const POLL = { timeout: 30_000 };

test("a filter has a prefix only if both select the same keys", () => {
  for (const prefix of ["", "a:", "a[1]\\", "a*?[\\"])
    expect(prefixOf(filterOf(prefix))).toBe(prefix);
  for (const pattern of ["a?", "a*b", "*a*", "[ab]*", "a\\*"]) expect(prefixOf(pattern)).toBeNull();
});

describe.skipIf(lacksBrowser)("the Keys page", () => {
  const lab = new Lab();
  let [browser, db, url] = [] as unknown as [Browser, Database, string];
  let [keys, page, problems] = [] as unknown as [KeysPage, Page, string[]];

  const fill = (prefix: string, count: number): Promise<unknown> =>
    db.command("MSET", ...Array.from({ length: count }, (_, at) => [prefix + at, "x"]).flat());

  /** Runs `write` whenever the page is about to commit a transaction. */
  const beforeCommits = (write: (body: { if?: unknown }) => Promise<unknown>): Promise<unknown> =>
    page.route("**/v1/transaction*", async (route) => {
      const body = route.request().postDataJSON();
      if (body.commands.at(-1)[0] === "EXISTS") await write(body);
      await route.continue();
    });

  beforeAll(async () => {
    const { port, httpPort } = await KvorumServer.start(lab, { nodes: 1, http: true });
    db = await connect(`kvorum://127.0.0.1:${port}`);
    url = `http://127.0.0.1:${httpPort}`;
    browser = await openBrowser();
    ({ page, problems } = await openTab(browser, url));
    keys = new KeysPage(page, url);
  });
  beforeEach(async () => {
    await page.unrouteAll({ behavior: "wait" });
    await page.goto("about:blank");
    await db.command("FLUSHALL");
  });
  afterEach(() => {
    // The browser logs each rejected request.
    const errors = problems.splice(0).filter((text) => !text.includes("Failed to load"));
    if (errors.length > 0) throw new Error(errors.join("\n"));
  });
  afterAll(async () => {
    await browser?.close();
    await db?.close();
    await lab.close();
  });

  describe("the URL", () => {
    test("decides the database and the filter after Back", async () => {
      await db.command("SET", "k", "old");
      await db.command("COPY", "k", "k", "DB", 1);
      await keys.open("key=k");
      await page.getByLabel("Prefix or pattern").pressSequentially("k*");
      await page.getByLabel("Database").selectOption("1");
      await page.getByLabel("Prefix or pattern").fill("other");
      await page.goBack();
      await keys.field("Value").fill("new");
      await keys.button("Save").click();
      await keys.seen("Saved");
      expect(await db.command("GET", "k")).toBe("new");
      expect(await page.getByLabel("Prefix or pattern").inputValue()).toBe("k*");
      await keys.open("db=1&key=k");
      await expect.poll(() => keys.field("Value").inputValue(), POLL).toBe("old");
    });

    test("is rejected if it is invalid", async () => {
      for (const name of ["16", "1.5", "", "x"]) {
        await keys.open(`db=${name}&key=k`);
        await keys.seen(`from 0 to 15, not "${name}"`);
      }
      await keys.open("bytes=!");
      await keys.seen("not valid base64");
      expect(await keys.button("New key").count()).toBe(0);
    });

    test("can name every key", async () => {
      const names = ["", ".", "..", "a/../b?c#d&e+%41", Buffer.from([0xff, 0x2e])];
      for (const [at, name] of names.entries()) await db.command("SET", name, `old ${at}`);
      await keys.open("");
      for (const [at, name] of names.entries()) {
        const shown = typeof name === "string" ? name || '""' : "\\xff.";
        await keys.button(`string ${shown}`).click();
        await expect.poll(() => keys.field("Value").inputValue(), POLL).toBe(`old ${at}`);
        await keys.field("Value").fill(`new ${at}`);
        await keys.button("Save").click();
        await expect.poll(() => db.command("GET", name), POLL).toBe(`new ${at}`);
      }
    });
  });

  describe("an edit", () => {
    test("ends with the button beside Save or Escape, but not with an input method", async () => {
      await db.command("HSET", "h", "a", "stored");
      await keys.open("key=h");
      await keys.edit("a", "Value", "abandoned");
      await keys.details.locator('button:text-is("Save") + button').click();
      await keys.button("Edit").press("Enter");
      await keys.field("Value").fill("abandoned");
      await page.keyboard.press("Escape");
      await keys.button("Edit").press("Enter");
      expect(await keys.details.locator(":focus").inputValue()).toBe("stored");
      await keys.field("Value").fill("やま");
      for (const key of ["Enter", "Escape"])
        await keys.field("Value").dispatchEvent("keydown", { key, isComposing: true });
      await keys.field("Value").fill("山田");
      expect(await db.command("HGET", "h", "a")).toBe("stored");
      await page.keyboard.press("Enter");
      await keys.row("山田").waitFor();
    });

    test("a click after a key press is not part of a double click", async () => {
      await db.command("HSET", "h", "a", "stored");
      await keys.open("key=h");
      // An event has the time of its creation, so these two are within a double click.
      await page.evaluate(`clicks = [1, 2].map(() =>
        new MouseEvent("click", { bubbles: true, cancelable: true, detail: 1 }))`);
      for (const text of ["first", "second"]) {
        await keys.button("Edit").evaluate((button) => button.dispatchEvent(clicks.shift()));
        await keys.field("Value").fill(text);
        await page.keyboard.press("Enter");
        await keys.row(text).waitFor();
      }
      expect(await db.command("HGET", "h", "a")).toBe("second");
    });

    test.for([120, 250])("a double click of %i ms removes one element", async (gapMs) => {
      await db.command("RPUSH", "l", "first", "second", "third");
      await keys.open("key=l");
      await keys.doubleClick(keys.button("Remove", keys.row("first")), gapMs);
      await keys.dialog.getByText("first").waitFor();
      expect(await db.command("LLEN", "l")).toBe(3);
      await keys.doubleClick(keys.button("Remove", keys.dialog), gapMs);
      await keys.seen("2 elements");
      expect(await db.command("LRANGE", "l", 0, -1)).toEqual(["second", "third"]);
    });

    test.for([
      ["Value", ["HSET", "k", "a", "5"], ["HSET", "k", "a", "6"], ["HGET", "k", "a"]],
      ["Element", ["RPUSH", "k", "5"], ["LSET", "k", 0, "6"], ["LINDEX", "k", 0]],
      ["Score", ["ZADD", "k", 5, "a"], ["ZADD", "k", 6, "a"], ["ZSCORE", "k", "a"]],
    ] as const)("fails if another client has changed the same %s", async ([label, ...steps]) => {
      const run = ([name, ...args]: (typeof steps)[number]) => db.command(name, ...args);
      await run(steps[0]);
      await keys.open("key=k");
      await keys.edit("5", label, "7");
      await run(steps[1]);
      await keys.button("Save").click();
      await keys.details.getByLabel("Current value").getByText("6").waitFor();
      expect(String(await run(steps[2]))).toBe("6");
      expect(await keys.field(label).inputValue()).toBe("7");
      await keys.button("Keep my changes").click();
      await keys.saveRow();
      expect(String(await run(steps[2]))).toBe("7");
    });

    test("succeeds although another field changes before every commit", async () => {
      await db.command("HSET", "h", "a", "old", "hits", 0);
      await keys.open("key=h");
      await beforeCommits(() => db.command("HINCRBY", "h", "hits", 1));
      await keys.edit("a", "Value", "new");
      await keys.saveRow();
      expect(await db.command("HMGET", "h", "a", "hits")).toEqual(["new", "2"]);
    });

    test("needs only the documented permissions for its own prefix", async () => {
      const rules = ["~app:*", "+@read", "+@transaction", "+hset"];
      await db.command("ACL", "SETUSER", "app", "on", ">pw", ...rules);
      await db.command("HSET", "app:h", "a", "old");
      await page.route("**/v1/transaction*", async (route) => {
        await db.command("HINCRBY", "app:h", "hits", 1);
        const authorization = `Basic ${btoa("app:pw")}`;
        await route.continue({ headers: { ...route.request().headers(), authorization } });
      });
      await keys.open("key=app:h");
      await keys.edit("a", "Value", "new");
      await keys.saveRow();
      expect(await db.command("HGET", "app:h", "a")).toBe("new");
      await keys.button("Remove", keys.row("a")).click();
      await keys.button("Remove", keys.dialog).press("Enter");
      await keys.dialog.getByText("grant it with ACL SETUSER app +hdel").waitFor();
      await db.command("ACL", "SETUSER", "app", "resetkeys", "%R~app:*");
      await keys.button("Remove", keys.dialog).press("Enter");
      await keys.dialog.getByText("both a key pattern and +hdel").waitFor();
    });

    test("of a busy key fails if its field changes just before the commit", async () => {
      await db.command("HSET", "h", "a", "old");
      await keys.open("key=h");
      await beforeCommits((body) => db.command("HSET", "h", body.if ? "b" : "a", "theirs"));
      await keys.edit("a", "Value", "mine");
      await keys.button("Save").click();
      await keys.button("Keep my changes").waitFor();
      expect(await db.command("HGET", "h", "a")).toBe("theirs");
    });

    test("does not remove an element that has moved to the same index", async () => {
      await db.command("RPUSH", "l", "mine");
      await keys.open("key=l");
      await keys.button("Remove").click();
      await db.command("LPUSH", "l", "theirs");
      await keys.button("Remove", keys.dialog).click();
      await keys.dialog.getByText("another client changed this element").waitFor();
      expect(await db.command("LLEN", "l")).toBe(2);
    });

    test("keeps the loaded pages", async () => {
      await db.command("RPUSH", "l", ...Array.from({ length: 1002 }, (_, at) => `e${at}`));
      await keys.open("key=l");
      await page.getByText("Load more").click();
      await page.locator("tr", { hasText: "e1001" }).getByText("Edit").click();
      await page.keyboard.insertText("!");
      await page.keyboard.press("Enter");
      await keys.seen("Saved");
      expect(await page.locator("tbody tr").last().innerText()).toContain("!");
      expect(await page.locator("tbody tr").count()).toBe(1002);
    });

    test("does not recreate a deleted key, and keeps its text", async () => {
      await db.command("HSET", "h", "a", "old");
      await keys.open("key=h");
      await keys.edit("a", "Value", "typed");
      await beforeCommits(() => db.command("DEL", "h"));
      await keys.button("Save").click();
      await keys.seen("this key no longer exists");
      await keys.details.getByLabel("Unsaved text").getByText("typed").waitFor();
      expect(await db.command("EXISTS", "h")).toBe(0);
    });

    test("of the TTL, or a deletion, needs a second confirmation after a change", async () => {
      await db.command("SET", "k", "v");
      await keys.open("key=k");
      await keys.button("Never expires").click();
      await page.getByLabel("Seconds from now").fill("600");
      await keys.button("Save", keys.dialog).click({ trial: true });
      await db.command("EXPIRE", "k", 9000);
      await keys.button("Save", keys.dialog).click();
      await keys.dialog.getByText("another client changed the expiration").waitFor();
      await keys.button("Cancel", keys.dialog).click();
      await keys.button("Delete").click();
      await db.command("APPEND", "k", "w");
      await keys.button("Delete", keys.dialog).click();
      await keys.dialog.getByText("Nothing was deleted").waitFor();
      await keys.button("Delete anyway").press("Enter");
      await keys.seen("No key selected");
      expect(await db.command("EXISTS", "k")).toBe(0);
    });
  });

  describe("a value", () => {
    test("has a TTL that counts down, and is then shown as gone", async () => {
      await db.command("SET", "k", "v", "EX", 59);
      await keys.open("key=k");
      const ttl = keys.details.getByText(/^Expires in/);
      const first = await ttl.innerText();
      await expect.poll(() => ttl.innerText(), POLL).not.toBe(first);
      await db.command("PEXPIRE", "k", 1);
      await keys.seen("This key does not exist");
      await keys.seen("No keys yet");
      expect(await keys.field("Value").count()).toBe(0);
    });

    test.for(["a\nb\n\nc\n", "a\r\nb\r\n", "a\\n\r\nb\nc\r"])("is pasted as %j", async (text) => {
      await keys.open("");
      await keys.button("New key").click();
      await keys.field("Name", keys.dialog).fill("k");
      await keys.paste(keys.field("Value", keys.dialog), text);
      await keys.button("Create").click();
      await keys.seen("Key created");
      expect(await db.command("GET", "k")).toBe(text);
    });

    test.for([
      ["base64", "aGk=", "aGk="],
      ["__proto__", "18446744073709551615", "18446744073709551615"],
      ["lines", "a\r\nb", "a\\r\\nb"],
      ["binary", Buffer.from([0xff, 0x5c, 0x0d]), "\\xff\\\\\\x0d"],
    ] as const)("of the field %s survives a rename", async ([name, value, shown]) => {
      await db.command("HSET", "h", name, value);
      await keys.open("key=h");
      await keys.row(name).getByText(shown, { exact: true }).waitFor();
      await keys.edit(name, "Field", "new");
      await keys.saveRow();
      const isSame = "return redis.call('HGET', KEYS[1], 'new') == ARGV[1] and 1 or 0";
      expect(await db.command("EVAL", isSame, 1, "h", value)).toBe(1);
    });

    test("of a score survives a rename", async () => {
      const scores = ["-inf", "0.30000000000000004", "9007199254740994"];
      await db.command("ZADD", "z", ...scores.flatMap((score, at) => [score, `old${at}`]));
      await keys.open("key=z");
      for (const [at, score] of scores.entries()) {
        await keys.edit(score, "Member", `new${at}`);
        await keys.saveRow();
        expect(await db.command("ZRANGE", "z", score, score, "BYSCORE")).toEqual([`new${at}`]);
      }
    });
  });

  describe("a bulk action", () => {
    test("needs a confirmation of the current count", async () => {
      await fill("a:", 100);
      await keys.open("");
      await keys.countForDeletion("a:99");
      await keys.button("Delete 1 key").waitFor();
      await page.getByLabel("Key prefix").fill("a:");
      expect(await keys.dialog.innerText()).not.toContain("1 key");
      for (let presses = 0; presses < 2; presses++) {
        await page.keyboard.press("Enter");
        await keys.button("Delete 100 keys").waitFor();
      }
      expect(await db.command("DBSIZE")).toBe(100);
      await keys.doubleClick(keys.button("Delete 100 keys"), 150);
      await keys.seen("100 keys deleted");
      expect(await db.command("DBSIZE")).toBe(0);
    });

    test("takes a prefix from the filter, but no pattern", async () => {
      await fill("cache:", 12);
      await keys.open("");
      for (const [filter, found, prefix] of [
        ["cache:?", "10 keys", ""],
        ["cache:*", "12 keys", "cache:"],
      ] as const) {
        await page.getByLabel("Prefix or pattern").fill(filter);
        await keys.seen(found);
        await keys.button("Bulk action").press("Enter");
        expect(await page.getByLabel("Key prefix").inputValue()).toBe(prefix);
        await page.keyboard.press("Escape");
      }
    });

    test.for(["Stop", "Close"])("reports what it has deleted after %s", async (button) => {
      await fill("a:", 3000);
      await keys.open("");
      await keys.countForDeletion("a:");
      await keys.button("Delete 3,000 keys").waitFor();
      await page.route("**/v1/prefix*", async (route) => {
        await keys.button(button, keys.dialog).press("Enter");
        // The request then has time for only one step.
        await db.command("CLIENT", "PAUSE", 1500, "WRITE");
        await route.continue();
      });
      await keys.button("Delete 3,000 keys").click();
      const report = await page.getByText(/deleted; stopped at \d+%/).innerText();
      const deleted = Number.parseInt(report.replace(",", ""), 10);
      expect(deleted).toBeGreaterThan(0);
      expect(await db.command("DBSIZE")).toBe(3000 - deleted);
    });
  });
});
