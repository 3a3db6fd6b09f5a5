// Tests sessions under stress: reply order, pauses, slow readers, fragmented input and limits. The
// fake command `put` is a write, and `see` is a read.
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { encodeCommand } from "../../resp/testing/encoding.ts";
import { ServerTester, type TestClient } from "../testing/server-tester.ts";
import { TOO_MANY_CLIENTS } from "../../resp/error-replies.ts";
import { propertyRuns } from "../../../test/support/scale.ts";

const MIB = 1024 * 1024;

describe("reply order", () => {
  test("replies are sent in command order, whichever is ready first", async () => {
    const tester = await ServerTester.start();
    const client = tester.connect();
    client.send("PING 1\r\nput 2\r\nPING 3\r\nNOSUCH\r\nsee 5\r\nput 6\r\nPING 7\r\n");
    expect(client.replies()).toBe("$1 1");
    tester.answer(2);
    tester.answer(1);
    expect(client.replies()).toBe("");
    tester.answer(0);
    expect(client.replies()).toBe(
      "$1 2 $1 3 -ERR unknown command 'NOSUCH', with args beginning with:  $1 5 $1 6 $1 7",
    );
  });

  test("any completion order produces the same replies", async () => {
    const anyLine = fc.constantFrom("put", "see", "slowsee", "PING", "ECHO");
    await fc.assert(
      fc.property(
        fc.array(anyLine, { minLength: 1, maxLength: 20 }),
        fc.iterator(fc.nat(), { minLength: Infinity }),
        fc.boolean(),
        async (names, chance, leads) => {
          const tester = await ServerTester.start();
          tester.backend.leads = leads;
          const client = tester.connect();
          client.send(names.map((name, place) => `${name} ${100 + place}\r\n`).join(""));
          while (tester.backend.open.length > 0) {
            tester.answer(chance.next().value! % tester.backend.open.length);
          }
          expect(client.replies()).toBe(names.map((_, place) => `$3 ${100 + place}`).join(" "));
        },
      ),
      propertyRuns(200),
    );
  });

  test("a read waits for a write of its own session, but not of another", async () => {
    const tester = await ServerTester.start();
    const [writer, reader] = [tester.connect(), tester.connect()];
    writer.send("put a\r\nsee b\r\n");
    reader.send("see c\r\n");
    expect(reader.replies()).toBe("$1 c");
    expect(tester.backend.open.map(({ name }) => name)).toEqual(["put", "see"]);
  });

  test("replies of one iteration reach the right sessions, in one write each", async () => {
    const tester = await ServerTester.start();
    const clients = Array.from({ length: 5 }, () => tester.connect());
    for (let round = 0; round < 4; round++) {
      clients.forEach((client, place) => client.send(`put ${place}${round}\r\n`));
    }
    for (const client of clients) client.connection.writes = 0;
    tester.backend.answerAll();
    tester.settle();
    clients.forEach((client, place) => {
      const expected = [0, 1, 2, 3].map((round) => `$2 ${place}${round}`).join(" ");
      expect(client.replies()).toBe(expected);
      expect(client.connection.writes).toBe(1);
    });
  });

  test("backend errors are sent in order", async () => {
    const tester = await ServerTester.start();
    const client = tester.connect();
    client.send("put a\r\nput b\r\n");
    tester.backend.open[1]!.fail("UNCERTAIN who knows");
    tester.backend.open[0]!.answer();
    tester.settle();
    expect(client.replies()).toBe("$1 a -UNCERTAIN who knows");
  });

  test("a rejected write is answered in order, and reads continue", async () => {
    const tester = await ServerTester.start();
    const client = tester.connect();
    client.send("put a\r\n");
    tester.backend.refusal = "OOM command not allowed when used memory > 'maxmemory'.";
    client.send("put b\r\nsee c\r\n");
    tester.backend.answerAll();
    tester.settle();
    expect(client.replies()).toBe(
      "$1 a -OOM command not allowed when used memory > 'maxmemory'. $1 c",
    );
  });
});

describe("fragmented input", () => {
  const conversation = [
    encodeCommand(["PING"]),
    encodeCommand(["ECHO", "a\r\nb"]),
    Buffer.from("PING inline\r\n\r\n*0\r\n*-1\r\n"),
    encodeCommand(["CLIENT", "SETNAME", "bob"]),
    encodeCommand(["CLIENT", "GETNAME"]),
    encodeCommand(["ECHO", "x".repeat(5_000)]),
    encodeCommand(["HELLO", "3"]),
    encodeCommand(["CLIENT", "GETNAME"]),
    encodeCommand(["RESET"]),
    encodeCommand(["CLIENT", "GETNAME"]),
    Buffer.from("QUIT\r\n"),
  ];
  const input = Buffer.concat(conversation);
  const whole = async (): Promise<string> => {
    const client = (await ServerTester.start()).connect();
    client.send(input);
    return client.replies();
  };

  test("replies do not depend on how the input is split", async () => {
    const expected = await whole();
    expect(expected).toContain("$3 bob");
    const anyCuts = fc.array(fc.nat({ max: input.length }), { maxLength: 30 });
    await fc.assert(
      fc.property(anyCuts, async (cuts) => {
        const client = (await ServerTester.start()).connect();
        const ends = [...new Set(cuts), input.length].sort((a, b) => a - b);
        let at = 0;
        for (const end of ends) {
          client.send(input.subarray(at, end));
          at = end;
        }
        expect(client.replies()).toBe(expected);
        expect(client.closed).toBe(true);
      }),
      propertyRuns(100),
    );
  });

  test("random commands and garbage get the same replies however they are split", async () => {
    const anyWord = fc.string({ unit: "binary-ascii", maxLength: 30 });
    const anyRequest = fc.oneof(
      { weight: 4, arbitrary: anyWord.map((text) => encodeCommand(["ECHO", text]).toString()) },
      fc.constantFrom("PING\r\n", "put x\r\n", "see y\r\n", "*0\r\n", "\r\n", "CLIENT ID\r\n"),
      fc.constantFrom("CLIENT REPLY OFF\r\n", "CLIENT REPLY ON\r\n", "CLIENT REPLY SKIP\r\n"),
      {
        weight: 1,
        arbitrary: fc.constantFrom("*1\r\n$x\r\n", "QUIT\r\n", '"\r\n', "*2\r\n$4\r\n"),
      },
    );
    const anyInput = fc.array(anyRequest, { maxLength: 12 }).map((all) => all.join(""));
    await fc.assert(
      fc.property(anyInput, fc.array(fc.nat({ max: 300 })), async (text, cuts) => {
        const tester = await ServerTester.start();
        const outcomes = [[], cuts].map((places) => {
          const client = tester.connect();
          const ends = places.filter((cut) => cut < text.length).sort((a, b) => a - b);
          let at = 0;
          for (const end of [...ends, text.length]) {
            client.send(text.slice(at, end));
            at = end;
            // Barrier commands wait for replies, and each reply can start more commands.
            for (; tester.backend.open.length > 0; tester.settle()) tester.backend.answerAll();
          }
          return { replies: client.replies().replaceAll(/:\d+/g, ":ID"), closed: client.closed };
        });
        expect(outcomes[1]).toEqual(outcomes[0]);
      }),
      propertyRuns(1_000),
    );
  });

  test("byte-by-byte input gets the same replies, while others are served", async () => {
    const tester = await ServerTester.start();
    const [slow, other] = [tester.connect(), tester.connect()];
    const answers: string[] = [];
    for (const [place, byte] of input.entries()) {
      slow.send(Uint8Array.of(byte));
      if (place % 500 === 0) answers.push(other.ask("PING"));
    }
    expect(new Set(answers)).toEqual(new Set(["+PONG"]));
    expect(slow.replies()).toBe(await whole());
  });

  test("a large value uses memory as it arrives, not as announced", async () => {
    const tester = await ServerTester.start();
    const client = tester.connect();
    client.send("*2\r\n$4\r\nECHO\r\n$67108000\r\n");
    client.send("x".repeat(10));
    const session = tester.server.sessions.get(1)!;
    expect(session.queryBufferBytes).toBeLessThan(100);
    client.connection.hangUp();
    const value = "v".repeat(3 * MIB);
    const sender = tester.connect();
    const command = encodeCommand(["ECHO", value]);
    for (let at = 0; at < command.length; at += 60_000)
      sender.send(command.subarray(at, at + 60_000));
    expect(sender.connection.takeOutput().toString()).toBe(`$${value.length}\r\n${value}\r\n`);
    expect(tester.server.sessions.get(2)!.queryBufferBytes).toBe(0);
  });

  test("four thousand PINGs in one read are answered in one write", async () => {
    const tester = await ServerTester.start();
    const client = tester.connect();
    client.send("PING\r\n".repeat(4_000));
    expect(client.connection.writes).toBe(1);
    expect(client.connection.takeOutput().toString()).toBe("+PONG\r\n".repeat(4_000));
  });

  test.each(["PING\r\n", "see a\r\n", "put a\r\n", "MULTI\r\nDISCARD\r\n"])(
    "a pipeline of a million %j yields to other clients",
    async (line) => {
      const tester = await ServerTester.start();
      const [greedy, other] = [tester.connect(), tester.connect()];
      greedy.connection.receive(line.repeat(1_000_000));
      expect(greedy.connection.paused).toBe(true);
      expect(tester.server.commandsProcessed()).toBeLessThan(4_200);
      other.connection.receive("PING\r\n");
      tester.server.replies.flush();
      expect(other.replies()).toBe("+PONG");
    },
  );

  test("sessions with long pipelines continue in round-robin order", async () => {
    const tester = await ServerTester.start();
    const clients = [tester.connect(), tester.connect()];
    const turns: string[] = [];
    for (const [place, { connection }] of clients.entries()) {
      const write = connection.write.bind(connection);
      connection.writeNow = () => 0;
      connection.write = (bytes) => {
        turns.push(`${place}: ${bytes.length / 7}`);
        return write(bytes);
      };
      connection.receive("PING\r\n".repeat(10_000));
    }
    tester.settle();
    const [burst, rest] = [4097, 10_000 - 2 * 4097];
    expect(turns).toEqual([
      ...[`0: ${burst}`, `1: ${burst}`, `0: ${burst}`, `1: ${burst}`],
      ...[`0: ${rest}`, `1: ${rest}`],
    ]);
  });

  test("yields after exactly one full input batch, before reading again", async () => {
    const tester = await ServerTester.start();
    const client = tester.connect();
    client.connection.receive("PING\r\n".repeat(4_097));
    expect(client.connection.paused).toBe(true);
    tester.settle();
    expect(client.connection.paused).toBe(false);
    expect(client.connection.takeOutput().length).toBe(7 * 4_097);
    expect(client.ask("PING")).toBe("+PONG");
  });

  test("a client that disconnects while its input batch has yielded is removed", async () => {
    const tester = await ServerTester.start();
    const [greedy, other] = [tester.connect(), tester.connect()];
    greedy.connection.receive("PING\r\n".repeat(20_000));
    other.connection.receive("PING\r\n".repeat(20_000));
    greedy.connection.hangUp();
    tester.settle();
    expect(other.connection.takeOutput().length).toBe(7 * 20_000);
  });

  test("a command of many megabytes yields to other clients", async () => {
    const tester = await ServerTester.start();
    const [greedy, other] = [tester.connect(), tester.connect()];
    const value = "x".repeat(5 * MIB);
    const session = tester.server.sessions.get(1)!;
    greedy.connection.receive(encodeCommand(["ECHO", value]));
    expect([greedy.connection.paused, session.queryBufferBytes < 1.5 * MIB]).toEqual([true, true]);
    other.connection.receive("PING\r\n");
    tester.server.replies.flush();
    expect(other.replies()).toBe("+PONG");
    tester.settle();
    const reply = greedy.connection.takeOutput().toString();
    expect(reply === `$${5 * MIB}\r\n${value}\r\n`).toBe(true);
  });

  test("input that was in flight when the session paused runs after the pause", async () => {
    const tester = await ServerTester.start({ password: "x" });
    const client = tester.connect();
    client.send("AUTH wrong\r\n");
    expect(client.connection.paused).toBe(true);
    client.connection.receiveInFlight("AUTH x\r\nPING\r\n");
    expect(client.replies()).toBe("");
    tester.advance(100);
    expect(client.replies()).toBe(
      "-WRONGPASS invalid username-password pair or user is disabled. +OK +PONG",
    );
  });

  test.each(["*x\r\n", "*1\r\n:1\r\n", "*1\r\n$-5\r\n", '"unbalanced\r\n', "*99999999\r\n"])(
    "%j gets an error after earlier replies, then the connection closes",
    async (bad) => {
      const tester = await ServerTester.start();
      const [client, other] = [tester.connect(), tester.connect()];
      client.send(`put a\r\n${bad}PING\r\n`);
      expect(client.closed).toBe(false);
      tester.answer();
      expect(client.replies()).toMatch(/^\$1 a -ERR Protocol error: [^+]+$/);
      expect(client.closed).toBe(true);
      expect(other.ask("PING")).toBe("+PONG");
      expect(tester.server.sessions.size).toBe(1);
      expect(tester.reports.join()).toContain("protocol error from client");
    },
  );

  test("random bytes do not affect other clients", async () => {
    const tester = await ServerTester.start();
    const witness = tester.connect();
    const likely = fc.constantFrom(...Array.from("*$-0123\r\n \"'aPING\0\xff"));
    await fc.assert(
      fc.property(fc.array(fc.string({ unit: likely, maxLength: 40 }), { maxLength: 5 }), (all) => {
        const client = tester.connect();
        for (const piece of all) client.send(Buffer.from(piece, "latin1"));
        client.connection.hangUp();
        tester.backend.answerAll();
        tester.settle();
      }),
      propertyRuns(2_000),
    );
    expect(witness.ask("PING")).toBe("+PONG");
    expect(tester.server.sessions.size).toBe(1);
  });
});

describe("a client that closes its sending side", () => {
  test("receives all its replies before the connection closes", async () => {
    const tester = await ServerTester.start();
    const client = tester.connect();
    client.send("put 1\r\nPING 2\r\nput 3\r\nSELECT 1\r\nput 5\r\nPIN");
    client.finish();
    expect(client.closed).toBe(false);
    while (tester.backend.open.length > 0) tester.answer();
    expect(client.replies()).toBe("$1 1 $1 2 $1 3 +OK $1 5");
    expect(client.closed).toBe(true);
    expect(tester.server.sessions.size).toBe(0);
  });

  test.each(["", "PING\r\n", "CLIENT REPLY OFF\r\nPING\r\n"])(
    "is closed immediately if nothing is pending after %j",
    async (input) => {
      const tester = await ServerTester.start();
      const client = tester.connect();
      client.send(input);
      client.finish();
      expect(client.closed).toBe(true);
    },
  );

  test("loses its paused commands, but gets the replies to earlier ones", async () => {
    const tester = await ServerTester.start();
    const client = tester.connect();
    client.send("put 1\r\n");
    tester.connect().ask("CLIENT PAUSE 1000 WRITE");
    client.send("put 2\r\n");
    client.finish();
    tester.answer();
    expect(client.replies()).toBe("$1 1");
    expect(client.closed).toBe(true);
    tester.advance(2000);
    expect(tester.backend.open).toEqual([]);
  });

  test("stays connected until it has read its replies", async () => {
    const tester = await ServerTester.start();
    const client = tester.connect();
    client.connection.readsReplies = false;
    client.send("COMMAND\r\n".repeat(100) + "PING last\r\n");
    client.finish();
    expect(client.closed).toBe(false);
    client.connection.readAll();
    tester.settle();
    expect(client.replies().endsWith("last")).toBe(true);
    expect(client.closed).toBe(true);
  });
});

describe("a reply that exceeds the output buffer limit", () => {
  test.each([
    ["from an immediate read", true, ""],
    ["after a write", true, "put a\r\n"],
    ["from another node", false, ""],
  ])("%s: is replaced by an error before any of it is sent", async (_, leads, before) => {
    const tester = await ServerTester.start({ outputBufferBytesMax: 2 * MIB });
    tester.backend.leads = leads;
    const client = tester.connect();
    client.send(before);
    const value = "x".repeat(3 * MIB);
    client.send(Buffer.concat([encodeCommand(["see", value]), encodeCommand(["see", "short"])]));
    while (tester.backend.open.length > 0) tester.answer();
    const replies = client.replies().replace("$1 a ", "");
    expect(replies).toMatch(
      /^-ERR the reply is 3145\d+ bytes, .* smaller parts, or raise the limit \$5 short$/,
    );
    expect(client.closed).toBe(false);
  });
});

describe("flow control", () => {
  /** Connects a client that requests large replies and does not read them. */
  async function greedy(tester: ServerTester, rounds: number): Promise<TestClient> {
    const client = tester.connect();
    client.connection.readsReplies = false;
    const command = encodeCommand(["ECHO", "x".repeat(100_000)]);
    for (let round = 0; round < rounds; round++) client.send(command);
    return client;
  }

  test("a client that does not read its replies is paused until it does", async () => {
    const tester = await ServerTester.start();
    const client = tester.connect();
    const once = client.ask("COMMAND").length;
    client.connection.readsReplies = false;
    client.send("COMMAND\r\n".repeat(500));
    expect(client.connection.bufferedBytes).toBeLessThan(2 * MIB + once);
    expect(tester.connect().ask("PING")).toBe("+PONG");
    client.connection.readAll();
    tester.settle();
    expect(client.connection.takeOutput().length).toBeGreaterThan(500 * once);
  });

  test("a client that writes its whole pipeline before reading gets all replies", async () => {
    const tester = await ServerTester.start();
    const client = await greedy(tester, 300);
    expect(client.connection.paused).toBe(false);
    const [session] = tester.server.sessions.values();
    const heldBytes = client.connection.bufferedBytes + session!.queryBufferBytes;
    expect(heldBytes).toBeLessThan(300 * 100_050);
    expect(tester.connect().ask("PING")).toBe("+PONG");
    client.connection.readAll();
    tester.settle();
    expect(client.closed).toBe(false);
    expect(client.connection.takeOutput().length).toBe(300 * (100_000 + 11));
  });

  test("a client whose unread replies exceed the limit is closed", async () => {
    const tester = await ServerTester.start({ outputBufferBytesMax: 2 * MIB });
    const client = tester.connect();
    client.connection.readsReplies = false;
    const value = "x".repeat(100_000);
    for (let round = 0; round < 50; round++) client.command("put", value);
    for (let round = 0; round < 50 && tester.backend.open.length > 0; round++) tester.answer();
    expect(client.closed).toBe(true);
    expect(client.connection.bufferedBytes).toBeLessThan(3 * MIB);
    expect(tester.reports.join()).toContain("output buffer limit");
  });

  test("a client with many unanswered operations is paused", async () => {
    const tester = await ServerTester.start();
    const client = tester.connect();
    client.send("put a\r\n".repeat(20_000));
    expect(tester.backend.open.length).toBe(16_384);
    for (let count = 0; count < 9_000; count++) tester.backend.answer();
    tester.settle();
    expect(tester.backend.open.length).toBe(20_000 - 9_000);
    tester.backend.answerAll();
    tester.settle();
    expect(client.connection.takeOutput().toString()).toBe("$1\r\na\r\n".repeat(20_000));
  });

  test("limits how many multi-key reads are submitted after a write", async () => {
    const tester = await ServerTester.start();
    const client = tester.connect();
    client.send("put a\r\n" + `EXISTS ${"k ".repeat(999)}\r\n`.repeat(50) + "put b\r\n");
    expect(tester.backend.open.map(({ name }) => name)).toEqual(["put", ...reads(17)]);
    tester.backend.leads = false;
    tester.backend.open.shift()!.answer();
    for (const read of tester.backend.open.splice(0)) read.fail("ERR");
    tester.settle();
    expect(tester.backend.open.map(({ name }) => name)).toEqual(reads(17));
    for (const read of tester.backend.open.splice(0)) read.fail("ERR");
    tester.settle();
    expect(tester.backend.open.map(({ name }) => name)).toEqual([...reads(16), "put"]);
    function reads(count: number): string[] {
      return Array.from({ length: count }, () => "exists");
    }
  });

  test("a client is paused earlier while much data is being forwarded", async () => {
    const tester = await ServerTester.start();
    tester.backend.openMax = 16;
    const client = tester.connect();
    client.send("put a\r\n".repeat(100));
    expect(tester.backend.open.length).toBe(16);
    for (let count = 0; count < 7; count++) tester.backend.answer();
    tester.settle();
    expect(tester.backend.open.length).toBe(9);
    tester.backend.answer();
    tester.settle();
    expect(tester.backend.open.length).toBe(16);
    tester.backend.openMax = 1;
    for (let left = 92; left > 0; left--) {
      tester.backend.answer();
      tester.settle();
    }
    expect(client.connection.takeOutput().toString()).toBe("$1\r\na\r\n".repeat(100));
  });

  test("all clients are paused while the backend is overloaded", async () => {
    const tester = await ServerTester.start({ pendingBytesMax: 1000 });
    tester.backend.pendingBytes = 1001;
    const client = tester.connect();
    client.send("put a\r\nput b\r\n");
    expect(tester.backend.open.length).toBe(1);
    tester.backend.pendingBytes = 0;
    tester.answer();
    expect(tester.backend.open.length).toBe(1);
    tester.answer();
    expect(client.replies()).toBe("$1 a $1 b");
  });

  test("input that exceeds the query buffer limit closes the client", async () => {
    const tester = await ServerTester.start({ queryBufferBytesMax: 100_000 });
    const client = tester.connect();
    client.send(`*2\r\n$4\r\nECHO\r\n$200000\r\n${"x".repeat(99_000)}`);
    expect(client.closed).toBe(false);
    client.send("x".repeat(2_000));
    expect(client.closed).toBe(true);
    expect(tester.reports.join()).toContain("query buffer limit");
  });

  test("ten thousand idle connections use no buffers, and one more is rejected", async () => {
    const tester = await ServerTester.start();
    const clients = Array.from({ length: 10_000 }, () => tester.connect());
    expect(clients.at(-1)!.ask("PING")).toBe("+PONG");
    expect([...tester.server.sessions.values()].every((s) => s.queryBufferBytes === 0)).toBe(true);
    const extra = tester.connect();
    expect(extra.replies()).toBe(`-${TOO_MANY_CLIENTS}`);
    for (const client of clients.slice(0, 10)) client.connection.hangUp();
    expect(tester.connect().ask("PING")).toBe("+PONG");
  });

  test("at maxclients, a new client replaces the oldest unauthenticated one", async () => {
    const tester = await ServerTester.start({ password: "x" });
    tester.server.options.clientsMax = 3;
    const member = tester.connect();
    expect(member.ask("AUTH x")).toBe("+OK");
    const [oldest, second] = [tester.connect(), tester.connect()];
    const last = tester.connect();
    expect(last.ask("AUTH x")).toBe("+OK");
    expect([member, oldest, second].map(({ closed }) => closed)).toEqual([false, true, false]);
    expect(tester.server.sessions.counted).toBe(3);
  });

  test("a client that disconnects in any state leaves no session behind", async () => {
    const tester = await ServerTester.start({ password: "x" });
    const states = ["PIN", "AUTH wrong\r\n", "AUTH x\r\nput a\r\n", "AUTH x\r\nMULTI\r\nput a\r\n"];
    const clients = states.map((state) => {
      const client = tester.connect();
      client.send(state);
      return client;
    });
    for (const client of clients) client.connection.hangUp();
    tester.backend.answerAll();
    tester.advance(10_000);
    expect(tester.server.sessions.size).toBe(0);
  });
});

describe("transactions and session commands", () => {
  test("subcommands are validated when they are queued", async () => {
    const tester = await ServerTester.start();
    const client = tester.connect();
    client.ask("MULTI");
    expect(client.ask("CLIENT NOSUCH")).toBe("-ERR unknown subcommand 'NOSUCH'. Try CLIENT HELP.");
    expect(client.ask("EXEC")).toBe("-EXECABORT Transaction discarded because of previous errors.");
    client.ask("MULTI");
    expect(client.ask("CLIENT SETNAME")).toContain("wrong number of arguments");
    expect(client.ask("EXEC")).toBe("-EXECABORT Transaction discarded because of previous errors.");
  });

  test("EXEC rejects commands that need memory if it has become full", async () => {
    const tester = await ServerTester.start();
    const client = tester.connect();
    const answers = (line: string): string[] => {
      tester.backend.refusal = null;
      client.ask("MULTI");
      client.ask(line);
      tester.backend.refusal = "OOM no room";
      const answer = client.ask("EXEC");
      tester.backend.answerAll();
      return [answer, client.ask("DISCARD")];
    };
    const over = "-ERR DISCARD without MULTI";
    const aborted = "-EXECABORT Transaction discarded because of: OOM no room";
    expect(answers("put a")).toEqual([aborted, over]);
    expect(answers("PING")).not.toContain(aborted);
  });

  test("queued commands are counted when they run", async () => {
    const tester = await ServerTester.start();
    const client = tester.connect();
    const counts = (): string[] =>
      ["multi", "exec", "ping"].map((name) => {
        const info = client.ask("INFO commandstats");
        return new RegExp(`cmdstat_${name}:calls=(\\d+)`).exec(info)?.[1] ?? "0";
      });
    for (const line of ["MULTI", "PING", "PING", "DISCARD"]) client.ask(line);
    expect(counts()).toEqual(["1", "0", "0"]);
    for (const line of ["MULTI", "PING", "PING", "EXEC"]) client.ask(line);
    tester.backend.answerAll();
    tester.settle();
    client.replies();
    expect(counts()).toEqual(["2", "1", "2"]);
  });

  test.each([
    "AUTH x",
    "HELLO 3",
    "CLIENT REPLY OFF",
    "CLIENT PAUSE 10",
    "SAVE",
    "BGSAVE",
    "SHUTDOWN",
    "WAIT 0 0",
  ])("%s is not allowed in a transaction", async (line) => {
    const client = (await ServerTester.start()).connect();
    client.ask("MULTI");
    expect(client.ask(line)).toBe("-ERR Command not allowed inside a transaction");
  });

  test("QUIT and RESET discard a transaction", async () => {
    const tester = await ServerTester.start();
    const [first, second] = [tester.connect(), tester.connect()];
    first.ask("MULTI");
    expect(first.ask("RESET")).toBe("+RESET");
    expect(first.ask("EXEC")).toBe("-ERR EXEC without MULTI");
    second.ask("MULTI");
    second.send("QUIT\r\n");
    expect(second.replies()).toBe("+OK");
    expect(second.closed).toBe(true);
  });
});
