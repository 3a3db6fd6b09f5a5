// Tests keyspace notifications from the perspective of one server's clients.
import { expect, test } from "vitest";
import type { KeyEvents } from "../../../replica/notifications/key-events.ts";
import { rankMarker } from "../../../replica/notifications/txn-order.ts";
import { ShardKeyspace } from "../../../storage/shard-keyspace.ts";
import { ServerTester } from "../../testing/server-tester.ts";

async function start(classes: string): Promise<ServerTester> {
  const tester = await ServerTester.start();
  tester.backend.keyspace = new ShardKeyspace({ seed0: 1, seed1: 2 });
  const line = `CONFIG SET notify-keyspace-events "${classes}"`;
  expect(await tester.replyOf(tester.connect(), line)).toBe("+OK");
  return tester;
}

test("publishes on keyspace and keyevent channels", async () => {
  const tester = await start("KE$");
  const [byKey, byEvent, writer] = [tester.connect(), tester.connect(), tester.connect()];
  byKey.ask("SUBSCRIBE __keyspace@0__:a");
  byEvent.ask("PSUBSCRIBE __keyevent@*");
  expect(await tester.replyOf(writer, "SET a 1 EX 5")).toBe("+OK");
  await tester.replyOf(writer, "SELECT 3");
  await tester.replyOf(writer, "SET a 1");
  expect(byKey.replies()).toBe("*3 $7 message $16 __keyspace@0__:a $3 set");
  expect(byEvent.replies()).toBe(
    "*4 $8 pmessage $12 __keyevent@* $18 __keyevent@0__:set $1 a " +
      "*4 $8 pmessage $12 __keyevent@* $18 __keyevent@3__:set $1 a",
  );
});

test("publishes field events without the classes K and E", async () => {
  const tester = await start("hIV");
  const [listener, writer] = [tester.connect(), tester.connect()];
  listener.ask("SUBSCRIBE __subkeyspaceevent@0__:hset|h");
  await tester.replyOf(writer, "HSET h a 1 bb 2");
  expect(listener.replies()).toBe("*3 $7 message $29 __subkeyspaceevent@0__:hset|h $8 1:a,2:bb");
});

test("installs no command observer while notifications are disabled", async () => {
  const tester = await start("A");
  expect(tester.backend.observer).toBe(null);
  await tester.replyOf(tester.connect(), "CONFIG SET notify-keyspace-events AK");
  expect(tester.backend.observer).not.toBe(null);
  await tester.replyOf(tester.connect(), "CONFIG SET notify-keyspace-events ''");
  expect(tester.backend.observer).toBe(null);
});

test("publishes the events that are held when notifications are disabled", async () => {
  const tester = await start("Eg");
  const listener = tester.connect();
  listener.ask("SUBSCRIBE __keyevent@0__:del");
  const { txnOrder } = tester.backend.observer as KeyEvents;
  txnOrder.add(rankMarker({ owner: -1, number: 1 }, 2, 0), 1);
  txnOrder.add({ name: "del", database: 0, key: Buffer.from("a"), fields: [], isLocal: false }, 1);
  await tester.replyOf(tester.connect(), "CONFIG SET notify-keyspace-events ''");
  expect(listener.replies()).toBe("*3 $7 message $18 __keyevent@0__:del $1 a");
});

test("publishes keymiss for a read of a missing key", async () => {
  const tester = await start("Em");
  const [listener, reader] = [tester.connect(), tester.connect()];
  listener.ask("SUBSCRIBE __keyevent@0__:keymiss");
  expect(reader.ask("GET nothing")).toBe("$-1");
  expect(listener.replies()).toBe("*3 $7 message $22 __keyevent@0__:keymiss $7 nothing");
});
