// Tests COMMAND with the server's full command table, and checks that every row is well formed.
import { describe, expect, test } from "vitest";
import { parseSyntax, type SyntaxArgument } from "../../commands/description/syntax.ts";
import { ServerTester } from "../testing/server-tester.ts";

describe("COMMAND", () => {
  test.each([
    { line: "COMMAND foo", reply: "-ERR unknown subcommand 'foo'. Try COMMAND HELP." },
    {
      line: "COMMAND COUNT x",
      reply: "-ERR wrong number of arguments for 'command|count' command",
    },
    {
      line: "COMMAND GETKEYS",
      reply: "-ERR wrong number of arguments for 'command|getkeys' command",
    },
    { line: "COMMAND GETKEYS mset a 1 b 2", reply: "*2 $1 a $1 b" },
    { line: "COMMAND GETKEYS eval source 0", reply: "*0" },
    { line: "COMMAND GETKEYSANDFLAGS fcall_ro name 0 a", reply: "*0" },
    { line: "COMMAND GETKEYS zunion 0 a", reply: "-ERR Invalid arguments specified for command" },
    { line: "COMMAND GETKEYS foo a", reply: "-ERR Invalid command specified" },
    { line: "COMMAND INFO nosuch", reply: "*1 $-1" },
    { line: "COMMAND DOCS nosuch", reply: "*0" },
    { line: "COMMAND LIST foo", reply: "-ERR syntax error" },
    { line: "COMMAND LIST FILTERBY MODULE x", reply: "*0" },
    { line: "COMMAND LIST FILTERBY PATTERN client|k*", reply: "*1 $11 client|kill" },
    {
      line: "COMMAND INFO ping",
      reply:
        "*1 *10 $4 ping :-1 *1 +fast :0 :0 :0 *2 +@fast +@connection " +
        "*2 $25 request_policy:all_shards $29 response_policy:all_succeeded *0 *0",
    },
  ])("$line", async ({ line, reply }) => {
    const tester = await ServerTester.start();
    expect(tester.connect().ask(line)).toBe(reply);
  });

  test("a stored reply is used only for the same request and protocol", async () => {
    const tester = await ServerTester.start();
    const client = tester.connect();
    for (const protocol of [2, 3, 2]) {
      client.ask(`HELLO ${protocol}`);
      for (const name of ["get", "SET", "client|list"]) {
        // A reply for several names is never stored.
        expect(client.ask(`COMMAND DOCS ${name}`)).toBe(client.ask(`COMMAND DOCS ${name} nosuch`));
        const info = client.ask(`COMMAND INFO ${name}`).slice("*1 ".length);
        expect(client.ask(`COMMAND INFO ${name} ${name}`)).toBe(`*2 ${info} ${info}`);
      }
    }
  });

  test("COUNT excludes subcommands", async () => {
    const tester = await ServerTester.start();
    const roots = tester.server.commands.all.filter(({ name }) => !name.includes("|"));
    expect(tester.connect().ask("COMMAND COUNT")).toBe(`:${roots.length}`);
    expect(tester.connect().ask("COMMAND")).toMatch(new RegExp(`^\\*${roots.length} \\*10 `));
  });

  test("INFO and DOCS include the subcommands of a container", async () => {
    const client = (await ServerTester.start()).connect();
    expect(client.ask("COMMAND INFO config")).toContain("$10 config|get :-3");
    client.ask("HELLO 3");
    const docs = client.ask("COMMAND DOCS config");
    expect(docs).toMatch(/^%1 \$6 config %\d /);
    expect(docs).toContain("$11 subcommands %5 $10 config|get ");
  });
});

const TYPES = [
  "string",
  "integer",
  "double",
  "key",
  "pattern",
  "unix-time",
  "pure-token",
  "oneof",
  "block",
];

/**
 * Returns the number of arguments that a syntax element needs: two for a choice between `TOKEN
 * value` pairs, otherwise one.
 */
function argumentCountOf({ type, parts }: SyntaxArgument): number {
  const isPair = (part: SyntaxArgument): boolean =>
    part.keyword !== undefined && part.type !== "pure-token";
  return type === "oneof" && parts.every(isPair) ? 2 : 1;
}

test("every command has valid documentation and a syntax that matches its arity", async () => {
  const { server } = await ServerTester.start();
  for (const { description } of server.commands.all) {
    const { name, arity, syntax, summary, since, complexity } = description;
    const words = name.includes("|") ? 2 : 1;
    const parts = syntax === undefined ? [] : parseSyntax(syntax);
    const needed = parts.reduce(
      (sum, part) => sum + (part.optional ? 0 : argumentCountOf(part)),
      0,
    );
    const named = arity > 0 ? arity - words : needed;
    expect([name, needed]).toEqual([name, named]);
    for (const part of parts) expect(TYPES).toContain(part.type);
    expect(summary).toMatch(/^[A-Z].*\.$/);
    expect(since).toMatch(/^\d+\.\d+\.\d+$/);
    expect(complexity).not.toBe("");
  }
});

describe("COMMAND DOCS, which redis-cli uses for its hints", () => {
  const REPEATS_TOKEN = "$5 flags *3 +optional +multiple +multiple_token";

  test.each([
    { name: "sort", part: `$5 token $3 GET ${REPEATS_TOKEN}` },
    { name: "client|tracking", part: `$5 token $6 PREFIX ${REPEATS_TOKEN}` },
    { name: "xadd", part: "$10 pure-token $5 token $1 *" },
    { name: "bitfield", part: "$9 operation $4 type $5 oneof $5 flags *2 +optional +multiple " },
    { name: "client|setinfo", part: "$6 libver $4 type $6 string $5 token $7 LIB-VER" },
    { name: "command|list", part: "$8 category $4 type $6 string $5 token $6 ACLCAT" },
  ])("$name", async ({ name, part }) => {
    expect((await ServerTester.start()).connect().call("COMMAND", "DOCS", name)).toContain(part);
  });

  test("does not mark a token before a list as repeated", async () => {
    const client = (await ServerTester.start()).connect();
    expect(client.ask("COMMAND DOCS client|list zunion")).not.toContain("multiple_token");
  });
});
