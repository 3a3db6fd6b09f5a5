// Sends the operations of a row to one server, in pipelines on several connections.
import { type RespConnection, withConnection } from "../../test/support/resp-connection.ts";
import { type Pipeline, PipelineConnection, pipelineOf } from "../load/pipelines.ts";
import type { Driver } from "../measure.ts";
import { FUNCTIONS, SCRIPTS } from "./calls.ts";
import { dataOf, LARGE, type Size } from "./data.ts";
import type { Row } from "./rows.ts";

const CONNECTIONS = 16;
const DEPTH = 16;
/** The most operations in a turn, and the most copies of the large data. */
const OPERATIONS_MAX = 2_048;
const LARGE_COPIES_MAX = 32;
/** Gives all servers the same latest entries, whichever commands were slow before. */
const SLOW_LOG_RENEWAL = [
  ["config", "set", "slowlog-log-slower-than", "0"],
  ...Array.from({ length: 10 }, () => ["echo", "a slow command"]),
  ["config", "set", "slowlog-log-slower-than", "10000"],
];

/** @throws Error if a reply is an error. */
async function send(client: RespConnection, commands: readonly string[][]): Promise<void> {
  const encoded = commands.map((words) => words.map((word) => Buffer.from(word, "latin1")));
  const replies = await client.pipeline(encoded);
  const at = replies.findIndex(({ kind }) => kind === "error");
  if (at >= 0) throw new Error(`${commands[at]![0]} failed: ${replies[at]!.text}`);
}

/** Replaces all data, and loads the scripts. */
export function loadData(port: number, size: Size): Promise<void> {
  return withConnection(port, (client) =>
    send(client, [
      ...dataOf(size),
      ...Object.values(SCRIPTS).map((source) => ["script", "load", source]),
      ["function", "load", "replace", FUNCTIONS],
      ["acl", "setuser", "default", "nopass"],
    ]),
  );
}

/** Returns the most operations that a turn of the row can have. */
export function operationsMax({ size, repeats }: Row): number {
  return Math.min(OPERATIONS_MAX, size === LARGE ? LARGE_COPIES_MAX * repeats : Infinity);
}

/** Each connection sends a pipeline when it has the replies to the previous one. */
async function sendAll(
  connections: readonly PipelineConnection[],
  pipelines: readonly Pipeline[],
): Promise<void> {
  const queue = pipelines.values();
  await Promise.all(
    connections.map(async (connection) => {
      for (const pipeline of queue) await connection.send(pipeline);
    }),
  );
}

function pipelinesOf(operations: readonly string[][][]): Pipeline[] {
  return Array.from({ length: Math.ceil(operations.length / DEPTH) }, (_, at) =>
    pipelineOf(operations.slice(at * DEPTH, (at + 1) * DEPTH).flat()),
  );
}

/**
 * Opens a driver whose turns have `count` operations. Writes work on copies of the keys, which are
 * renewed before each turn.
 *
 * @throws Error if the operations on the first copy fail.
 */
export async function openRow(port: number, row: Row, count: number): Promise<Driver> {
  const { calls, repeats } = row;
  const keys = [...new Set(calls.flatMap((call) => call.keys.map((at) => call.words[at]!)))];
  const copies = Math.ceil(count / repeats);
  const copiesOf = (copy: number): string[] => keys.map((key) => `${key}:${copy}`);
  const renewal = (copy: number): string[][] =>
    copiesOf(copy).map((name, at) =>
      keys[at]!.startsWith("new") ? ["del", name] : ["copy", keys[at]!, name, "replace"],
    );
  let payload = "";
  const operation = (number: number): string[][] =>
    calls.map(({ words, keys: positions }) =>
      words.map((word, at) => {
        if (copies > 0 && positions.includes(at)) return `${word}:${number % copies}`;
        if (word === "PAYLOAD") return payload;
        const repeat = copies > 0 ? Math.floor(number / copies) : number % row.size.elements;
        return word.endsWith("@") ? `${word.slice(0, -1)}${repeat}` : word;
      }),
    );
  await withConnection(port, async (client) => {
    if (calls[0]!.name === "slowlog|get") await send(client, SLOW_LOG_RENEWAL);
    if (calls[0]!.name === "restore") payload = (await client.call("dump", keys[0]!)).text;
    if (copies === 0) return send(client, operation(0));
    const trial = Array.from({ length: repeats }, (_, repeat) => operation(repeat * copies));
    return send(client, [...renewal(0), ...trial.flat()]);
  });
  const numbers = (length: number): number[] => Array.from({ length }, (_, at) => at);
  const timed = pipelinesOf(numbers(count).map(operation));
  const untimed = pipelinesOf(numbers(copies).map(renewal));
  // Null and negative replies are normal here, and the trial has shown that there is no error.
  const tolerated = { errors: 0, firstError: "" };
  const connections = await PipelineConnection.open(port, CONNECTIONS, {}, tolerated);
  return {
    prepare: () => sendAll(connections, untimed),
    async run() {
      await sendAll(connections, timed);
      return count;
    },
    async close() {
      await sendAll(
        connections,
        pipelinesOf(numbers(copies).map((at) => [["del", ...copiesOf(at)]])),
      );
      for (const connection of connections) connection.close();
    },
  };
}
