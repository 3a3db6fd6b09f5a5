// A script writes and then returns an error with the code of a rejection. On every path, the client
// must get that error unchanged, and the script must have run once.
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { connect, type Database, DbError, open } from "../../src/index.ts";
import { NODE_STOPPING, NOT_APPLIED_CODES } from "../../src/resp/error-replies.ts";
import { markScriptError } from "../../src/resp/script-error-mark.ts";
import { Lab } from "../support/lab.ts";
import { ProcessCluster } from "../support/process-cluster.ts";
import type { RespConnection } from "../support/resp-connection.ts";
import { reshard } from "../support/shards.ts";

const SCRIPT = `for _, key in ipairs(KEYS) do redis.call('INCR', key) end
  return redis.error_reply(ARGV[1])`;
const ERRORS = [
  ...[...NOT_APPLIED_CODES].map((code) => `${code} seat is taken`),
  "MOVED 1 127.0.0.1:1",
  NODE_STOPPING,
  markScriptError("BUSY seat is taken", true),
];
/** These hash tags are in different shards. */
const TAGS = ["{a}", "{b}"];

/** Runs the script, and returns the text of the error that the client sees. */
type Path = (command: string[]) => Promise<unknown>;

const lab = new Lab();
let cluster: ProcessCluster;
let connection: RespConnection;
let count = 0;

beforeAll(async () => {
  cluster = await ProcessCluster.start(lab, { http: true });
  await reshard(cluster.nodes[0]!.port, 2);
  connection = await cluster.connect(0);
});
afterAll(() => lab.close());

function textOf(error: unknown): unknown {
  return error instanceof DbError && error.message.startsWith(error.code) ? error.message : error;
}

/** Returns the cases in which the error was changed, or the script did not run exactly once. */
async function faultsOf(path: Path, get: (key: string) => Promise<unknown>): Promise<unknown[]> {
  const faults: unknown[] = [];
  const cases = ERRORS.flatMap((error) => [1, 2].map((shards) => ({ error, shards })));
  for (const { error, shards } of cases) {
    const keys = TAGS.slice(0, shards).map((tag) => `${tag}${count++}`);
    const seen = await path(["EVAL", SCRIPT, `${shards}`, ...keys, error]);
    const runs: unknown[] = [];
    for (const key of keys) runs.push(await get(key));
    if (seen !== error || runs.some((each) => each !== "1")) faults.push({ error, seen, runs });
  }
  return faults;
}

async function read(key: string): Promise<string> {
  return (await connection.call("GET", key)).text;
}

async function post(place: number, path: string, body: object): Promise<Record<string, unknown>> {
  const request = { method: "POST", body: JSON.stringify(body) };
  const response = await fetch(`${cluster.url(place)}/v1/${path}`, request);
  return (await response.json()) as Record<string, unknown>;
}

function problemText({ status, code, detail }: Record<string, unknown>): string {
  expect(status).toBe(400);
  return `${String(code)} ${String(detail)}`;
}

// At least one of these nodes forwards the script.
describe.each([0, 1])("through node %i", (place) => {
  const paths: Record<string, (client: RespConnection, command: string[]) => Promise<unknown>> = {
    plain: async (client, command) => (await client.call(...command)).text,
    "a resent token": async (client, command) => {
      const once = ["KV.ONCE", command[3]!, ...command];
      return (await client.pipeline([once, once]))[1]!.text;
    },
    MULTI: async (client, command) =>
      (await client.pipeline([["MULTI"], command, ["EXEC"]]))[2]!.items[0]!.text,
    "HTTP command": async (_, command) => problemText(await post(place, "command", { command })),
    "HTTP batch": async (_, command) => {
      const { results } = await post(place, "batch", { commands: [command] });
      return problemText((results as { value: Record<string, unknown> }[])[0]!.value);
    },
  };

  test.each(Object.entries(paths))("%s", async (_name, path) => {
    const faults = await faultsOf(async (command) => {
      const client = await cluster.connect(place);
      return path(client, command).finally(() => client.close());
    }, read);
    expect(faults).toEqual([]);
  });

  test("a pipeline", async () => {
    const client = await cluster.connect(place);
    const replies = await client.pipeline(ERRORS.map((error) => ["EVAL", SCRIPT, 1, "n", error]));
    expect(replies.map(({ text }) => text)).toEqual(ERRORS);
    expect(await client.send("GETDEL", "n")).toBe(`"${ERRORS.length}"`);
    client.close();
  });

  test("an error of several megabytes", async () => {
    const source = "redis.call('INCR', KEYS[1]) return {err = 'BUSY ' .. string.rep('x', 3e6)}";
    const client = await cluster.connect(place);
    const { text } = await client.call("EVAL", source, 1, "long");
    expect([text.slice(0, 6), text.length]).toEqual(["BUSY x", 3e6 + 5]);
    client.close();
  });
});

const url = (): string => `kvorum://${cluster.ports.map((port) => `127.0.0.1:${port}`).join()}`;

describe.each<[string, () => Promise<Database>]>([
  ["open", () => open(":memory:")],
  ["connect", () => connect(url())],
  ["connect with retryWrites", () => connect(url(), { retryWrites: true })],
])("the library's %s", (_kind, make) => {
  const inputOf = (command: string[]) => ({ keys: command.slice(3, -1), args: command.at(-1)! });
  const paths: Record<string, (db: Database, command: string[]) => Promise<unknown>> = {
    script: (db, command) => db.script(SCRIPT)(inputOf(command)),
    once: (db, command) => db.script(SCRIPT).once(command[3]!, inputOf(command)),
    batch: async (db, command) => (await db.batch([command]))[0],
  };

  test.each(Object.entries(paths))("%s", async (_name, path) => {
    await using db = await make();
    await db.command("SCRIPT", "LOAD", SCRIPT);
    const faults = await faultsOf(
      (command) => path(db, command).then(textOf, textOf),
      (key) => db.get(key),
    );
    expect(faults).toEqual([]);
  });
});
