// Tests `db.script`, which wraps a Lua script in a typed function: reloading, idempotency tokens,
// and use in batches and transactions. The tests run both embedded and over a socket.
import { afterAll, beforeAll, beforeEach, describe, expect, test } from "vitest";
import { connect, type Database, open } from "../../src/index.ts";
import { KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";

const SELL = `
  local left = tonumber(redis.call('GET', KEYS[1]) or '0') - tonumber(ARGV[1])
  if left < 0 then return false end
  redis.call('SET', KEYS[1], left)
  return left`;

const lab = new Lab();
afterAll(() => lab.close());

const kinds: Readonly<Record<string, () => Promise<Database>>> = {
  "open()": () => open(":memory:"),
  "connect()": async () => {
    const server = await KvorumServer.start(lab);
    return connect(`kvorum://127.0.0.1:${server.port}`);
  },
};

function leftOf(reply: unknown): number | null {
  if (reply === null || typeof reply === "number") return reply;
  throw new TypeError(`no number is left: ${JSON.stringify(reply)}`);
}

function selling(db: Database) {
  return db.script(SELL, { keys: ["stock"], args: ["pieces"], reply: leftOf });
}

describe.each(Object.entries(kinds))("%s", (_kind, make) => {
  let db: Database;

  beforeAll(async () => {
    db = await make();
  });

  beforeEach(async () => {
    await db.command("FLUSHALL");
    await db.set("apples", 10);
  });

  afterAll(async () => {
    await db.close();
  });

  test("calls a script with named keys and arguments", async () => {
    const sell = selling(db);
    const left: number | null = await sell({ stock: "apples", pieces: 3 });
    expect(left).toBe(7);
    expect(await sell({ stock: "apples", pieces: 8 })).toBeNull();
    // @ts-expect-error: a name that it does not have.
    const call = sell({ stock: "apples", piece: 1 });
    await expect(call).rejects.toMatchObject({ code: "BAD_CALL", message: /without pieces/ });
    const bare = db.script("return 1") as unknown as () => Promise<unknown>;
    await expect(bare()).rejects.toMatchObject({ code: "BAD_CALL", message: /without keys/ });
    expect(await db.get("apples")).toBe("7");
  });

  test("reloads a script after SCRIPT FLUSH", async () => {
    const sell = selling(db);
    await sell({ stock: "apples", pieces: 1 });
    await db.command("SCRIPT", "FLUSH");
    const calls = [1, 2, 3].map((pieces) => sell({ stock: "apples", pieces }));
    expect(await Promise.all(calls)).not.toContain(null);
    expect(await db.get("apples")).toBe("3");
  });

  test("expands array arguments, and takes two lists if no names are declared", async () => {
    const echo = db.script("return {#KEYS, #ARGV, KEYS[2], ARGV[1]}");
    expect(await echo({ keys: ["a", "b"], args: ["ü"] })).toEqual([2, 1, "b", "ü"]);
    const join = db.script("return table.concat(ARGV, ' ')", { keys: [], args: ["to", "names"] });
    expect(await join({ to: "hello", names: ["ann", "ben"] })).toBe("hello ann ben");
  });

  test("runs once per idempotency token, even if the script is not cached", async () => {
    const sell = selling(db);
    const input = { stock: "apples", pieces: 4 };
    expect(await sell.once("order:1", input)).toBe(6);
    expect(await sell.once("order:1", input)).toBe(6);
    await db.command("SCRIPT", "FLUSH");
    expect(await sell.once("order:1", input)).toBe(6);
    expect(await sell.once("order:2", input)).toBe(2);
  });

  test("runs a script in batches and transactions", async () => {
    const sell = selling(db);
    const one = sell.command({ stock: "apples", pieces: 1 });
    expect(await db.batch([one, ["GET", "apples"]], { atomic: true })).toEqual([9, "9"]);
    await db.transaction(async (tx) => {
      const pieces = Number(await tx.get("apples"));
      tx.write(...sell.command({ stock: "apples", pieces }));
    });
    expect(await db.get("apples")).toBe("0");
  });

  test("rejects a write in a read-only script", async () => {
    const read = { keys: ["key"], args: [], readOnly: true } as const;
    const size = db.script("return redis.call('STRLEN', KEYS[1])", { ...read, reply: Number });
    expect(await size({ key: "apples" })).toBe(2);
    const write = db.script("return redis.call('DEL', KEYS[1])", read);
    await expect(write({ key: "apples" })).rejects.toThrow(/Write commands are not allowed/);
    expect(await db.exists("apples")).toBe(1);
  });

  test("propagates errors from the script and from the reply parser", async () => {
    const broken = db.script("return redis.error_reply('SOLDOUT nothing left')");
    await expect(broken({ keys: [], args: [] })).rejects.toMatchObject({ code: "SOLDOUT" });
    await expect(db.script("no Lua")({ keys: [], args: [] })).rejects.toMatchObject({
      code: "ERR",
      message: expect.stringContaining("Error compiling script"),
    });
    const text = db.script("return 'text'", { keys: [], args: [], reply: leftOf });
    await expect(text({})).rejects.toThrow('no number is left: "text"');
  });
});
