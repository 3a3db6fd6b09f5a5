// Tests that a pipeline of transactions is paused like a pipeline of single commands.
import { describe, expect, test } from "vitest";
import { ShardKeyspace } from "../../../storage/shard-keyspace.ts";
import { ServerTester, type TestClient } from "../../testing/server-tester.ts";

const TRANSACTIONS = 100;

/** Completes all operations, and checks that the client has a reply to every transaction. */
function expectAllAnswered(tester: ServerTester, client: TestClient): void {
  tester.backend.keyspace = new ShardKeyspace({ seed0: 1, seed1: 2 });
  while (tester.backend.open.length > 0) tester.answer();
  expect(client.replies().match(/\*2 /g)).toHaveLength(TRANSACTIONS);
}

describe.each(["EXEC", "KV.ONCE token EXEC"])("a pipeline of transactions with %s", (exec) => {
  // With four commands, no EXEC has a sequence number at which single commands are checked.
  const pipeline = Array.from(
    { length: TRANSACTIONS },
    (_, at) => `MULTI\r\nSET a 1\r\nSET b 2\r\n${exec.replace("token", `token${at}`)}\r\n`,
  ).join("");

  test("is paused when too many operations are open", async () => {
    const tester = await ServerTester.start();
    tester.backend.openMax = 16;
    const client = tester.connect();
    client.send(pipeline);
    expect(tester.backend.open.length).toBe(5);
    expectAllAnswered(tester, client);
  });

  test("is paused while the backend is overloaded", async () => {
    const tester = await ServerTester.start({ pendingBytesMax: 1000 });
    tester.backend.pendingBytes = 1001;
    const client = tester.connect();
    client.send(pipeline);
    expect(tester.backend.open.length).toBe(1);
    expectAllAnswered(tester, client);
  });

  test("continues if an overloaded backend rejects each one immediately", async () => {
    const tester = await ServerTester.start({ pendingBytesMax: 1000 });
    const { backend } = tester;
    const submit = backend.submit.bind(backend);
    backend.pendingBytes = 1001;
    backend.submit = (...operation) => {
      submit(...operation);
      backend.open.pop()!.fail("TRYAGAIN later");
    };
    const client = tester.connect();
    client.send(pipeline);
    expect(client.replies().match(/-TRYAGAIN/g)).toHaveLength(TRANSACTIONS);
  });
});
