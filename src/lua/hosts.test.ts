// Tests the interface between a script and its host: arguments, replies of all types, logs and
// time.
import { beforeAll, expect, test } from "vitest";
import type { Args } from "../resp/args.ts";
import type { ReplyWriter } from "../resp/reply-writer.ts";
import { RespWriter } from "../resp/writer.ts";
import { loadScriptEngine, type ScriptEngine } from "./script-engine.ts";
import { FakeScriptHost } from "./testing/fake-script-host.ts";
import { scriptArgsOf } from "./testing/script-args.ts";

let engine: ScriptEngine;

beforeAll(async () => {
  engine = await loadScriptEngine({ memoryBytesMax: 32 * 1024 * 1024 });
});

function run(script: string, host: FakeScriptHost, protocol = 2): string {
  const writer = new RespWriter(1024);
  writer.protocol = protocol;
  engine.run({ source: Buffer.from(script), ...scriptArgsOf([], []) }, host, writer);
  return writer.take().toString("latin1");
}

/** Returns the same reply for every command. */
class FixedHost extends FakeScriptHost {
  readonly seen: string[][] = [];
  readonly #reply: string;

  constructor(reply: string) {
    super();
    this.#reply = reply;
  }

  override call(args: Args, reply: ReplyWriter): void {
    this.seen.push(Array.from({ length: args.count }, (_, index) => args.text(index)));
    reply.raw(Buffer.from(this.#reply, "latin1"));
  }
}

const REPLIES = [
  "+OK\r\n",
  ":-42\r\n",
  "$3\r\n\0\xff\r\r\n",
  "*3\r\n:1\r\n$0\r\n\r\n*0\r\n",
  "_\r\n",
  "#t\r\n",
  "#f\r\n",
  ",1.5\r\n",
  ",-inf\r\n",
  "(12345678901234567890123\r\n",
  "=8\r\ntxt:text\r\n",
  "%1\r\n$1\r\na\r\n*1\r\n,2.5\r\n",
  "~1\r\n$1\r\na\r\n",
];

test.each(REPLIES)("%j passes through a script unchanged in RESP3", (reply) => {
  const host = new FixedHost(reply);
  expect(run("redis.setresp(3) return redis.call('any')", host, 3)).toBe(reply);
});

test("returns many long strings intact", () => {
  const text = "0123456789".repeat(20_000);
  const bulk = `$${text.length}\r\n${text}\r\n`;
  const reply = `*20\r\n${bulk.repeat(20)}`;
  expect(run("return redis.call('any')", new FixedHost(reply))).toBe(reply);
});

test("passes a command's arguments as bytes", () => {
  const host = new FixedHost("+OK\r\n");
  const long = "x".repeat(100_000);
  run("redis.call('set', 'k\\0\\255', 1.5, ('x'):rep(100000), -7)", host);
  expect(host.seen).toEqual([["set", "k\0\xff", "1.5", long, "-7"]]);
});

test.each([
  ["9007199254740991", "9007199254740991"],
  ["-2305843008945258495", "-2305843008945258496"],
])("converts the integer reply %s to the nearest double", (integer, nearest) => {
  const host = new FixedHost(`:${integer}\r\n`);
  expect(run("return redis.call('any')", host)).toBe(`:${nearest}\r\n`);
});

test("passes numbers with all their digits", () => {
  const host = new FixedHost("+OK\r\n");
  const integers = [0, 9, 10, -10, 2 ** 32, 1e15, 2 ** 53 - 3, 1 - 2 ** 53];
  run(`redis.call('any', ${integers.join()}, 2^53, 1e17, 'end')`, host);
  expect(host.seen).toEqual([["any", ...integers.map(String), "9007199254740992", "1e+17", "end"]]);
});

test("sends logs to the host and gets the time from it", () => {
  const host = new FakeScriptHost();
  expect(run("redis.log(2, 'one', 2) return os.clock() * 10", host)).toBe(":15\r\n");
  expect(host.logged).toEqual(["2 one 2"]);
});

test("lets the host decide which commands may run", () => {
  class StrictHost extends FakeScriptHost {
    override mayRun(args?: Args): boolean {
      return args?.text(0) === "get";
    }
  }
  const script = "return {redis.acl_check_cmd('get', 'a'), redis.acl_check_cmd('set', 'a')}";
  expect(run(script, new StrictHost())).toBe("*2\r\n:1\r\n$-1\r\n");
});

test("checks a script without running it", () => {
  expect(engine.check(Buffer.from("return 1"))).toBeNull();
  expect(engine.check(Buffer.from("#!lua flags=no-writes\nreturn 1"))).toBeNull();
  expect(engine.check(Buffer.from("while true do end"))).toBeNull();
  expect(engine.check(Buffer.from("return return"))).toBe(
    "ERR Error compiling script (new function): user_script:1: unexpected symbol near 'return'",
  );
  expect(engine.check(Buffer.from("#!lua flags=x\nreturn 1"))).toBe(
    "ERR Unexpected flag in script shebang: x",
  );
});

test("a request for more than 2 GiB leaves the memory limit in force", async () => {
  engine = await loadScriptEngine({ memoryBytesMax: 32 * 1024 * 1024 });
  const huge = `local a = ('x'):rep(12 * 2^20) return #(${Array(180).fill("a").join("..")})`;
  expect(run(huge, new FakeScriptHost())).toContain("not enough memory");
  const large = "local t = {} for i = 1, 100 do t[i] = ('x'):rep(2^20) .. i end return #t";
  expect(run(large, new FakeScriptHost())).toContain("not enough memory");
});
