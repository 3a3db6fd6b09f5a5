// Checks that pipelined commands, split into packets at arbitrary positions, get the same replies
// as commands that are sent one at a time.
import { afterAll, beforeAll, expect, test } from "vitest";
import { KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import { show } from "../support/reply.ts";
import { encode, type RespConnection } from "../support/resp-connection.ts";
import { counts } from "../support/scale.ts";

const ROUNDS = counts.pipelineRounds;
const RUNS = 12;
const RUN_COMMANDS_MAX = 90;
const CUTS_MAX = 6;
const INLINE = "INLINE";

let lab: Lab;
let server: KvorumServer;
let seed = 20_261_222;

beforeAll(async () => {
  lab = new Lab();
  server = await KvorumServer.start(lab, { fsync: "no" });
});

afterAll(async () => {
  await lab.close();
});

/** Returns a pseudorandom integer below `limit`. The sequence is the same in every test run. */
function below(limit: number): number {
  seed = (Math.imul(seed, 1_664_525) + 1_013_904_223) >>> 0;
  return Math.floor((seed / 2 ** 32) * limit);
}

const key = (): string => `k${below(6)}`;
/** Some values are too long to be batched with other commands. */
const value = (): string => "v".repeat(below(20) === 0 ? 5000 : below(20));

/**
 * Command generators, mostly for writes. Many of the commands fail, because a key may have any
 * type.
 */
const kinds: readonly (() => string[])[] = [
  () => ["INCR", key()],
  () => ["SET", key(), String(below(100))],
  () => ["SET", key(), value(), "NX"],
  () => ["APPEND", key(), value()],
  () => ["LPUSH", key(), value(), value()],
  () => ["RPOP", key()],
  () => ["HSET", key(), `f${below(9)}`, value()],
  () => ["SADD", key(), value()],
  () => ["ZADD", key(), String(below(9)), value()],
  () => ["DEL", key()],
  () => ["GET", key()],
  () => ["STRLEN", key()],
  () => ["incr", key()],
  () => ["INCR"],
  () => ["NOSUCH", key()],
  () => ["PING"],
  () => ["XGROUP", "CREATE", key(), `g${below(3)}`, "0", "MKSTREAM"],
  () => ["EVAL", "return redis.call('INCR', KEYS[1])", "1", key()],
  () => [INLINE, "INCR", key()],
];

/** Generates runs of the same kind of command, and wraps some runs in a transaction. */
function makeCommands(): string[][] {
  const commands: string[][] = [];
  for (let run = 0; run < RUNS; run++) {
    const make = kinds[below(kinds.length)]!;
    const isTransaction = below(8) === 0;
    if (isTransaction) commands.push(["MULTI"]);
    for (let left = 1 + below(RUN_COMMANDS_MAX); left > 0; left--) commands.push(make());
    if (isTransaction) commands.push([below(4) === 0 ? "DISCARD" : "EXEC"]);
  }
  return commands;
}

function bytesOf(command: readonly string[]): Uint8Array {
  if (command[0] !== INLINE) return encode(command);
  return Buffer.from(`${command.slice(1).join(" ")}\r\n`);
}

async function replies(connection: RespConnection, count: number): Promise<string[]> {
  const shown: string[] = [];
  for (let left = count; left > 0; left--) shown.push(show(await connection.read()));
  return shown;
}

test("pipelined commands get the same replies as individual commands", async () => {
  const alone = await server.connect();
  const together = await server.connect();
  await together.send("SELECT", 1);
  for (let round = 0; round < ROUNDS; round++) {
    const commands = makeCommands();
    const expected: string[] = [];
    for (const command of commands) {
      alone.write(bytesOf(command));
      expected.push(...(await replies(alone, 1)));
    }
    const bytes = Buffer.concat(commands.map(bytesOf));
    const cuts = Array.from({ length: below(CUTS_MAX) }, () => below(bytes.length));
    let from = 0;
    for (const cut of [...cuts.toSorted((left, right) => left - right), bytes.length]) {
      together.write(bytes.subarray(from, cut));
      from = cut;
      await new Promise(setImmediate);
    }
    expect(await replies(together, commands.length)).toEqual(expected);
  }
});
