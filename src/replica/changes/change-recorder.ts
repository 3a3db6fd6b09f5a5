// Writes down what commands do to keys, as commands that do the same to a copy of them.
import type { CommandContext, DataCommand } from "../../commands/command.ts";
import { CommandId } from "../../commands/ids.ts";
import { DATABASE_COUNT } from "../../keyspace/keyspace.ts";
import type { Args } from "../../resp/args.ts";
import type { Reply } from "../../resp/reply.ts";
import { type ChangeWriter, EVENTS } from "./change-format.ts";

/** A function of state and entry alone: all copies of a shard write the same bytes. */
export class ChangeRecorder {
  readonly #out: ChangeWriter;

  constructor(out: ChangeWriter) {
    this.#out = out;
  }

  run(command: DataCommand, context: CommandContext, args: Args, reply: Reply): void {
    const { keyspace, database, observer } = context;
    if (observer) observer.run(command, context, args, reply);
    else command.apply(context, args, reply);
    if (command.id !== CommandId.set || args.count !== 3 || database >= DATABASE_COUNT) return;
    const out = this.#out;
    out.begin(EVENTS.indexOf("set"), database, 1, keyspace.writeVersion, keyspace.writePosition);
    out.text("SET");
    out.argument(args, 1);
    out.argument(args, 2);
    out.end();
  }
}
