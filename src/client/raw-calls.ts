// Runs the commands of `db.command` and `db.batch`, each on the kind of connection that it needs.
import { DbError } from "../base/errors.ts";
import { type ReplyOrError, valueOrThrow } from "../resp/values.ts";
import { mayBlock } from "./blocking-command.ts";
import { accessOfAll, isSlow, nameOf } from "./command-keys.ts";
import type { BatchOptions } from "./database.ts";
import { checkedBatch, checkedCommand } from "./input/raw-commands.ts";
import { type Command, isConnectionLost, RetryPolicy } from "./link.ts";
import type { OrderedLink } from "./order/ordered-link.ts";

/** See `Database.command`. */
export async function runCommand(
  link: OrderedLink,
  given: Command,
  asBytes: boolean,
): Promise<ReplyOrError> {
  const command = checkedCommand(given);
  const retry = RetryPolicy.ifNotRun;
  if (mayBlock(command)) return link.block({ commandFor: () => command, retry, asBytes });
  if (!queriesTopology(command)) return link.call(command, retry, asBytes);
  const session = await link.session();
  try {
    return valueOrThrow((await session.callAll([command], asBytes))[0]!);
  } finally {
    session.destroy();
  }
}

/** See `Database.batch`. */
export async function runBatch(
  link: OrderedLink,
  given: readonly Command[],
  options: BatchOptions,
): Promise<readonly ReplyOrError[]> {
  const commands = checkedBatch(given, options);
  if (commands.length === 0) return [];
  if (options.atomic === true) return (await link.atomic(commands))!;
  if (!commands.some(needsOwnConnection)) return link.callAll(commands, false);
  if (commands.some(mayBlock)) return runInParts(link, commands);
  return link.inTurn(accessOfAll(commands), (unordered) => runInParts(unordered, commands));
}

/** Runs each command that needs a connection of its own separately, after those before it. */
async function runInParts(
  link: OrderedLink,
  commands: readonly Command[],
): Promise<ReplyOrError[]> {
  const replies: ReplyOrError[] = [];
  while (replies.length < commands.length) {
    const from = replies.length;
    let end = from;
    while (end < commands.length && !needsOwnConnection(commands[end]!)) end++;
    try {
      const part =
        end === from
          ? [await runCommand(link, commands[from]!, false)]
          : await link.callAll(commands.slice(from, end), false);
      for (const reply of part) replies.push(reply);
    } catch (error) {
      if (!(error instanceof DbError)) throw error;
      const stops = end > from || isConnectionLost(error) || error.code === "CLOSED";
      if (stops && from === 0) throw error;
      while (replies.length < (stops ? commands.length : from + 1)) replies.push(error);
    }
  }
  return replies;
}

function needsOwnConnection(command: Command): boolean {
  return mayBlock(command) || isSlow(command) || queriesTopology(command);
}

/** After these commands, a node replies with MOVED instead of forwarding commands. */
function queriesTopology([name, first]: Command): boolean {
  return nameOf(name) === "CLUSTER" && /^(SLOTS|SHARDS|NODES)$/.test(nameOf(first));
}
