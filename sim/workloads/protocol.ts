// Clients that use a connection in unusual ways: inline commands, protocol errors, large pipelines,
// slow reading, a half-closed socket, `CLIENT PAUSE` and `CLIENT KILL`. Each step has a new key, so
// every reply is known in advance.
import { REJECTED_ON_RETRY } from "../../src/replica/outcome.ts";
import { itemsOf, type ReplyValue, textOf } from "../../src/resp/reply-reader.ts";
import type { CheckResult, Finding } from "../checkers/history.ts";
import type { InvariantName } from "../invariants/names.ts";
import { allSucceeded, type WorkloadClient } from "./client.ts";
import { hasSmallReplyTable, isReplyTableFull, QUEUED_REPLIES_ERROR } from "./error-replies.ts";
import { printReply } from "./version-history.ts";
import type { Workload } from "./workload.ts";

/** An inline command and its reply. */
type Exchange = readonly [line: string, reply: string | RegExp];

interface Step {
  /** The client of the run, whose connection stays in its default state. */
  readonly client: WorkloadClient;
  /** A client with a new connection, which is closed after the step. */
  readonly own: WorkloadClient;
  readonly key: string;
}

/** Together, these replies exceed the buffers of a simulated socket. */
const SLOW_READS = 48;
const SLOW_VALUE_BYTES = 8 * 1024;
const PAUSE_MS_MAX = 40;
/** A clock may run this much faster than real time. */
const CLOCK_RATE_MAX = 1.05;
/** The time within which the commands of a half-closed connection run if there is no fault. */
const HALF_CLOSED_MS = 3_000;

function numbersUpTo(count: number): string[] {
  return Array.from({ length: count }, (_, at) => `${at + 1}`);
}

/** Returns pipelines that leave the connection open. */
function conversationsOf(key: string): readonly (readonly Exchange[])[] {
  return [
    [
      [`RPUSH ${key} "a b" 'c'\r\n`, "2"],
      [`  LRANGE  ${key} 0 -1`, "[a b c]"],
    ],
    [
      [`INCR ${key}`, "1"],
      ["NOTHING at all", /^ERR unknown command/],
      ["CLIENT NOTHING", /^ERR unknown subcommand/],
      [`INCR ${key} twice`, /^ERR wrong number/],
      ["MULTI", "OK"],
      [`INCR ${key}`, "QUEUED"],
      ["EXEC now", /^EXECABORT/],
      [`GET ${key}`, "1"],
    ],
    [
      [`SUBSCRIBE ${key}`, `[subscribe ${key} 1]`],
      [`INCR ${key}`, /^ERR Can't execute 'incr'/],
      ["RESET", "RESET"],
      [`INCR ${key}`, "1"],
    ],
    [
      [`WATCH ${key} ${key}${"x".repeat(300)}`, "OK"],
      ["CLIENT INFO", / watch=2 /],
      ["UNWATCH", "OK"],
      ["CONFIG RESETSTAT", "OK"],
      ["INFO clients", /blocked_clients:\d+/],
      ["ROLE", /^\[(master|slave) /],
      ["CLUSTER NODES", /myself/],
      ["ROLE", /^\[(master|slave) /],
    ],
  ];
}

/** Input that ends a connection, and the replies to it. */
const ENDINGS: readonly (readonly [input: string, ...replies: (string | RegExp)[]])[] = [
  ["QUIT\r\n", "OK"],
  ["*1\r\n$x\r\n", /^ERR Protocol error/],
  ['GET "unbalanced\r\n', /^ERR Protocol error/],
  ["*2000000\r\n$1\r\na\r\n!\r\n", /it was not executed$/, /^ERR Protocol error/],
  ["POST / HTTP/1.1\r\n"],
];

export class ProtocolWorkload implements Workload {
  readonly name = "protocol";
  readonly rule: InvariantName = "connections follow the protocol";
  /** Any error may occur, because each reply is compared with its own pattern. */
  readonly expectedErrors: readonly RegExp[] = [/^/];
  readonly #findings: Finding[] = [];
  readonly #hasMemoryLimit: boolean;
  #checked = 0;
  #steps = 0;
  /** The time at which the last `CLIENT PAUSE` was known to be over. */
  #pausedUntilMs = 0;

  constructor(hasMemoryLimit: boolean) {
    this.#hasMemoryLimit = hasMemoryLimit;
  }

  prepare(client: WorkloadClient): Promise<void> {
    return client.awaitAllServers();
  }

  async step(client: WorkloadClient): Promise<number> {
    const own = await client.connectAnother();
    if (own === null) return 0;
    const step = { client, own, key: `protocol:${++this.#steps}` };
    await client.random.pick([
      () => this.#converse(step),
      () => this.#converse(step),
      () => this.#end(step),
      () => this.#sendLargePipeline(step),
      () => this.#sendWhileBlocked(step),
      () => this.#halfClose(step),
      () => this.#pause(step),
      () => (client.random.chance(0.3) ? this.#readSlowly(step) : this.#kill(step)),
    ])();
    own.disconnect();
    await client.send(["DEL", step.key]);
    return 8;
  }

  /** Every step checks its own replies and deletes its key. */
  async readAll(): Promise<void> {}

  check(): CheckResult[] {
    return [{ checkedCount: this.#checked, findings: this.#findings, undecided: [] }];
  }

  async #converse({ own, key }: Step): Promise<void> {
    const exchanges = own.random.pick(conversationsOf(key));
    const text = exchanges.map(([line]) => `${line}\r\n`).join("");
    const expected = exchanges.map(([, reply]) => reply);
    this.#compare(own, text, await own.sendText(text, expected.length), expected);
  }

  /** Nothing runs after the input that ends a connection. */
  async #end({ client, own, key }: Step): Promise<void> {
    const [input, ...expected] = own.random.pick(ENDINGS);
    if (!allSucceeded(await own.send(["INCR", key]))) return;
    // Wait for a reply that must not come, until the server closes the connection.
    const replies = await own.sendText(`${input}INCR ${key}\r\n`, expected.length + 1);
    this.#compare(own, input, replies, expected);
    this.#compare(client, input, (await client.send(["GET", key])).replies, ["1"]);
  }

  async #sendLargePipeline({ own, key }: Step): Promise<void> {
    const numbers = numbersUpTo(own.random.between(20, 150));
    const writes = numbers.map((each) => ["RPUSH", key, each]);
    const reads = numbers.map((_, at) => ["LINDEX", key, `${at}`]);
    const written = await own.send(...writes);
    this.#compare(own, "RPUSH", written.replies, numbers);
    if (allSucceeded(written))
      this.#compare(own, "LINDEX", (await own.send(...reads)).replies, numbers);
  }

  async #sendWhileBlocked({ own, key }: Step): Promise<void> {
    const blocked = own.send(["BLPOP", key, "0.03"]);
    const words = numbersUpTo(4).map((each) => each.repeat(own.random.between(1, 3_000)));
    const later = [];
    for (const word of words) {
      await own.sleep(own.random.between(0, 10));
      later.push(own.send(["RPUSH", key, "late"], ["ECHO", word]));
    }
    const replies = (await Promise.all([blocked, ...later])).flatMap((each) => each.replies ?? []);
    const expected = ["nil", ...words.flatMap((word, at) => [`${at + 1}`, word])];
    this.#compare(own, "BLPOP", replies, expected);
  }

  async #readSlowly({ own, key }: Step): Promise<void> {
    const value = key.padEnd(SLOW_VALUE_BYTES, ".");
    if (!allSucceeded(await own.send(["SET", key, value]))) return;
    own.connection!.pauseReading();
    const reads = own.send(...Array.from({ length: SLOW_READS }, () => ["GET", key]));
    await own.sleep(own.random.between(20, 100));
    const last = own.send(["STRLEN", key]);
    await own.sleep(own.random.between(0, 20));
    own.connection!.resumeReading();
    const replies = (await Promise.all([reads, last])).flatMap((each) => each.replies ?? []);
    const expected = [...Array.from({ length: SLOW_READS }, () => value), `${value.length}`];
    // Through another node, a burst of large replies may reach a documented limit.
    const end = replies.findIndex((reply) => QUEUED_REPLIES_ERROR.test(textOf(reply)));
    this.#compare(own, "slow reads", end === -1 ? replies : replies.slice(0, end), expected);
  }

  /** The commands that precede a half-close run in order, unless the client is paused. */
  async #halfClose({ client, own, key }: Step): Promise<void> {
    const numbers = numbersUpTo(own.random.between(1, 20));
    const [startMs, faultFreeId] = [client.nowMs(), client.faultFreeId()];
    own.connection!.endWith(numbers.map((each) => ["RPUSH", key, each]));
    for (;;) {
      await client.sleep(50);
      const isLate = client.unexplainedSince(startMs) > HALF_CLOSED_MS;
      const reply = (await client.send(["LRANGE", key, "0", "-1"])).replies?.[0];
      if (reply?.kind !== "array") return;
      const found = itemsOf(reply).map((item) => Number(textOf(item)));
      const isOrdered = found.every((each, at) => each > (found[at - 1] ?? 0));
      this.#expect(isOrdered, "commands out of order after a half-close", printReply(reply));
      const isGuaranteed =
        faultFreeId !== null &&
        faultFreeId === client.faultFreeId() &&
        !client.hadFaultWithin(client.nowMs() - startMs) &&
        this.#pausedUntilMs < startMs;
      if (found.length === numbers.length || !isGuaranteed) return;
      // A limit may have rejected writes, and this client has not read their errors.
      const mayBeRejected = this.#hasMemoryLimit || hasSmallReplyTable();
      if (isLate)
        return this.#expect(mayBeRejected, "commands lost at a half-close", printReply(reply));
    }
  }

  /** A write waits for the end of a pause. One client pauses at a time. */
  async #pause({ client, own, key }: Step): Promise<void> {
    const { random } = client;
    if (this.#pausedUntilMs === Infinity) return;
    this.#pausedUntilMs = Infinity;
    const ms = random.between(5, PAUSE_MS_MAX);
    const mode = random.pick(["WRITE", "ALL"]);
    const writer = await client.connectAnother(own.server!);
    const isConnected = writer !== null && allSucceeded(await writer.send(["PING"]));
    const paused = await own.send(["CLIENT", "PAUSE", `${ms}`, mode]);
    if (isConnected && allSucceeded(paused)) {
      const write = writer.send(["INCR", key]);
      const unpauses = mode === "WRITE" && random.chance(0.3);
      if (unpauses) await own.send(["CLIENT", "UNPAUSE"]);
      const { replies, returnedAt } = await write;
      this.#compare(writer, "a paused write", replies, ["1"]);
      const waitedMs = returnedAt - paused.invokedAt;
      const text = `${mode} for ${ms} ms, but answered after ${waitedMs} ms`;
      this.#expect(unpauses || waitedMs * CLOCK_RATE_MAX >= ms, "a pause ended early", text);
    }
    writer?.disconnect();
    await client.sleep(ms);
    this.#pausedUntilMs = client.nowMs();
  }

  /** A killed client runs no further command. */
  async #kill({ client, own, key }: Step): Promise<void> {
    // Connect first: after a restart of the server, the ID could belong to another client.
    const killer = await client.connectAnother(own.server!);
    if (killer === null) return;
    const id = (await own.send(["CLIENT", "ID"])).replies?.[0];
    const kill = ["CLIENT", "KILL", "ID", textOf(id)];
    if (id?.kind === "integer" && allSucceeded(await killer.send(kill))) {
      const { replies } = await own.send(["INCR", key]);
      this.#expect(replies === null, "a killed client got a reply", printReply(replies?.[0]));
    }
    killer.disconnect();
  }

  /** Compares the replies that arrived, up to the first error that a fault may have caused. */
  #compare(
    client: WorkloadClient,
    what: string,
    replies: readonly ReplyValue[] | null,
    expected: readonly (string | RegExp)[],
  ): void {
    for (const [at, reply] of (replies ?? []).entries()) {
      const [text, wanted] = [printReply(reply), expected[at]];
      const matches = wanted instanceof RegExp ? wanted.test(text) : wanted === text;
      // A write that is resent after a reset or a leadership transfer can meet the same limits.
      const isAtLimit =
        text.startsWith("OOM ") || isReplyTableFull(text) || text === REJECTED_ON_RETRY.error;
      const mayFail = client.hadFaultWithin(0) || isAtLimit;
      if (!matches && reply.kind === "error" && mayFail) return;
      const shown = `${text.slice(0, 200)}, not ${String(wanted).slice(0, 200)}`;
      this.#expect(matches, "wrong reply", `reply ${at} to ${JSON.stringify(what)}: ${shown}`);
      if (!matches) return;
    }
  }

  #expect(holds: boolean, rule: string, text: string): void {
    this.#checked++;
    if (!holds) this.#findings.push({ rule, text });
  }
}
