// Tests HOTKEYS and the sampling behind it.
import { expect, test } from "vitest";
import { ServerTester } from "../../testing/server-tester.ts";
import { HotKeys } from "./hot-keys.ts";

test("HOTKEYS GET shows the keys with the most reads and writes", async () => {
  const tester = await ServerTester.start();
  const client = tester.connect();
  for (let round = 0; round < 200; round++) {
    client.command("SEE", "hot\xe9");
    client.command("PUT", "hot\xe9");
    client.command("PING");
    client.command("SEE", `cold:${round}`);
    tester.backend.answerAll();
  }
  tester.advance(10_000);
  const { keys, accesses, seconds } = tester.server.get(HotKeys).top(3);
  expect(seconds).toBe(10);
  expect(accesses).toBe(600);
  expect(keys[0]).toEqual({ database: 0, key: "hot\xe9", accesses: 400, perSecond: 40 });
  const [least] = keys.slice(-1);
  expect(least!.accesses).toBeLessThan(10);
  expect(client.ask("HOTKEYS GET 1")).toBe(
    "*8 $15 tracking-active :1 $22 collection-duration-ms :10000 $12 all-accesses :600 " +
      "$11 by-accesses *1 *8 $3 key $4 hot\xe9 $8 database :0 $8 accesses :400 " +
      "$10 per-second $2 40",
  );
  expect(client.ask("HOTKEYS RESET")).toBe("+OK");
  expect(tester.server.get(HotKeys).top(3).keys).toEqual([]);
});

test("the keys of writes with idempotency tokens are counted", async () => {
  const tester = await ServerTester.start();
  const client = tester.connect();
  for (let round = 0; round < 20; round++) {
    client.command("KV.ONCE", `token:${round}`, "INCR", "paid");
    for (const rest of [[], ["t"], ["t", "INCR"], ["t", "NOSUCH", "a"], ["t", "EXEC"]]) {
      client.command("KV.ONCE", ...rest);
    }
  }
  const { keys } = tester.server.get(HotKeys).top(3);
  expect(keys).toMatchObject([{ key: "paid", accesses: 20 }]);
});

test("samples commands under load, and forgets old counts", async () => {
  const tester = await ServerTester.start();
  const client = tester.connect();
  const burst = "SEE a\r\nSEE b\r\nSEE a\r\nSEE c\r\n".repeat(2_500);
  for (let round = 0; round < 10; round++) client.send(burst);
  const { keys, accesses } = tester.server.get(HotKeys).top(1);
  expect(accesses).toBeGreaterThan(80_000);
  expect(accesses).toBeLessThan(120_000);
  expect(keys[0]!.key).toBe("a");
  expect(keys[0]!.accesses / accesses).toBeCloseTo(0.5, 1);
  tester.advance(60_000);
  expect(tester.server.get(HotKeys).top(1).keys).toHaveLength(1);
  tester.advance(60_000);
  expect(tester.server.get(HotKeys).top(1)).toMatchObject({ keys: [], accesses: 0 });
});

test.each(["HOTKEYS GET 0", "HOTKEYS GET 129", "HOTKEYS GET x"])("%s is rejected", async (line) => {
  const client = (await ServerTester.start()).connect();
  expect(client.ask(line)).toBe("-ERR count must be between 1 and 128");
});

test.each(["EVAL return 1 a", "LMPOP 1 a LEFT", "XREAD STREAMS a 0", "ZUNION 1 a"])(
  "the key of %s is counted",
  async (line) => {
    const tester = await ServerTester.start();
    tester.backend.leads = false;
    tester.connect().command(...line.split(" "));
    expect(tester.server.get(HotKeys).top(3).keys).toMatchObject([{ key: "a", accesses: 1 }]);
  },
);
