// Tests the ACL commands: users, Redis's rule syntax, and the effect of changes on sessions.
import { setImmediate as turn } from "node:timers/promises";
import { beforeEach, describe, expect, test, vi } from "vitest";
import { ShardKeyspace } from "../../../storage/shard-keyspace.ts";
import { ServerTester, type TestClient } from "../../testing/server-tester.ts";
import { AccessControl } from "./access-control.ts";

const HASH = "30c952fab122c3f9759f02a6d95c3758b246b4fee239957b2d4fee46e26170c4";

let tester: ServerTester;
let admin: TestClient;
beforeEach(async () => {
  tester = await ServerTester.start();
  tester.backend.keyspace = new ShardKeyspace({ seed0: 1, seed1: 2 });
  admin = tester.connect();
});

/** Completes the backend's operations until the client has a reply. */
async function replyOf(client: TestClient): Promise<string> {
  for (;;) {
    while (tester.backend.open.length > 0) tester.answer();
    const reply = client.replies();
    if (reply !== "") return reply;
    await turn();
    tester.settle();
  }
}

/** Runs an ACL subcommand as the administrator. */
async function change(...words: string[]): Promise<string> {
  admin.replies();
  admin.command("ACL", ...words);
  return replyOf(admin);
}

async function logIn(...rules: string[]): Promise<TestClient> {
  expect(await change("SETUSER", "u", "on", ">pw", ...rules)).toBe("+OK");
  const client = tester.connect();
  expect(client.ask("AUTH u pw")).toBe("+OK");
  return client;
}

describe("commands that use all keys without naming them", () => {
  const dryRun = (line: string): Promise<string> => change("DRYRUN", "u", ...line.split(" "));

  test.each([
    ["KV.BACKUP BEGIN b", "%R~*", "+kv.backup"],
    ["KV.BACKUP HOLD 1", "%R~*", "+kv.backup"],
    ["KV.BACKUP READ 1 0 0 9", "%R~*", "+kv.backup|read"],
    ["KV.BACKUP ENTRIES 1 1 2", "%R~*", "+kv.backup"],
    ["MONITOR", "%R~*", "+monitor"],
    ["SLOWLOG GET", "%R~*", "+slowlog"],
    ["FLUSHALL", "%W~*", "+flushall"],
    ["FLUSHDB", "%W~*", "+flushdb"],
    ["SWAPDB 0 1", "%W~*", "+swapdb"],
    ["KV.FOLLOW START localhost:1", "%W~*", "+kv.follow"],
    ["KV.SHARD ABANDON 2", "%W~*", "+kv.shard|abandon"],
  ])("%s needs %s or the rule %s", async (line, pattern, rule) => {
    const opposite = pattern === "%R~*" ? "%W~*" : "%R~*";
    const client = await logIn("~app:*", opposite, "+@all", "(~* +get)");
    expect(client.ask(line)).toMatch(/^-NOPERM .* all keys/);
    await change("SETUSER", "u", pattern);
    expect(await dryRun(line)).toBe("+OK");
    await change("SETUSER", "u", "reset", rule);
    expect(await dryRun(line)).toBe("+OK");
  });
});

test("a connection whose first login fails does not continue as the default user", async () => {
  await logIn("+ping");
  for (const login of ["AUTH u wrong", "AUTH deleted pw", "HELLO 2 AUTH u wrong"]) {
    const client = tester.connect();
    client.ask(login);
    tester.advance(1_000);
    expect(await replyOf(client)).toMatch(/^-WRONGPASS/);
    await change("SETUSER", "default", "-debug");
    expect(client.ask("GET a")).toMatch(/^-NOAUTH/);
    expect(client.ask("AUTH u pw")).toBe("+OK");
  }
});

describe("ACL SETUSER", () => {
  test.each([
    {
      rules: ["on", ">pw", "~a*", "+get"],
      line: `on sanitize-payload #${HASH} ~a* resetchannels -@all +get`,
    },
    { rules: ["%R~a", "%W~a", "%w~b"], line: "off sanitize-payload ~a %W~b resetchannels -@all" },
    {
      rules: ["+@all", "-@dangerous", "+info"],
      line: "off sanitize-payload resetchannels +@all -@dangerous +info",
    },
    {
      rules: ["+client|list", "-client"],
      line: "off sanitize-payload resetchannels -@all -client",
    },
    {
      rules: ["+select|0", "+select|1"],
      line: "off sanitize-payload resetchannels -@all +select|0 +select|1",
    },
    { rules: ["+select|0", "+select"], line: "off sanitize-payload resetchannels -@all +select" },
    {
      rules: ["nopass", "&c*", "allkeys"],
      line: "off nopass sanitize-payload ~* resetchannels &c* -@all",
    },
    {
      rules: ["(+get", "~x)"],
      line: "off sanitize-payload resetchannels -@all (~x resetchannels -@all +get)",
    },
    { rules: ["(+get ~x)", "clearselectors"], line: "off sanitize-payload resetchannels -@all" },
    { rules: ["skip-sanitize-payload"], line: "off skip-sanitize-payload resetchannels -@all" },
    { rules: ["on", "+get", "reset"], line: "off sanitize-payload resetchannels -@all" },
    {
      rules: ["(%RW~* %RW~b +get)", "(~x +set)"],
      line:
        "off sanitize-payload resetchannels -@all (%RW~* ~b resetchannels -@all +get) " +
        "(~x resetchannels -@all +set)",
    },
    {
      rules: [">pw", "<pw", `#${HASH}`, `!${HASH}`],
      line: "off sanitize-payload resetchannels -@all",
    },
  ])("$rules", async ({ rules, line }) => {
    expect(await change("SETUSER", "u", ...rules)).toBe("+OK");
    const [, , user] = admin.ask("ACL LIST").split(/ \$\d+ /);
    expect(user).toBe(`user u ${line}`);
  });

  test.each([
    { rule: "nonsense", error: "'nonsense': Syntax error" },
    { rule: "+select|", error: "'+select|': Syntax error" },
    { rule: "+publish|a b", error: "'+publish|a b': Syntax error" },
    { rule: "-select|0", error: "'-select|0': Unknown command" },
    { rule: "+config|get|port", error: "first-arg of a subcommand is not supported" },
    { rule: "%X~a", error: "'%X~a': Syntax error" },
    { rule: "%~a", error: "'%~a': Syntax error" },
    { rule: "~a b", error: "'~a b': Syntax error" },
    { rule: "+nosuch", error: "'+nosuch': Unknown command or category name in ACL" },
    { rule: "+@nosuch", error: "'+@nosuch': Unknown command or category name in ACL" },
    { rule: "(+nosuch)", error: "'(+nosuch)': Unknown command or category name in ACL" },
    { rule: "#secret", error: "'#...': The password hash must be exactly 64 characters" },
    { rule: "<secret", error: "'<...': The password you are trying to remove" },
    { rule: "(+get >secret", error: "selector starting at '(+get >...'" },
    { rule: "(+get", error: "ERR Unmatched parenthesis in acl selector starting at '(+get'." },
  ])("$rule is rejected and changes nothing", async ({ rule, error }) => {
    const reply = await change("SETUSER", "u", "on", rule);
    expect(reply).toContain(error);
    expect(reply).not.toContain("secret");
    expect(admin.ask("ACL USERS")).toBe("*1 $7 default");
    expect(tester.reports.join()).not.toContain("secret");
  });

  test("concurrent changes are both applied", async () => {
    await change("SETUSER", "u", "+get");
    const other = tester.connect();
    admin.command("ACL", "SETUSER", "u", "+set");
    other.command("ACL", "SETUSER", "u", "~a");
    expect([await replyOf(admin), await replyOf(other)]).toEqual(["+OK", "+OK"]);
    expect(admin.ask("ACL LIST")).toContain(
      "user u off sanitize-payload ~a resetchannels -@all +get +set",
    );
  });

  test("a cluster error is returned as the reply", async () => {
    admin.command("ACL", "SETUSER", "u");
    tester.backend.open.shift()!.fail("CLUSTERDOWN no leader");
    expect(await replyOf(admin)).toBe("-CLUSTERDOWN no leader");
  });
});

test("changing a user does not affect other users", async () => {
  expect(await change("SETUSER", "other", "on", ">pw", "+@all", "~*", "&*")).toBe("+OK");
  const access = tester.server.get(AccessControl);
  await logIn("+@read", "~*");
  const [u, other] = [access.find("u"), access.find("other")];
  const onSystemData = vi.spyOn(access, "onSystemData");
  expect(await change("SETUSER", "other", "off")).toBe("+OK");
  expect(onSystemData.mock.calls.flatMap(([names]) => Array.from(names))).toEqual(["user:other"]);
  expect(access.find("u")).toBe(u);
  expect([other!.isOn, access.find("other")!.isOn]).toEqual([true, false]);
});

describe("a user with limited permissions", () => {
  test("can run allowed commands, and gets NOPERM for others", async () => {
    const client = await logIn("~a*", "+see", "+put", "+acl|whoami");
    expect(client.ask("see a1")).toBe("$2 a1");
    expect(client.ask("see b")).toBe("-NOPERM No permissions to access a key");
    expect(client.ask("GET a")).toBe("-NOPERM User u has no permissions to run the 'get' command");
    expect(client.ask("ACL WHOAMI")).toBe("$1 u");
    expect(client.ask("ACL LIST")).toContain("the 'acl|list' command");
    expect(client.ask("KV.ONCE t put a")).toContain("the 'kv.once' command");
  });

  test("can run a command only with the allowed first arguments", async () => {
    const client = await logIn("+select|0", "+select|2");
    expect(["SELECT 0", "SELECT 2"].map((line) => client.ask(line))).toEqual(["+OK", "+OK"]);
    expect(client.ask("SELECT 1")).toContain("the 'select' command");
  });

  test("cannot bypass its permissions with KV.ONCE", async () => {
    const client = await logIn("~a*", "+kv.once", "+put");
    expect(client.ask("KV.ONCE t put b")).toBe("-NOPERM No permissions to access a key");
    expect(client.ask("KV.ONCE t DEL a")).toContain("the 'del' command");
    client.send("KV.ONCE t put a\r\n");
    expect(tester.backend.open.map(({ name }) => name)).toEqual(["kvorum.stamped-once"]);
  });

  test("is checked while a transaction is queued", async () => {
    const client = await logIn("~a*", "+see", "+multi", "+exec");
    expect([client.ask("MULTI"), client.ask("see b")]).toEqual([
      "+OK",
      "-NOPERM No permissions to access a key",
    ]);
    expect(client.ask("EXEC")).toContain("-EXECABORT");
  });

  test("is checked again at EXEC when the rules have changed", async () => {
    const client = await logIn("~a*", "+see", "+type", "+multi", "+exec", "+echo");
    for (const line of ["MULTI", "TYPE a", "ECHO hello", "TYPE a2"]) client.ask(line);
    await change("SETUSER", "u", "resetkeys", "~a2");
    client.send("EXEC\r\n");
    const operations = tester.backend.open.length;
    expect([operations, client.replies()]).toEqual([
      0,
      "*3 -NOPERM ACLs rules changed between the moment the transaction was accumulated and the " +
        "EXEC call. This command is no longer allowed for the following reason: No permissions " +
        "to access a key $5 hello +none",
    ]);
    expect(admin.ask("ACL LOG")).toContain("context $5 multi $6 object $1 a");
  });

  test("is unblocked with an error when it loses the permission", async () => {
    const client = await logIn("~a*", "+blpop");
    client.send("BLPOP a 0\r\n");
    while (tester.backend.open.length > 0) tester.answer();
    expect(client.replies()).toBe("");
    await change("SETUSER", "u", "-blpop");
    tester.advance(1);
    expect(client.replies()).toContain("the 'blpop' command");
  });

  test.each([
    ["DELUSER", "u"],
    ["SETUSER", "u", "off"],
  ])("is disconnected by %s, without affecting other clients", async (...words) => {
    const client = await logIn("+@all");
    client.send("BLPOP a 0\r\n");
    await change(...words);
    tester.settle();
    expect([client.closed, admin.closed]).toEqual([true, false]);
    const again = tester.connect();
    again.send("AUTH u pw\r\n");
    tester.advance(100);
    expect(again.replies()).toContain("-WRONGPASS");
  });

  test("receives its reply when it deletes itself", async () => {
    const client = await logIn("+@all");
    client.send("ACL DELUSER u\r\nPING\r\n");
    expect(await replyOf(client)).toBe(":1");
    tester.settle();
    expect(client.closed).toBe(true);
  });
});

describe("the default user", () => {
  test("uses the node's password until it has an ACL password", async () => {
    admin.ask("CONFIG SET requirepass secret");
    expect(tester.connect().ask("PING")).toContain("NOAUTH");
    expect(await change("SETUSER", "default", "resetpass", ">other")).toBe("+OK");
    const client = tester.connect();
    expect(client.ask("AUTH other")).toBe("+OK");
    expect(client.ask("CONFIG SET requirepass x")).toContain("password was set with ACL SETUSER");
    expect(await change("DELUSER", "default")).toContain("cannot be removed");
  });

  test("loses permissions immediately on connections that did not send AUTH", async () => {
    const client = tester.connect();
    const boss = await logIn("+@all", "~*", "&*");
    admin = boss;
    await change("SETUSER", "default", "-@all", "+ping");
    expect([client.ask("PING"), client.ask("ECHO a")]).toEqual([
      "+PONG",
      "-NOPERM User default has no permissions to run the 'echo' command",
    ]);
  });
});

describe("ACL introspection", () => {
  test("ACL LOG lists denied commands, keys and logins, and counts repeats", async () => {
    const client = await logIn("~a*", "+see");
    for (const line of ["see b", "see b", "GET a"]) client.ask(line);
    client.send("AUTH u wrong\r\n");
    const log = admin.ask("ACL LOG");
    expect(log).toMatch(/^\*3 .*reason \$4 auth .*reason \$7 command .*count :2 .*reason \$3 key/);
    expect(log).not.toContain("wrong");
    const stats = admin.ask("INFO stats");
    for (const [what, count] of Object.entries({ auth: 1, cmd: 1, key: 2 })) {
      expect(stats).toContain(`acl_access_denied_${what}:${count} `);
    }
    expect(admin.ask("CONFIG SET acllog-max-len 1")).toBe("+OK");
    expect(admin.ask("ACL LOG")).toMatch(/^\*1 /);
    expect([admin.ask("ACL LOG RESET"), admin.ask("ACL LOG")]).toEqual(["+OK", "*0"]);
  });

  test("the audit log records the user and the operation, but no secrets", async () => {
    await change("SETUSER", "u", ">hidden");
    admin.ask("CONFIG SET requirepass hidden");
    admin.ask("CONFIG GET port");
    const acts = tester.reports.filter((line) => line.includes("administrative act"));
    expect(acts.length).toBe(2);
    expect(acts[0]).toContain('"command":"acl|setuser","subject":"u","user":"default"');
    expect(acts[1]).toContain('"command":"config|set","subject":"requirepass"');
    expect(acts.join()).not.toContain("hidden");
  });

  test("ACL DRYRUN, GETUSER, CAT, GENPASS", async () => {
    await change("SETUSER", "u", "~a", "+get");
    const asked = ["u GET a", "u GET b", "u SET a 1", "u GET", "u NOSUCH", "v GET a"];
    expect(asked.map((line) => admin.ask(`ACL DRYRUN ${line}`))).toEqual([
      "+OK",
      "$47 User u has no permissions to access the 'b' key",
      "$50 User u has no permissions to run the 'set' command",
      "-ERR wrong number of arguments for 'get' command",
      "-ERR Command 'NOSUCH' not found",
      "-ERR User 'v' not found",
    ]);
    expect(admin.ask("ACL GETUSER u")).toContain("$8 commands $10 -@all +get $4 keys $2 ~a");
    expect(admin.ask("ACL GETUSER v")).toBe("$-1");
    expect(admin.ask("ACL CAT transaction")).toContain("watch");
    expect(admin.ask("ACL CAT transaction more")).toContain("Try ACL HELP");
    expect(admin.ask("ACL GENPASS")).toMatch(/^\$64 [0-9a-f]{64}$/);
    expect(admin.ask("ACL GENPASS 5")).toMatch(/^\$2 [0-9a-f]{2}$/);
    expect(admin.ask("ACL GENPASS 0")).toContain("a positive number up to 4096");
  });
});
