// Tests in-process clients: reply order, large input and closed sessions.
import { describe, expect, test } from "vitest";
import { LocalClient } from "./local-client.ts";
import { ServerTester } from "./testing/server-tester.ts";

async function open(
  user: string | null = null,
  password = "",
): Promise<[ServerTester, LocalClient]> {
  const tester = await ServerTester.start({ password });
  return [tester, new LocalClient(tester.server, { remote: "test:1", user })];
}

describe("LocalClient", () => {
  test("returns replies in order, including errors", async () => {
    const [tester, client] = await open();
    const replies = client.callAll([["PING"], ["NOSUCH"], ["ECHO", Buffer.from([0, 255])]]);
    tester.settle();
    expect(await replies).toEqual([
      { kind: "simple", text: "PONG" },
      { kind: "error", text: "ERR unknown command 'NOSUCH', with args beginning with: " },
      { kind: "bulk", bytes: Buffer.from([0, 255]) },
    ]);
  });

  test("does not give the reply of a later command to an invalid command", async () => {
    const [tester, client] = await open();
    const missing = undefined as unknown as string;
    await expect(client.call("ECHO", missing)).rejects.toThrow(TypeError);
    await expect(client.subscribe("SUBSCRIBE", [missing])).rejects.toThrow(TypeError);
    expect(() => client.callAll([["PING"], ["ECHO", missing]])).toThrow(TypeError);
    const replies = Promise.all([client.call("ECHO", "a"), client.call("ECHO", "b")]);
    tester.settle();
    expect(await replies).toEqual([
      { kind: "bulk", bytes: Buffer.from("a") },
      { kind: "bulk", bytes: Buffer.from("b") },
    ]);
  });

  test("delivers an argument of several megabytes intact", async () => {
    const [tester, client] = await open();
    const value = Buffer.alloc(3_000_000, "ab");
    const reply = client.call("ECHO", value);
    tester.settle();
    const answer = await reply;
    // Use `equals`, because `toEqual` would compare the bytes one at a time.
    expect(answer.kind === "bulk" && answer.bytes.equals(value)).toBe(true);
  });

  test("rejects pending and later commands when the session is closed", async () => {
    const [tester, client] = await open();
    const waiting = client.call("put", "key");
    tester.server.sessions.get(1)!.destroy();
    await expect(waiting).rejects.toMatchObject({ code: "DISCONNECTED" });
    await expect(client.call("PING")).rejects.toMatchObject({ code: "DISCONNECTED" });
    expect([client.open, tester.server.sessions.size]).toEqual([false, 0]);
  });

  test.each([
    [null, "error"],
    ["default", "simple"],
  ])("replies to user %j on a server with a password with type %s", async (user, kind) => {
    const [tester, client] = await open(user, "secret");
    const reply = client.call("PING");
    tester.settle();
    expect((await reply).kind).toBe(kind);
  });

  test("rejects a client that would exceed maxclients", async () => {
    const tester = await ServerTester.start({ clientsMax: 1 });
    tester.connect();
    expect(() => new LocalClient(tester.server, { remote: "test:1", user: null })).toThrow(
      "maxclients",
    );
  });
});
