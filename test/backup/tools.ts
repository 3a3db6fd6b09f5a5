// What the tests of the tools around backups share: running one, and data of all types.
import { kvorumPath, type KvorumServer } from "../support/kvorum-server.ts";
import type { Lab } from "../support/lab.ts";
import type { Program } from "../support/program.ts";
import type { Reply } from "../support/reply.ts";
import type { RespConnection } from "../support/resp-connection.ts";

/** Starts `kvorum`. */
export function launch(lab: Lab, ...args: readonly (string | number)[]): Program {
  return lab.start(process.execPath, [kvorumPath, ...args.map(String)]);
}

/** Runs `kvorum` to its end. */
export async function run(
  lab: Lab,
  ...args: readonly (string | number)[]
): Promise<{ readonly code: number | null; readonly output: string }> {
  const program = launch(lab, ...args);
  const { code } = await program.end();
  return { code, output: program.output };
}

/** The same. @throws Error when it fails. */
export async function succeed(lab: Lab, ...args: readonly (string | number)[]): Promise<string> {
  const { code, output } = await run(lab, ...args);
  if (code !== 0) throw new Error(`kvorum ${args.join(" ")} ended with ${code}: ${output}`);
  return output;
}

/** Runs `kvorum` with `--json` and parses its result. Notices go to standard error. */
export async function resultOf(lab: Lab, ...args: readonly (string | number)[]): Promise<unknown> {
  const program = launch(lab, ...args, "--json");
  const { code } = await program.end();
  if (code !== 0)
    throw new Error(`kvorum ${args.join(" ")} exited with ${code}: ${program.output}`);
  return JSON.parse(program.stdout);
}

/** Takes a backup; returns its time. */
export async function backUp(
  lab: Lab,
  { port }: KvorumServer,
  folder: string,
  ...flags: readonly string[]
): Promise<number> {
  const result = await resultOf(lab, "backup", folder, "-p", port, ...flags);
  return (result as { timeMs: number }).timeMs;
}

/** Runs commands whose words stand between spaces. @throws Error for an error. */
export async function say(connection: RespConnection, ...lines: readonly string[]): Promise<void> {
  const replies = await connection.pipeline(lines.map((line) => line.split(" ")));
  const error = replies.find(({ kind }) => kind === "error");
  if (error !== undefined) throw new Error(error.text);
}

/** A key of each type, some with expiries. */
export function allTypes(prefix: string): string[] {
  return [
    `SET ${prefix}string hello`,
    `SET ${prefix}timed soon EX 5000`,
    `RPUSH ${prefix}list a 12 c`,
    `SADD ${prefix}set x y 7`,
    `ZADD ${prefix}zset 1.5 a -inf b`,
    `HSET ${prefix}hash name ann age 30`,
    `EXPIRE ${prefix}hash 9000`,
    `XADD ${prefix}stream 1-1 a b`,
    `XADD ${prefix}stream 2-1 c d`,
    `XGROUP CREATE ${prefix}stream readers 0`,
  ];
}

const READS: Readonly<Record<string, (key: string) => string[]>> = {
  string: (key) => ["GET", key],
  list: (key) => ["LRANGE", key, "0", "-1"],
  set: (key) => ["SMEMBERS", key],
  zset: (key) => ["ZRANGE", key, "0", "-1", "WITHSCORES"],
  hash: (key) => ["HGETALL", key],
  stream: (key) => ["XRANGE", key, "-", "+"],
};

/** Type, expiry and value of all keys of some databases, the same for Kvorum and Redis. */
export async function contentsOf(
  connection: RespConnection,
  databases: readonly number[] = [0],
): Promise<Record<string, string>> {
  const contents: Record<string, string> = {};
  for (const database of databases) {
    await connection.call("SELECT", database);
    for (const { text: name } of (await connection.call("KEYS", "*")).items) {
      const type = (await connection.call("TYPE", name)).text;
      const words = flat(await connection.call(...READS[type]!(name)));
      if (type === "set" || type === "hash") words.sort();
      const expiry = (await connection.call("PEXPIRETIME", name)).text;
      contents[`${database} ${name}`] = `${type} ${expiry} ${words.join(" ")}`;
    }
  }
  await connection.call("SELECT", 0);
  return contents;
}

function flat({ text, items }: Reply): string[] {
  return items.length === 0 ? [text] : items.flatMap(flat);
}
