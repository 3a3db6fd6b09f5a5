// Tests which connections wait in an outage, which are closed, and which get the error.
import { beforeEach, expect, test } from "vitest";
import { limits } from "../../base/limits/limits.ts";
import { uncertainFailure } from "../../replica/outcome.ts";
import { ServerTester, type TestClient } from "../testing/server-tester.ts";
import { WORKER_RETRY_MS } from "./python-workers.ts";

const DOWN = "CLUSTERDOWN no leader";
const HEARTBEAT = "EXPIRE rq:worker:a 480";
const DECLARE = "SADD _kombu.binding.celery a";

let tester: ServerTester;
let client: TestClient;

beforeEach(async () => {
  tester = await ServerTester.start();
  tester.backend.leads = false;
  client = tester.connect();
  client.ask("CLIENT SETINFO LIB-NAME redis-py");
});

/** Fails the submitted operations, lets the time of one retry pass, and returns the replies. */
function failAll(error = DOWN): string {
  for (const operation of tester.backend.open.splice(0)) operation.fail(error);
  tester.settle();
  tester.advance(WORKER_RETRY_MS);
  return client.replies();
}

function session() {
  return [...tester.server.sessions.values()][0]!;
}

/** Ends the only submitted operation with a reply, or else with an unknown outcome. */
function end(reply?: string): string {
  expect(tester.backend.open).toHaveLength(1);
  const { target } = tester.backend.open.shift()!;
  const sequence = session().order.answered;
  if (reply === undefined) target.failReply(sequence, uncertainFailure("no reply"));
  else target.rawReply(sequence, Buffer.from(`${reply}\r\n`));
  tester.settle();
  return client.replies();
}

test.each([
  ["a single write", "INCR b"],
  ["a hand-written transaction", "MULTI\r\nINCR b\r\nEXEC"],
  ["a command that Celery's producers send", DECLARE],
])("a pipeline whose late end is %s keeps its error, so that it is not resent", (_, last) => {
  for (const first of ["PING", DECLARE]) {
    if (client.ask(first) === "") end(":1");
    client.ask("INCR a");
    end(":1");
    tester.advance(3_000);
    client.ask(last);
    expect(failAll()).toBe(`-${DOWN}`);
    expect([client.closed, tester.backend.open]).toEqual([false, []]);
    client.connection.finish();
    tester.settle();
    client = tester.connect();
  }
});

test.each([
  ["ioredis", HEARTBEAT],
  ["redis-py", "GET a"],
  ["redis-py", "RPUSH rq:queue:default job"],
  ["redis-py", "LPUSH celery\u0006\u00163 task"],
])("%s gets the error of %j at once", (library, line) => {
  client.ask(`CLIENT SETINFO LIB-NAME ${library}`);
  client.ask(line);
  expect(failAll()).toBe(`-${DOWN}`);
  expect(client.closed).toBe(false);
});

test.each([DECLARE, "MULTI\r\nLLEN celery\r\nLLEN celery\u0006\u00163\r\nEXEC"])(
  "a connection that has changed nothing is closed after %j",
  (line) => {
    client.ask(line);
    expect(failAll()).toBe("");
    expect([client.closed, tester.backend.open]).toEqual([true, []]);
  },
);

test.each([
  ["INCR a", ":1", ":1"],
  ["MULTI\r\nINCR a\r\nEXEC", "*1\r\n:1", "*1 :1"],
  ["MULTI\r\nINCR a\r\nPUBLISH b c\r\nEXEC", "*2\r\n:1\r\n:0", "*2 :1 :0"],
  ["WATCH a", `$11\r\n${"\0".repeat(11)}`, "+OK"],
])("a worker's %j waits, and runs once and before its next command", (line, reply, shown) => {
  client.ask(HEARTBEAT);
  end(":1");
  client.ask(`${line}\r\nINCR next`);
  for (let tries = 0; tries < 3; tries++) expect(failAll()).toBe("");
  expect(end(reply)).toBe(shown);
  expect(tester.backend.open.map(({ name }) => name)).toEqual(["incr"]);
  expect(end(":7")).toBe(":7");
});

test.each([
  ["before", "NOSUCH", ""],
  ["after", "", "NOSUCH"],
])("bad input %s a worker's command fails is answered in order", (_, early, late) => {
  client.ask(HEARTBEAT);
  client.ask(early);
  tester.backend.open.shift()!.fail(DOWN);
  client.ask(late);
  tester.advance(WORKER_RETRY_MS);
  expect(end(":1")).toMatch(/^:1 -ERR unknown command/);
  expect(client.ask("PING")).toBe("+PONG");
});

test("the wait ends when the worker disconnects", () => {
  client.ask(HEARTBEAT);
  client.finish();
  failAll();
  expect([client.closed, tester.backend.open]).toEqual([true, []]);
});

test.each([
  [HEARTBEAT, ""],
  ["INCR a", `-${DOWN}`],
])("after the longest wait, %s ends with %j", (line, reply) => {
  client.ask(HEARTBEAT);
  end(":1");
  client.ask(line);
  expect(session().awaitsOutcome()).toBe(true);
  tester.advance(limits.workerWaitMsMax);
  expect(failAll()).toBe(reply);
  expect(client.closed).toBe(reply === "");
});

test("an unknown outcome is reported unless the client never resends the write", () => {
  for (const line of [HEARTBEAT, "SETEX celery-task-meta-1 60 a"]) {
    client.ask(line);
    expect(end()).toMatch(/^-UNCERTAIN /);
  }
  client.ask("MULTI\r\nZREM unacked_index tag\r\nHDEL unacked tag\r\nEXEC");
  expect(end()).toBe("");
  expect([client.closed, tester.backend.open]).toEqual([true, []]);
});
