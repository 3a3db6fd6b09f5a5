// Tests the Upstash REST protocol on the wire: formats, tokens, permissions and invalid requests.
import { readFileSync } from "node:fs";
import { request } from "node:http";
import { text } from "node:stream/consumers";
import { afterEach, describe, expect, test } from "vitest";
import { changeLimits, limits } from "../../base/limits/limits.ts";
import { AccessControl } from "../../server/features/acl/access-control.ts";
import { basicAuth, HttpTester } from "../testing/http-tester.ts";
import { Problem } from "../problem.ts";
import { upstashFailure } from "./errors.ts";

let http: HttpTester;
afterEach(async () => {
  await http.close();
  changeLimits({});
});

async function start(password = ""): Promise<void> {
  http = await HttpTester.start({ password });
  // Advance the clock, because responses to failed logins are delayed.
  http.msPerIteration = 1;
}

function bearer(token: string): Record<string, string> {
  return { authorization: `Bearer ${token}` };
}

/** Resolves with the status and body. A request with a body is a POST. */
async function send(path: string, body?: string | Buffer, headers = bearer("x")): Promise<string> {
  const init = body === undefined ? { headers } : { method: "POST", body, headers };
  const response = await http.request(`/upstash${path}`, init);
  return `${response.status} ${await http.runUntil(response.text())}`;
}

const OK = '200 {"result":"OK"}';
const NULL = '200 {"result":null}';
const BASE64 = { ...bearer("x"), "upstash-encoding": "base64" };

describe("formats", () => {
  test("a command can be in the path, and continue in the body and the query", async () => {
    await start();
    expect(await send("/set/a%2Fb/x+y%20z")).toBe(OK);
    expect(await send("/", '["GET", "a/b"]')).toBe('200 {"result":"x+y z"}');
    expect(await send("/set/k?EX=100&NX", "[1]")).toBe(OK);
    expect(await send("/get/k")).toBe('200 {"result":"[1]"}');
    expect(await send("/persist/k")).toBe('200 {"result":1}');
  });

  test("binary keys and values are exact with base64", async () => {
    await start();
    const bytes = Buffer.from(Array.from({ length: 256 }, (_, byte) => byte));
    expect(await send("/set/%FF%00", bytes, BASE64)).toBe(OK);
    const encoded = `200 {"result":"${bytes.toString("base64")}"}`;
    expect(await send("/get/%FF%00", undefined, BASE64)).toBe(encoded);
    expect(await send("/echo/a%FF")).toBe('200 {"result":{"base64":"Yf8="}}');
    expect(await send("", '["ECHO", {"base64": "Yf8="}]', BASE64)).toBe('200 {"result":"Yf8="}');
    expect(await send("/echo/OK", undefined, BASE64)).toBe('200 {"result":"T0s="}');
  });

  test("an error of one word is unchanged", () => {
    expect(upstashFailure(Problem.ofScript("SOLDOUT")).body).toBe('{"error":"SOLDOUT"}');
  });

  test("64-bit integers are exact in both directions", async () => {
    await start();
    const sent = await send("", '["INCRBY", "n", 9223372036854775807]');
    expect(sent).toBe('200 {"result":"9223372036854775807"}');
  });

  test("replies have the shapes of RESP2, while /v1 keeps those of RESP3", async () => {
    await start();
    await send("/hset/h/f/v");
    expect(await send("/hgetall/h")).toBe('200 {"result":["f","v"]}');
    const body = '{"command": ["HGETALL", "h"]}';
    const other = await http.request("/v1/command", { method: "POST", body });
    expect(await other.json()).toEqual({ type: "map", value: { f: "v" } });
  });

  test("a failed command has status 400, and its error is never encoded", async () => {
    await start();
    await send("/set/k/v");
    expect(await send("/lpush/k/v", undefined, BASE64)).toMatch(/^400 {"error":"WRONGTYPE /);
    expect(await send("/pipeline", '[["MULTI"], ["GET", "k"]]', BASE64)).toMatch(
      /^200 \[{"error":"ERR MULTI [^}]*},{"result":"dg=="}]$/,
    );
  });

  test("a query, body or header that would be ignored is rejected", async () => {
    await start();
    const [command, commands] = ['["SET", "k", 1]', '[["SET", "k", 1]]'];
    for (const [path, body] of Object.entries({
      "": command,
      "/pipeline": commands,
      "/multi-exec": commands,
      "/subscribe/a": "[]",
    }))
      expect(await send(`${path}?db=1`, body)).toMatch(/^400 .*unknown parameter \\"db/);
    expect(await send("/subscribe/a", '["b"]')).toMatch(/^400 .*does not accept a body/);
    expect(await send("/subscribe/a,b")).toMatch(/^400 .*comma/);
    expect(await send("", command, { ...bearer("x"), "if-match": '"1.0"' })).toMatch(
      /^400 .*If-Match/,
    );
    expect(await send("/exists/k")).toBe('200 {"result":0}');
  });

  test("an invalid command in a pipeline fails alone", async () => {
    await start();
    const error = "ERR command.1: an argument must be a string, a number, a boolean or {base64}";
    const body = '[["GET", null], ["INCR", "n"], ["GET", {}], ["INCR", "n"]]';
    const outcomes = [{ error }, { result: 1 }, { error }, { result: 2 }];
    expect(await send("/pipeline", body)).toBe(`200 ${JSON.stringify(outcomes)}`);
    expect(await send("/pipeline", String.raw`[["ECHO", "\ud800"], ["ECHO", "a"]]`)).toMatch(
      /^200 \[{"error":"[^"]*lone surrogate[^"]*"},{"result":"a"}]$/,
    );
    expect(await send("/pipeline", "[[]]")).toMatch(/^200 \[{"error":"ERR command: [^}]*}]$/);
  });

  test.each([[["GET"]], [["NOSUCH"]], [["EXEC"]], [["GET", null]], [["KV.ONCE", "token", "EXEC"]]])(
    "a transaction with %j writes nothing",
    async (command) => {
      await start();
      const body = JSON.stringify([["SET", "k", "v"], command]);
      expect(await send("/multi-exec", body)).toMatch(/^400 {"error":"ERR /);
      expect(await send("/get/k")).toBe(NULL);
    },
  );

  test("a node that serves no requests reports that in the protocol's format", async () => {
    await start();
    await http.runUntil(http.http.close(0));
    expect(await send("/get/k")).toMatch(/^503 {"error":"LOADING /);
  });
});

describe("invalid requests", () => {
  test("a malformed request gets status 400 and an explanation", async () => {
    await start();
    const tooMany = `[${'["PING"],'.repeat(limits.httpBatchCommandsMax)}["PING"]]`;
    for (const [path, body, error] of [
      ["", "", "must be a JSON array"],
      ["", '["GET"', "not valid JSON"],
      ["", '{"command": ["PING"]}', "must be a JSON array"],
      ["", "[]", "must be a JSON array"],
      ["", '["SET", "k", null]', "body.2: an argument must be"],
      ["", "[".repeat(100), "nested deeper"],
      ["/pipeline", '["PING"]', "body.0: a command must be"],
      ["/pipeline", tooMany, "Too big"],
      ["/pipeline/ping", "", "in the body"],
      ["/multi-exec", "[]", "Too small"],
      ["/get/%F", "", "hexadecimal"],
      ["/subscribe", "", "/subscribe/NAME"],
      ["/monitor", "", "not supported"],
      ["/rpush/list/a?_token=x", "", "_token is not supported"],
    ] as const) {
      expect(await send(path, body)).toMatch(new RegExp(`^400 {"error":"ERR .*${error}`));
    }
    for (const name of ["upstash-encoding", "upstash-response-format"]) {
      const headers = { ...bearer("x"), [name]: "resp2" };
      expect(await send("/ping", undefined, headers)).toMatch(/^400 .*only supported/);
    }
  });

  test.each([
    ["secret", /^413 {"error":"TOO_LARGE /],
    ["wrong", /^401 {"error":"WRONGPASS /],
  ])("an oversized body with the token %s is rejected before it is sent", async (token, wanted) => {
    await start("secret");
    const headers = { ...bearer(token), "content-length": limits.httpBodyBytesMax + 1 };
    const answer = new Promise<string>((resolve, reject) => {
      const url = `http://127.0.0.1:${http.port}/upstash`;
      request(url, { method: "POST", headers }, (response) => {
        text(response).then((body) => resolve(`${response.statusCode} ${body}`), reject);
      })
        .on("error", reject)
        .flushHeaders();
    });
    expect(await http.runUntil(answer)).toMatch(wanted);
  });

  test("the limit on unread responses rejects a read, but not a write", async () => {
    changeLimits({ httpUnsentBytesMax: 1_000, httpUnsentHardBytesMax: 2_000 });
    await start();
    const value = "x".repeat(100_000);
    await send("/set/k", value);
    expect(await send("/get/k")).toMatch(/^503 {"error":"TRYAGAIN /);
    expect(await send("/getdel/k")).toBe(`200 {"result":"${value}"}`);
  });
});

describe("access", () => {
  const userOf = (token: string): Promise<string> => send("/acl/whoami", undefined, bearer(token));
  const named = (user: string): string => `200 {"result":"${user}"}`;

  test.each(["secret", "with:a colon", "ann:starts like a user"])(
    "the default user's password can be %j",
    async (password) => {
      await start(password);
      await http.setUser("ann", "on", ">p:w", "+@all");
      expect(await userOf(password)).toBe(named("default"));
      expect(await userOf(`default:${password}`)).toBe(named("default"));
      expect(await userOf("ann:p:w")).toBe(named("ann"));
    },
  );

  test("without a default password, the wrong token of a named user is still refused", async () => {
    await start();
    await http.setUser("ann", "on", ">pw", "+@all");
    for (const token of ["", "x", "default:x"]) expect(await userOf(token)).toBe(named("default"));
    expect(await userOf("ann:pw")).toBe(named("ann"));
    for (const token of ["ann:wrong", "ann:", "deleted:pw"])
      expect(await userOf(token)).toMatch(/^401 .*WRONGPASS/);
  });

  test("a wrong token is one failed login, and ACL LOG does not show it", async () => {
    await start("secret");
    await http.setUser("ann", "on", ">pw", "+@all");
    for (const token of ["pw", "ann:hidden", "hidden:hidden"])
      expect(await userOf(token)).toMatch(/^401 {"error":"WRONGPASS /);
    expect(await send("/info/stats", undefined, bearer("secret"))).toContain(
      String.raw`acl_access_denied_auth:3\r`,
    );
    expect(await send("/acl/log", undefined, bearer("secret"))).not.toContain("hidden");
  });

  test("too many pending wrong tokens are throttled", async () => {
    await start("secret");
    const { logins } = http.tester.server.get(AccessControl);
    for (let guess = 0; guess < limits.loginGuessesMax; guess++) {
      const password = Buffer.from(`${guess}`);
      logins.recordAttempt(
        { remote: "127.0.0.1:1", user: "default", password, isCorrect: false },
        0,
      );
    }
    expect(await userOf("another")).toMatch(/^429 {"error":"TOO_MANY /);
  });

  test("a token is not a session token of the other endpoints", async () => {
    await start("secret");
    for (let round = 0; round < 3; round++) expect(await userOf("secret")).toBe(named("default"));
    expect((await http.request("/v1/keys/k", { headers: bearer("secret") })).status).toBe(401);
  });

  test("permissions apply to commands, pipelines, transactions and subscriptions", async () => {
    await start("secret");
    await http.setUser("ann", "on", ">pw", "+@all", "~own", "&own");
    const ann = bearer("ann:pw");
    const commands = '[["SET", "own", 1], ["SET", "other", 1]]';
    const denied = /^403 {"error":"NOPERM /;
    expect(await send("/get/other", undefined, ann)).toMatch(denied);
    expect(await send("/subscribe/other", undefined, ann)).toMatch(denied);
    expect(await send("/multi-exec", commands, ann)).toMatch(denied);
    expect(await send("/get/own", undefined, ann)).toBe(NULL);
    expect(await send("/pipeline", commands, ann)).toMatch(
      /^200 \[{"result":"OK"},{"error":"NOPERM /,
    );
  });

  test("the guide's read-only user cannot list keys", async () => {
    const guide = new URL("../../../docs/guides/upstash-clients.md", import.meta.url);
    const rules = /`(~\* \+@read[^`]*)`/.exec(readFileSync(guide, "utf8"))![1]!;
    await start("secret");
    await http.setUser("ann", "on", ">pw", ...rules.split(" "));
    const [admin, ann] = [bearer("secret"), bearer("ann:pw")];
    await send("/set/k/v", undefined, admin);
    expect(await send("/get/k", undefined, ann)).toBe('200 {"result":"v"}');
    const commands = `set/k/w keys/* scan/0 scan/0/withtype randomkey kv.changes/copy psubscribe/*
      kv.follow/part/0/k/0 eval_ro/return/0 cluster/getkeysinslot/0/1 hotkeys/get slowlog/get
      ft.search/index/* ft.aggregate/index/* kv.indexes kv.import/read kv.import/write
      kv.indexfailures/index kv.import/lock/0 kv.import/unlock/0
      ft.tagvals/index/f kv.facets/index/*/fields/1/f`;
    for (const path of commands.split(/\s+/))
      expect(`${path} ${await send(`/${path}`, undefined, ann)}`).toMatch(/ 403 {"error":"NOPERM /);
    const routes = `keys changes changes?copy=yes memory hotkeys slowlog clients state events
      cluster/hotkeys cluster/slowlog cluster/shards/prefixes channels/__keyevent@0__:set`;
    for (const path of routes.split(/\s+/)) {
      const { status } = await http.request(`/v1/${path}`, { headers: basicAuth("ann", "pw") });
      expect([path, status]).toEqual([path, 403]);
    }
    // Counts by prefix would reveal names one character at a time.
    const body = '{"action": "count", "prefix": "k"}';
    const init = { method: "POST", body, headers: basicAuth("ann", "pw") };
    expect((await http.request("/v1/prefix", init)).status).toBe(403);
    // A new read command without a key argument could list keys, so it must be reviewed here.
    const { result } = JSON.parse((await send("/acl/cat/read", undefined, admin)).slice(4));
    const infos = await send("", JSON.stringify(["COMMAND", "INFO", ...result]), admin);
    const keyless = (JSON.parse(infos.slice(4)).result as [string, ...unknown[][]][])
      .filter((info) => info[8]!.length === 0)
      .filter((info) => !info[6]!.some((category) => rules.includes(` -${String(category)}`)))
      .map(([name]) => name.split("|")[0]!)
      .filter((name) => !rules.split(" ").includes(`-${name}`));
    expect(keyless.toSorted()).toEqual(["dbsize", "lolwut"]);
    await http.setUser("ann", "resetkeys", "~public:*");
    expect((await http.request("/v1/queues", { headers: init.headers })).status).toBe(403);
  });

  test("administrative commands are in the audit log", async () => {
    await start("secret");
    expect(await send("/acl/setuser/bob", undefined, bearer("secret"))).toBe(OK);
    expect(http.tester.reports).toContainEqual(
      expect.stringMatching(/administrative act .*"subject":"bob".*"client":"127\.0\.0\.1:/),
    );
  });

  test("a subscription lasts until the password changes", async () => {
    await start("secret");
    await http.setUser("ann", "on", ">pw", "+@all", "&*");
    const response = await http.request("/upstash/subscribe/a/b", { headers: bearer("ann:pw") });
    http.tester.advance(6_000);
    expect(await send("/publish/b/hello", undefined, bearer("secret"))).toBe('200 {"result":1}');
    await http.setUser("ann", "resetpass", ">new");
    http.tester.advance(6_000);
    const events = (await http.runUntil(response.text())).match(/^data: .*/gm);
    expect(events).toEqual(["data: subscribe,a,1", "data: subscribe,b,2", "data: message,b,hello"]);
    expect(await userOf("ann:pw")).toMatch(/^401 /);
  });

  test("another site cannot write, even with GET and without a password", async () => {
    await start();
    for (const [headers, wanted] of [
      [{}, /^401 {"error":"NOAUTH /],
      [basicAuth("default", "x"), /^401 {"error":"NOAUTH /],
      [{ ...bearer("x"), "sec-fetch-site": "cross-site" }, /^403 {"error":"CROSS_SITE /],
      [{ ...bearer("x"), origin: "http://localhost:1" }, /^403 {"error":"CROSS_SITE /],
    ] as const) {
      expect(await send("/set/k/v", undefined, headers)).toMatch(wanted);
      expect(await send("", '["SET", "k", "v"]', headers)).toMatch(wanted);
    }
    const head = await http.request("/upstash/set/k/v", { method: "HEAD", headers: bearer("x") });
    expect([head.status, head.headers.get("allow")]).toEqual([405, "GET, POST, PUT"]);
    expect(await send("/get/k")).toBe(NULL);
  });
});
