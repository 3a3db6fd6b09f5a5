// Prepares a RESP server's keyspace before a measurement. Sets or deletes a range of keys, each
// exactly once, with value lengths that depend only on the seed.
import { keyOf, randomSource, respCommand, SCATTER_PRIME, valueOf } from "./keys.ts";
import { PipelineConnection } from "./pipelines.ts";
import type { ReplyErrors } from "./reply-scanner.ts";

const CONNECTIONS = 8;
const PIPELINE_COMMANDS = 128;

/** A range of keys, and the command to run on each. */
export interface FillSpec {
  readonly port: number;
  readonly command: "set" | "del";
  /** The keys are numbered 0 to `keys` - 1. It must be below 15 million. */
  readonly keys: number;
  /** Only keys whose number is a multiple of this are included: 1 for all keys, 5 for a fifth. */
  readonly every: number;
  /** Value lengths are uniformly distributed over this inclusive range. */
  readonly valueBytes: readonly [min: number, max: number];
  readonly seed: number;
}

/** Sets or deletes the keys. Throws if there was an error reply or a connection was lost. */
export async function fill(spec: FillSpec): Promise<void> {
  await sendCommands(spec.port, commandsOf(spec), spec.command === "del" ? 1 : 0);
}

/**
 * Sends all of the encoded commands, pipelined over several connections.
 *
 * @param integerMin The lowest valid integer reply, such as 1 for DEL of keys that must exist.
 * @throws Error at the end if there was an error reply, or immediately if a connection is lost.
 */
export async function sendCommands(
  port: number,
  commands: Generator<string>,
  integerMin = 0,
): Promise<void> {
  const tally = await tallyCommands(port, commands, integerMin);
  if (tally.errors > 0) throw new Error(`${tally.errors} wrong replies: ${tally.firstError}`);
}

/** Like {@link sendCommands}, but returns the count of error replies instead of throwing. */
export async function tallyCommands(
  port: number,
  commands: Generator<string>,
  integerMin = 0,
): Promise<ReplyErrors> {
  const tally: ReplyErrors = { errors: 0, firstError: "" };
  const connections = await PipelineConnection.open(port, CONNECTIONS, { integerMin }, tally);
  await Promise.all(connections.map((connection) => sendOnConnection(connection, commands)));
  return tally;
}

/** Sets the keys numbered 0 to `keys` - 1 to values of the same length. */
export async function preload(port: number, keys: number, valueBytes: number): Promise<void> {
  await fill({
    port,
    command: "set",
    keys,
    every: 1,
    valueBytes: [valueBytes, valueBytes],
    seed: 1,
  });
}

/** Generates the commands for a spec. */
export function* commandsOf(spec: FillSpec): Generator<string> {
  const { keys, every, command } = spec;
  const [min, max] = spec.valueBytes;
  const random = randomSource(spec.seed);
  const count = Math.ceil(keys / every);
  for (const number of scatter(count)) {
    const index = number * every;
    const length = min + (random() % (max - min + 1));
    if (command === "del") yield respCommand("DEL", keyOf(index));
    else yield respCommand("SET", keyOf(index), valueOf(length, index));
  }
}

/**
 * Generates each number from 0 to `count` - 1 once, in scattered order. `count` must be below 15
 * million.
 */
export function* scatter(count: number): Generator<number> {
  for (let step = 0; step < count; step++) yield (step * SCATTER_PRIME) % count;
}

async function sendOnConnection(
  connection: PipelineConnection,
  commands: Generator<string>,
): Promise<void> {
  for (;;) {
    let [burst, replies] = ["", 0];
    for (; replies < PIPELINE_COMMANDS; replies++) {
      const next = commands.next();
      if (next.done) break;
      burst += next.value;
    }
    if (replies === 0) return connection.close();
    await connection.send({ bytes: Buffer.from(burst, "latin1"), replies });
  }
}
