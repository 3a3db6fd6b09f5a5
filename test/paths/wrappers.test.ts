// Sends the same commands through every wrapper, such as MULTI, a script, an idempotency token,
// HTTP and the library. Each must apply the same checks and give the same outcome.
import { setTimeout as sleep } from "node:timers/promises";
import {
  afterAll,
  afterEach,
  assert,
  beforeAll,
  beforeEach,
  describe,
  expect,
  test,
  vi,
} from "vitest";
import { joined, payloadOf } from "../../src/commands/testing/payloads.ts";
import { connect, type Database, DbError } from "../../src/index.ts";
import { KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import type { Reply } from "../support/reply.ts";
import type { RespConnection } from "../support/resp-connection.ts";

type Command = readonly (string | Buffer)[];
/** Runs a command as the user `ann`, and resolves with its error code or with "ok". */
type Wrapper = (command: Command) => Promise<string>;

const HTTP_PORT_DISTANCE = 2_000;
const MIB = 1024 * 1024;
const CALL = "return redis.call(unpack(ARGV))";

const lab = new Lab();
let server: KvorumServer;
let admin: RespConnection;
let tokens = 0;
let isLoading = false;

beforeAll(async () => {
  const flags = ["--proto-max-bulk-len", "1mb"];
  server = await KvorumServer.start(lab, {
    fsync: "no",
    http: true,
    engine: "memory",
    nodes: 1,
    shards: 3,
    flags,
  });
  admin = await server.connect();
  await admin.call(...words("ACL SETUSER ann on >pw +@all -append ~a* ~b* %R~streams &a*"));
});
afterAll(() => lab.close());

function words(line: string): string[] {
  return line.split(" ");
}

function once(command: Command): Command {
  return ["KV.ONCE", `token-${tokens++}`, ...command];
}

function errorsIn({ kind, text, items }: Reply): string[] {
  return kind === "error" ? [words(text)[0]!] : items.flatMap(errorsIn);
}

function resp(...commands: Command[]): Promise<string> {
  return server.with(async (client) => {
    if (!isLoading) await client.call("AUTH", "ann", "pw");
    const replies = await client.pipeline(commands);
    // Whatever the outcome, no transaction stays open.
    expect(await client.send("MULTI")).toBe("+OK");
    return replies.flatMap(errorsIn)[0] ?? "ok";
  });
}

async function http(path: string, command: Command, hasToken = false): Promise<string> {
  const args = command.map((word) =>
    typeof word === "string" ? word : { base64: word.toString("base64") },
  );
  const response = await fetch(`http://127.0.0.1:${server.port + HTTP_PORT_DISTANCE}/v1/${path}`, {
    method: "POST",
    headers: {
      ...(isLoading ? {} : { authorization: `Basic ${btoa("ann:pw")}` }),
      ...(hasToken ? { "idempotency-key": `token-${tokens++}` } : {}),
    },
    body: JSON.stringify(path === "command" ? { command: args } : { commands: [args] }),
  });
  const text = await response.text();
  const code = /"code":"(\w+)"/.exec(text)?.[1] ?? "ok";
  // The message of a script's own error is "x".
  const isRejection =
    ["OOM", "CLUSTERDOWN", "LOADING"].includes(code) && !/"detail":"x\b/.test(text);
  if (path !== "batch") expect(response.status === 503).toBe(isRejection);
  // HTTP has its own code for an oversized argument.
  return code === "TOO_LARGE" ? "ERR" : code;
}

async function library(use: (db: Database) => Promise<unknown>): Promise<string> {
  let db: Database | undefined;
  try {
    const url = `kvorum://${isLoading ? "" : "ann:pw@"}127.0.0.1:${server.port}`;
    db = await connect(url, isLoading ? { retryMs: 100 } : {});
    return [await use(db)].flat().find((reply) => reply instanceof DbError)?.code ?? "ok";
  } catch (error) {
    if (error instanceof DbError) return error.code;
    throw error;
  } finally {
    await db?.close();
  }
}

const WRAPPERS: Readonly<Record<string, Wrapper>> = {
  plain: (command) => resp(command),
  pipelined: (command) => resp(["DEL", "a0"], command, ["DEL", "b0"]),
  MULTI: (command) => resp(["MULTI"], command, ["EXEC"]),
  "MULTI across shards": (command) => resp(["MULTI"], command, words("DEL a{a} a{b}"), ["EXEC"]),
  "MULTI with a token": (command) => resp(["MULTI"], command, once(["EXEC"])),
  script: (command) => resp(["EVAL", CALL, "0", ...command]),
  "script in MULTI": (command) => resp(["MULTI"], ["EVAL", CALL, "0", ...command], ["EXEC"]),
  "script with a token": (command) => resp(once(["EVAL", CALL, "0", ...command])),
  "script over HTTP": (command) => http("command", ["EVAL", CALL, "0", ...command]),
  token: (command) => resp(once(command)),
  HTTP: (command) => http("command", command),
  "HTTP with a token": (command) => http("command", command, true),
  "HTTP batch": (command) => http("batch", command),
  "HTTP transaction": (command) => http("transaction", command),
  library: (command) => library((db) => db.command(...command)),
  "library with a token": (command) => library((db) => db.once(`token-${tokens++}`, ...command)),
  "library transaction": (command) =>
    library((db) => db.transaction(async (tx) => tx.write(...command))),
};

/** Returns a `RESTORE` payload of about 200 KB, which LZF expands to a list of 17 MB. */
function expandingPayload(): Buffer {
  const copies = 65_536;
  // One literal byte is followed by references that each repeat it 264 times.
  const lzf = Buffer.from(`0078${"e0ff00".repeat(copies)}`, "hex");
  const header = Buffer.from("c380000000008000000000", "hex");
  header.writeUInt32BE(lzf.length, 2);
  header.writeUInt32BE(1 + 264 * copies, 7);
  return Buffer.from(payloadOf(joined("0101", header, lzf)));
}

interface Row {
  readonly name: string;
  readonly command: Command;
  readonly outcome: string;
  readonly maxmemory?: string;
  /** The lengths of the lists `a` and `b` afterward. By default, they are unchanged. */
  readonly lengths?: string;
  /** The wrappers that do not accept this command, or that roll it back on purpose. */
  readonly except?: RegExp;
}

/** A script that pops from `a` and then runs `rest`. The key `b` is in another shard. */
function afterPop(rest: string, ...args: Command): Pick<Row, "command" | "except"> {
  const source = `redis.call('LPOP', 'a') ${rest}`;
  return { command: ["EVAL", source, "1", "a", ...args], except: /script|transaction/ };
}

function failsAfterPop(rest: string, outcome: string): Row {
  return { name: `${rest} after a write`, ...afterPop(rest), outcome, lengths: "2 0" };
}

const READ_GROUP = "XREADGROUP GROUP g c CLAIM 9 TRIES 3 DEADLETTER";
const RESTORE = ["RESTORE", "b", "0", expandingPayload()];
const ROWS: readonly Row[] = [
  {
    name: "a permitted write",
    command: words("LMOVE a b LEFT LEFT"),
    outcome: "ok",
    lengths: "2 1",
  },
  { name: "a forbidden command", command: words("APPEND b x"), outcome: "NOPERM" },
  { name: "a forbidden second key", command: words("LMOVE a c LEFT LEFT"), outcome: "NOPERM" },
  { name: "a forbidden counted key", command: words("LMPOP 2 a c LEFT"), outcome: "NOPERM" },
  { name: "a forbidden destination", command: words("SORT a ALPHA STORE c"), outcome: "NOPERM" },
  {
    name: "a forbidden key that is named like a keyword",
    command: words(`${READ_GROUP} streams STREAMS b >`),
    outcome: "NOPERM",
    except: /HTTP transaction/,
  },
  { name: "too few arguments", command: words("RPUSH b"), outcome: "ERR" },
  { name: "an oversized value", command: ["RPUSH", "b", "x".repeat(MIB + 1)], outcome: "ERR" },
  {
    name: "an oversized channel name",
    command: ["PUBLISH", "a".repeat(70_000), "x"],
    outcome: "ERR",
    except: /^(?!script).*token|HTTP transaction/,
  },
  { name: "a write at maxmemory", maxmemory: "1", command: words("RPUSH b x"), outcome: "OOM" },
  {
    name: "a removal at maxmemory",
    maxmemory: "1",
    command: words("LPOP a"),
    outcome: "ok",
    lengths: "2 0",
  },
  { name: "a payload beyond maxmemory", maxmemory: "8mb", command: RESTORE, outcome: "OOM" },
  {
    name: "a script that restores such a payload after a write",
    maxmemory: "8mb",
    ...afterPop(CALL, ...RESTORE),
    outcome: "OOM",
  },
  {
    name: "a script's second write at maxmemory",
    maxmemory: "1",
    ...afterPop("redis.call('RPUSH', 'a', 1, 2)"),
    outcome: "ok",
    lengths: "4 0",
  },
  {
    name: "a script's write to a second shard at maxmemory",
    maxmemory: "1",
    ...afterPop("redis.call('RPUSH', 'b', 1)"),
    outcome: "ok",
    lengths: "2 1",
  },
  failsAfterPop("return {err='TRYAGAIN x'}", "TRYAGAIN"),
  failsAfterPop("return {err='NOSCRIPT x'}", "NOSCRIPT"),
  failsAfterPop("error({err='OOM x'})", "OOM"),
];

describe.each(ROWS)("$name", ({ command, outcome, maxmemory = "0", lengths = "3 0", except }) => {
  beforeEach(async () => {
    await admin.call("DEL", "a", "b");
    await admin.call("RPUSH", "a", 1, 2, 3);
    await admin.call("CONFIG", "SET", "maxmemory", maxmemory);
  });
  afterEach(() => admin.call("CONFIG", "SET", "maxmemory", "0"));

  const wrappers = Object.entries(WRAPPERS).filter(([name]) => except?.test(name) !== true);
  test.each(wrappers)("%s", async (_name, run) => {
    expect(await run(command)).toBe(outcome);
    const after = await admin.pipeline([words("LLEN a"), words("LLEN b")]);
    expect(after.map(({ text }) => text).join(" ")).toBe(lengths);
  });
});

describe("a node that has restarted without a quorum", () => {
  let code: string;

  beforeAll(async () => {
    // Without the other two nodes, it stays in that state.
    server = await KvorumServer.start(lab, { fsync: "no", http: true, nodes: 3, shards: 1 });
    await server.kill();
    isLoading = true;
    server.launch();
    const ask = (): Promise<string> => server.with((client) => client.send("MULTI"));
    await vi.waitFor(async () => assert.equal(await ask(), "+OK"), 60_000);
    // It can load its users by itself if it knows that their last change is committed.
    await sleep(1_000);
    const pong = await server.with((client) => client.send("PING"));
    code = pong === "+PONG" ? "CLUSTERDOWN" : "LOADING";
  });

  test.each(Object.entries(WRAPPERS))("%s", async (_name, run) => {
    expect(await run(words("RPUSH b x"))).toBe(code);
  });
});
