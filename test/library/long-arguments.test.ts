// Tests keys, values and Pub/Sub messages of the maximum size in an embedded database. The limits
// are lowered to keep the tests small.
import { afterAll, afterEach, expect, test } from "vitest";
import { freePort } from "../../bench/servers/ports.ts";
import { KIB, MIB } from "../../src/base/limits/limit.ts";
import { changeLimits, limits } from "../../src/base/limits/limits.ts";
import { connect, open } from "../../src/index.ts";
import { KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";

const BYTES_MAX = 100 * KIB;
const lab = new Lab();

afterEach(() => changeLimits({}));
afterAll(() => lab.close());

function refusalOf(bytes: number, most: number): object {
  const message = `an argument has ${bytes} bytes, but the limit is ${most}; it was not executed`;
  return { code: "ERR", message: `ERR ${message}` };
}

test("the longest value survives a snapshot, and only a longer one fails", async () => {
  changeLimits({ stringBytesMax: BYTES_MAX, skippedArgumentBytesMax: BYTES_MAX });
  const data = lab.freshDirectory("longest");
  const [longest, long] = ["v".repeat(BYTES_MAX), "v".repeat(BYTES_MAX + 1)];
  const refusal = refusalOf(BYTES_MAX + 1, BYTES_MAX);
  {
    await using db = await open(data);
    await db.set(longest, longest);
    await expect(db.set("value", long)).rejects.toMatchObject(refusal);
    await expect(db.set(long, "key")).rejects.toMatchObject(refusal);
    // The limit counts bytes, not characters.
    await expect(db.set("text", "ü".repeat(BYTES_MAX))).rejects.toMatchObject(
      refusalOf(2 * BYTES_MAX, BYTES_MAX),
    );
    const commands = [
      ["SET", "value", long],
      ["INCR", "count"],
    ];
    expect(await db.batch(commands)).toMatchObject([refusal, 1]);
    await expect(db.batch(commands, { atomic: true })).rejects.toMatchObject(refusal);
    await db.command("SAVE");
  }
  await using db = await open(data);
  expect(await db.mget([longest, "count"])).toEqual([longest, "1"]);
  expect(await db.command("DBSIZE")).toBe(2);
});

test("an oversized value that an earlier release accepted loads from a snapshot", async () => {
  const data = lab.freshDirectory("earlier");
  const long = "v".repeat(2 * BYTES_MAX);
  {
    await using db = await open(data);
    await db.set("value", long);
    await db.command("SAVE");
  }
  changeLimits({ stringBytesMax: BYTES_MAX });
  await using db = await open(data);
  expect(await db.get("value")).toBe(long);
});

test("the longest value and message reach a peer, and longer ones are rejected", async () => {
  changeLimits({ messageBytesMax: 1 * MIB });
  const peerPort = await freePort();
  await using db = await open(lab.freshDirectory("joined"), { listen: { port: 0, peerPort } });
  const flags = ["--join", `127.0.0.1:${peerPort}`];
  const joined = await KvorumServer.start(lab, { flags, nodes: 1, shards: 1, engine: "memory" });
  await using there = await connect(`kvorum://127.0.0.1:${joined.port}`);
  const news = there.subscribe("news");
  await news.ready;
  await expect.poll(() => db.publish("news", "first"), { timeout: 30_000 }).toBe(1);
  const most = limits.valueBytesMax;
  const [longest, long] = ["v".repeat(most), "v".repeat(1 * MIB)];
  await expect(db.publish("news", long)).rejects.toMatchObject(refusalOf(1 * MIB, most));
  await expect(db.set("value", long)).rejects.toMatchObject(refusalOf(1 * MIB, most));
  expect(await db.publish("news", longest)).toBe(1);
  await db.set("value", longest);
  let text = "first";
  while (text === "first") text = (await news.next()).value!.text;
  expect([text, await there.get("value")]).toEqual([longest, longest]);
});
