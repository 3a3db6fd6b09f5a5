// Tests the library's Pub/Sub API: embedded, over a socket, and while nodes fail.
import { execFile } from "node:child_process";
import { join } from "node:path";
import { promisify } from "node:util";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import {
  connect,
  type Database,
  type EmbeddedDatabase,
  type Message,
  open,
} from "../../src/index.ts";
import { ProcessCluster } from "../support/process-cluster.ts";
import { Lab, repository } from "../support/lab.ts";

const lab = new Lab();
let owner: EmbeddedDatabase;

beforeAll(async () => {
  owner = await open(":memory:", { listen: { port: 0 } });
});

afterAll(async () => {
  await owner.close();
  await lab.close();
});

/** Returns the texts of the next `count` messages. */
async function take(messages: AsyncIterator<Message, undefined>, count: number): Promise<string[]> {
  const texts: string[] = [];
  while (texts.length < count) texts.push((await messages.next()).value!.text);
  return texts;
}

const kinds: Readonly<Record<string, () => Promise<Database>>> = {
  "open()": () => open(":memory:"),
  "connect()": () => connect(`kvorum://127.0.0.1:${owner.port}`),
};

describe.each(Object.entries(kinds))("%s", (_kind, make) => {
  let db: Database;

  beforeAll(async () => {
    db = await make();
  });

  afterAll(() => db.close());

  test("a ready subscription receives messages, as text and as bytes", async () => {
    const news = db.subscribe("news");
    await news.ready;
    const bytes = Buffer.from([0, 255, 13, 10]);
    expect([await db.publish("news", "grüße"), await db.publish("news", bytes)]).toEqual([1, 1]);
    expect(await db.publish("other", "")).toBe(0);
    const first = (await news.next()).value!;
    expect([first.channel, first.pattern, first.text]).toEqual(["news", null, "grüße"]);
    expect((await news.next()).value!.bytes).toEqual(bytes);
    await news.return();
    expect(await news.next()).toEqual({ done: true, value: undefined });
  });

  test("supports several channels and patterns, and unsubscribes on break", async () => {
    const both = db.subscribe(["a", "b", "a"]);
    const users = db.subscribe({ channels: ["b"], patterns: ["user:*"] });
    await Promise.all([both.ready, users.ready]);
    expect(await db.publish("a", "1")).toBe(1);
    expect(await db.publish("b", "2")).toBe(2);
    expect(await db.publish("user:7", "3")).toBe(1);
    expect(await take(both, 2)).toEqual(["1", "2"]);
    const seen: unknown[] = [];
    for await (const { channel, pattern, text } of users) {
      seen.push([channel, pattern, text]);
      if (seen.length === 2) break;
    }
    expect(seen).toEqual([
      ["b", null, "2"],
      ["user:7", "user:*", "3"],
    ]);
    await expect.poll(() => db.publish("user:7", "")).toBe(0);
    await both.return();
  });

  test("a slow subscriber loses the oldest messages and is notified of the gap", async () => {
    const events: string[] = [];
    const onGap = (): void => void events.push("gap");
    const slow = db.subscribe("slow", { maxBufferBytes: 10_000, onGap });
    await slow.ready;
    for (let at = 0; at < 100; at++) await db.publish("slow", `${at}`.padEnd(1000));
    await expect
      .poll(async () => {
        events.push((await slow.next()).value!.text.trim());
        return events.at(-1);
      })
      .toBe("99");
    expect(events.filter((event) => event === "gap").length).toBeGreaterThan(0);
    expect(events.length).toBeLessThan(60);
    await slow.return();
  });

  test("a signal ends the loop with its reason, and close() without an error", async () => {
    const stop = new AbortController();
    const stopped = db.subscribe("news", { signal: stop.signal });
    const waiting = stopped.next();
    stop.abort(new Error("enough"));
    await expect(waiting).rejects.toThrow("enough");
    const late = db.subscribe("news", { signal: stop.signal });
    await expect(late.ready).rejects.toThrow("enough");
    await expect(late.next()).rejects.toThrow("enough");
    expect(() => db.subscribe([])).toThrow(expect.objectContaining({ code: "BAD_CALL" }));

    const other = await make();
    const left = other.subscribe("news");
    await left.ready;
    const last = left.next();
    await other.close();
    expect(await last).toEqual({ done: true, value: undefined });
    await expect(other.subscribe("news").next()).rejects.toMatchObject({ code: "CLOSED" });
  });

  test("resubscribes after its connection is killed, and reports the gap", async () => {
    let gaps = 0;
    const news = db.subscribe("cut", { onGap: () => gaps++ });
    await news.ready;
    const next = news.next();
    expect(await db.command("CLIENT", "KILL", "TYPE", "pubsub")).toBe(1);
    await expect.poll(() => gaps).toBe(1);
    await db.publish("cut", "again");
    expect((await next).value!.text).toBe("again");
    await news.return();
  });
});

test("an error identifies the missing permission", async () => {
  const rights = ["resetchannels", "&news", "+@pubsub"];
  await owner.command("ACL", "SETUSER", "ann", "on", ">pw", ...rights);
  await using db = await connect(`kvorum://ann:pw@127.0.0.1:${owner.port}`);
  const refusal = { code: "NOPERM", message: 'NOPERM No permissions to access a channel: "sport"' };
  await expect(db.publish("sport", "")).rejects.toMatchObject(refusal);
  await expect(db.subscribe(["news", "sport"]).ready).rejects.toMatchObject(refusal);
  const news = db.subscribe("news");
  await news.ready;
  // Revoking the permission closes the connection, and resubscribing is rejected.
  const next = news.next();
  await owner.command("ACL", "SETUSER", "ann", "resetchannels");
  await expect(next).rejects.toThrow('access a channel: "news"');
});

describe("subscriptions over a socket", () => {
  const connections = async (): Promise<number> => {
    const list = (await owner.command("CLIENT", "LIST", "TYPE", "pubsub")) as string;
    return list.split("\n").filter((line) => line !== "").length;
  };

  test("share a connection but get only their own messages, across reconnects", async () => {
    await expect.poll(connections).toBe(0);
    await using db = await connect(`kvorum://127.0.0.1:${owner.port}`);
    let gaps = 0;
    const names = Array.from({ length: 200 }, (_, at) => `room:${at}`);
    const rooms = names.map((name) => db.subscribe(name, { onGap: () => gaps++ }));
    const matching = db.subscribe({ patterns: ["room:7"] });
    await Promise.all([...rooms, matching].map(({ ready }) => ready));
    expect(await connections()).toBe(1);
    for (const name of names) await owner.publish(name, name);
    expect((await Promise.all(rooms.map((room) => take(room, 1)))).flat()).toEqual(names);
    expect((await matching.next()).value).toMatchObject({ pattern: "room:7" });

    await Promise.all([rooms.shift()!.return(), matching.return()]);
    await expect.poll(() => owner.publish(names[0]!, "")).toBe(0);
    await expect.poll(() => owner.command("PUBSUB", "NUMPAT")).toBe(0);
    const next = Promise.all(rooms.map((room) => take(room, 1)));
    expect(await owner.command("CLIENT", "KILL", "TYPE", "pubsub")).toBe(1);
    await expect.poll(() => gaps).toBe(rooms.length);
    expect(await connections()).toBe(1);
    for (const name of names) await owner.publish(name, `${name} again`);
    expect((await next).flat()).toEqual(names.slice(1).map((name) => `${name} again`));
    await Promise.all(rooms.map((room) => room.return()));
    await expect.poll(connections).toBe(0);
  });

  test("are unaffected if another SUBSCRIBE or UNSUBSCRIBE is denied", async () => {
    const rights = ["resetchannels", "&one", "&two", "+subscribe"];
    await owner.command("ACL", "SETUSER", "bob", "on", ">pw", ...rights);
    await using db = await connect(`kvorum://bob:pw@127.0.0.1:${owner.port}`);
    let gaps = 0;
    const one = db.subscribe("one", { onGap: () => gaps++ });
    const [two, refused] = [db.subscribe("two"), db.subscribe("three")];
    await expect(refused.ready).rejects.toMatchObject({ code: "NOPERM" });
    await Promise.all([one.ready, two.ready]);
    await owner.publish("two", "old");
    await two.return();
    const again = db.subscribe("two");
    await again.ready;
    await Promise.all([owner.publish("one", "1"), owner.publish("two", "2")]);
    expect([await take(one, 1), await take(again, 1), gaps]).toEqual([["1"], ["2"], 0]);
  });
});

test("a subscription keeps the process alive only while it is being iterated", async () => {
  const program = `
    import { open } from ${JSON.stringify(join(repository, "dist", "index.js"))};
    const db = await open(":memory:");
    const news = db.subscribe("news");
    await news.ready;
    setTimeout(() => db.publish("news", "late"), 300).unref();
    console.log((await news.next()).value.text);
  `;
  const args = ["--input-type=module", "--eval", program];
  const { stdout } = await promisify(execFile)(process.execPath, args, { timeout: 30_000 });
  expect(stdout).toBe("late\n");
});

test("a subscription survives the failure of its node", async () => {
  const cluster = await ProcessCluster.start(lab);
  const url = (places: readonly number[]): string =>
    `kvorum://${places.map((at) => `127.0.0.1:${cluster.nodes[at]!.port}`).join(",")}`;
  await using listening = await connect(url([0, 1, 2]));
  await using sending = await connect(url([2]));
  let gaps = 0;
  const news = listening.subscribe("news", { onGap: () => gaps++ });
  await news.ready;
  expect(await sending.publish("news", "before")).toBe(1);
  expect(await take(news, 1)).toEqual(["before"]);
  const next = take(news, 1);
  await cluster.kill(0);
  await expect.poll(() => gaps, { timeout: 20_000 }).toBe(1);
  expect(await sending.publish("news", "after")).toBe(1);
  expect(await next).toEqual(["after"]);

  const last = take(news, 1);
  const standing = cluster.nodes[1]!.program;
  standing.signal("SIGSTOP");
  await expect.poll(() => gaps, { timeout: 30_000 }).toBe(2);
  standing.signal("SIGCONT");
  await expect.poll(() => sending.publish("news", "at last"), { timeout: 20_000 }).toBe(1);
  expect(await last).toEqual(["at last"]);
});
