// Sends arbitrary bytes through every input of the CLI and reads them back, and checks that input
// which cannot be kept or would be ignored is rejected.
import { isUtf8 } from "node:buffer";
import { spawnSync } from "node:child_process";
import { join } from "node:path";
import * as fc from "fast-check";
import { afterAll, beforeAll, beforeEach, expect, test } from "vitest";
import { splitArgs } from "../../src/cli/console/split-args.ts";
import { quoted } from "../../src/terminal/reply-format.ts";
import { kvorumPath, KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import { inheritedEnv } from "../support/program.ts";
import type { RespConnection } from "../support/resp-connection.ts";
import { propertyRuns } from "../support/scale.ts";

/** Each run starts processes, so there are few runs with many values, and no shrinking. */
const RUNS = { ...propertyRuns(2), endOnFailure: true };
const TRICKY = Array.from("\u3000\u00a0\u0085\u2028\u2029\ufeff\ufffd\r\n\t\v\0 \"'\\*[é😀");
const piece = fc.oneof(
  fc.uint8Array({ minLength: 1, maxLength: 4 }),
  fc.constantFrom(...TRICKY).map((text) => Buffer.from(text)),
);
const bytes = fc.array(piece, { maxLength: 6 }).map((pieces) => Buffer.concat(pieces));
const values = fc.array(bytes, { minLength: 150, maxLength: 200 });

const lab = new Lab();
let server: KvorumServer;
let client: RespConnection;

beforeAll(async () => {
  server = await KvorumServer.start(lab, { fsync: "no" });
  client = await server.connect();
});
beforeEach(() => client.call("FLUSHALL"));
afterAll(() => lab.close());

const latin1 = (value: Buffer): string => value.toString("latin1");
const binary = (text: string): Buffer => Buffer.from(text, "latin1");
const without = (value: Buffer, excluded: RegExp): string => latin1(value).replaceAll(excluded, "");
/** A word for bash, because Node.js can pass only text as an argument. */
const word = (value: Buffer): string => `$'${value.toString("hex").replaceAll(/../g, "\\x$&")}'`;

/** Runs a bash script in which `$K` is the command and `$P` selects the server. */
function shell(script: string, input: Buffer | string = ""): [number | null, string, string] {
  const variables = { K: kvorumPath, P: `-p ${server.port}`, KVORUM_CLI_HISTORY: "/dev/null" };
  const options = { env: { ...inheritedEnv, ...variables }, input, timeout: 120_000 };
  const { status, stdout, stderr } = spawnSync("bash", ["-c", script], options);
  return [status, latin1(stdout), String(stderr)];
}

function outputOf(script: string, input?: Buffer | string): string {
  const [code, output, errors] = shell(script, input);
  expect({ code, errors }).toEqual({ code: 0, errors: "" });
  return output;
}

async function takeList(): Promise<string[]> {
  return (await client.call("LPOP", "list", 10_000)).items.map(({ text }) => text);
}

test.each(["$K cli", "$K redis-cli", "node $K.js cli"])("arguments of %s", (command) =>
  fc.assert(
    fc.property(values, async (all) => {
      // No program can receive a zero byte in an argument.
      const sent = all.map((value) => without(value, /\0/g));
      outputOf(`${command} $P RPUSH list ${sent.map(binary).map(word).join(" ")}`);
      expect(await takeList()).toEqual(sent);
    }),
    RUNS,
  ),
);

test.each(["cli", "redis-cli"])("piped lines of %s, and its formatted replies", (command) =>
  fc.assert(
    fc.property(values, async (all) => {
      const forms = all.flatMap((value): [written: string, meant: string][] => {
        const [line, bare] = [without(value, /\n/g), `x${without(value, /[ \t\r\n"']/g)}`];
        const single = without(value, /[\n\\]/g);
        return [
          [quoted(value), latin1(value)],
          [`"${line.replaceAll(/["\\]/g, "\\$&")}"`, line],
          [`'${single.replaceAll("'", "\\'")}'`, single],
          [bare, bare],
        ];
      });
      const lines = forms.map(([text], at) => `RPUSH list ${text}${at % 3 === 0 ? "\r\n" : "\n"}`);
      const input = binary(`\xef\xbb\xbf${lines.join("")}LRANGE list 0 -1`);
      const shown = outputOf(`$K ${command} $P --no-raw`, input).match(/(?<=^ *\d+\) ).*/gm)!;
      const meant = forms.map(([, text]) => text);
      expect(await takeList()).toEqual(meant);
      expect(shown.map((text) => latin1(splitArgs(text)![0]!))).toEqual(meant);
    }),
    RUNS,
  ),
);

test.each(["cli", "redis-cli"])("-x of %s, and its raw replies", (command) =>
  fc.assert(
    fc.property(values, (all) => {
      const value = Buffer.concat([binary("\xef\xbb\xbf"), ...all, binary("\r\n")]);
      expect(outputOf(`$K ${command} $P -x ECHO`, value)).toBe(`${latin1(value)}\n`);
    }),
    RUNS,
  ),
);

test("the prompt stores a line or rejects it", () =>
  fc.assert(
    fc.property(values, async (all) => {
      // Control characters are the terminal's editing keys.
      const typed = all.slice(0, 60).map((value) => without(value, /[^ -~\x80-\xff]|["\\]/g));
      const isKept = (text: string): boolean =>
        isUtf8(binary(text)) && !/[\u2028\u2029\ufffd]/.test(String(binary(text)));
      const escaped = Buffer.concat(all.slice(0, 20));
      const lines = [...typed.map((text) => `"${text}"`), quoted(escaped)];
      const input = binary(`${lines.map((text) => `RPUSH list ${text}\r`).join("")}quit\r`);
      const output = outputOf('script -qec "$K cli $P" /dev/null', input);
      const kept = typed.filter(isKept);
      expect(await takeList()).toEqual([...kept, latin1(escaped)]);
      expect(output.split("invalid UTF-8").length - 1).toBe(typed.length - kept.length);
    }),
    RUNS,
  ));

test("prefixes, patterns and keys of the data subcommands, and exported values", () =>
  fc.assert(
    fc.property(values, async (all) => {
      const prefix = binary(`\xfc${without(Buffer.concat(all.slice(0, 8)), /[\0\n]/g)}`);
      const [key, value] = [Buffer.concat([prefix, binary("k")]), Buffer.concat(all)];
      // This is the key that a decoded prefix would match.
      const lookalike = Buffer.from(String(key));
      await client.pipeline([["FLUSHALL"], ["MSET", key, value, lookalike, "other"]]);
      const directory = lab.freshDirectory("bytes");
      const [backup, file] = [join(directory, "backup"), join(directory, "dump.rdb")];
      const scanned = outputOf(`$K redis-cli $P --scan --pattern ${word(binary("\xfc*"))}`);
      expect(scanned).toBe(`${latin1(key)}\n`);
      outputOf(`$K backup ${backup} $P && $K export ${file} --from ${backup}`);
      expect(outputOf(`$K backup ${backup} --history ${word(key)}`)).toContain(quoted(key));
      for (const recovery of [
        `restore ${backup} -y --prefix ${word(prefix)}`,
        `import ${file} --keep 2>&1`,
      ]) {
        outputOf(`$K prefix delete ${word(prefix)} -y $P`);
        expect(await client.request("MGET", key, lookalike)).toEqual([null, "other"]);
        outputOf(`$K ${recovery} $P`);
        expect((await client.call("GET", key)).text).toBe(latin1(value));
      }
    }),
    { ...RUNS, numRuns: propertyRuns(1).numRuns },
  ));

test.each([
  ["$K cli $P", Buffer.from("\ufeffSET a 1\r\n", "utf16le"), "UTF-16"],
  ["$K redis-cli $P", Buffer.from("SET a 1\n", "utf16le").swap16(), "UTF-16"],
  ["$K cli $P", 'MULTI\nSET a "1\nSET b 2\nEXEC\n', "unbalanced quotes in line 2"],
  ["$K cli $P 1>&2", "MULTI\nLSET a 0 1\nEXEC\n", "no such key"],
  ["$K cli $P", "MULTI\nSET a 1\n", "without EXEC"],
  ["$K cli $P", "MULTI ATOMC\nSET a 1\nEXEC\n", "MULTI failed"],
  ["$K cli $P", "SELECT 99\nSET a 1\n", "SELECT failed"],
  ["$K cli $P", "RPUSH l 1\rRPUSH l 2\r", "a carriage return in line 1"],
  ["$K cli $P", "MULTI\nSET a 1\nDISCARD\nmulti\nSET a 1\n", "without EXEC"],
  ["$K cli $P", "WATCH a\nSET a 1\nDEL a\nMULTI\nSET b 1\nEXEC\n", "watched key"],
  ["$K cli $P -3", "WATCH a\nSET a 1\nDEL a\nMULTI\nSET b 1\nEXEC\n", "watched key"],
  ["$K user set $P --password-stdin ann", binary("\xfc"), "not text in UTF-8"],
  ["$K check $'\\xfc'", "", "dir is not valid UTF-8"],
  ["$K cli $P -x", "SET a 1\n", "-x has no effect"],
  ["$K cli $P --user ann SET a 1", "", "without a password"],
  ["$K redis-cli $P --scan 'a*'", "", "--pattern"],
  ["$K prefix delete a -y $P --db 1 --db 2", "", "only once"],
  ["$K backup none --list $P", "", "--port has no effect"],
  ["$K import redis://127.0.0.1:1/2 --db 3 $P", "", "--db differs"],
  ['script -qec "$K prefix delete a $P" /dev/null 1>&2', "n\n", "canceled"],
])("%s fails, and stores nothing: %#", async (script, input, cause) => {
  const [code, , errors] = shell(script, input);
  expect({ code, errors }).toEqual({ code: 1, errors: expect.stringContaining(cause) });
  expect(await client.request("DBSIZE")).toBe(0);
});

test.each([
  ["cli", "MULTI\nGET a\nEXEC\n"],
  ["cli", "MULTI\nSET a 1\nDISCARD\n"],
  ["cli", "MULTI\nSET a 1\nRESET\n"],
  ["redis-cli", "MULTI\nSET a 1\n"],
])("%s exits with 0 after %j", (command, input) => {
  expect(shell(`$K ${command} $P`, input)[0]).toBe(0);
});

test("an import does not print a password in the place of the user name", () => {
  const [code, output, errors] = shell("$K import redis://s3cret@127.0.0.1:1 $P");
  expect([code, errors]).toEqual([1, expect.stringContaining("redis://:PASSWORD@")]);
  expect(output + errors).not.toContain("s3cret");
});

test("a pipe whose output is closed does not exit with 0", () => {
  expect(shell("yes PING | $K cli $P | head -1; exit ${PIPESTATUS[1]}")[0]).toBe(141);
});

test("check verifies the data of every worker", async () => {
  const stopped = await KvorumServer.start(lab, { fsync: "no" });
  await stopped.stop();
  const worker = join(stopped.data, "worker-2");
  const copy = `mkdir ${worker} && cp -r ${stopped.data}/{kvorum.json,log} ${worker}`;
  const damage = `for f in ${worker}/log/*; do echo garbage | dd of=$f conv=notrunc; done`;
  const [code, output] = shell(`${copy} && ${damage} && $K check ${stopped.data}`);
  expect(output).toMatch(/worker-2:\n[^]*DAMAGED/);
  expect(code).toBe(1);
});
