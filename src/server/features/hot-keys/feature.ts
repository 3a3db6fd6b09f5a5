// HOTKEYS: the keys that clients use most, without asking for a count to be started first.
import { integerArgument } from "../../../commands/arguments.ts";
import type { Args } from "../../../resp/args.ts";
import type { Reply } from "../../../resp/reply.ts";
import type { SessionCommand } from "../../core/command-entry.ts";
import type { HotKey } from "./hot-keys.ts";
import type { Session } from "../../core/session.ts";
import { container, writeBytes } from "../../commands/family.ts";

const SHOWN = 10;
const SHOWN_MAX = 128;
const BAD_COUNT = `ERR count must be between 1 and ${SHOWN_MAX}`;

function get({ server }: Session, args: Args, reply: Reply): void {
  const wanted = args.count === 3 ? integerArgument(args, 2) : SHOWN;
  if (!(wanted >= 1 && wanted <= SHOWN_MAX)) {
    reply.error(BAD_COUNT);
    return;
  }
  const { keys, accesses, seconds } = server.hotKeys.top(wanted);
  reply.map(4);
  reply.bulkText("tracking-active");
  reply.integer(1);
  reply.bulkText("collection-duration-ms");
  reply.integer(Math.round(seconds * 1000));
  reply.bulkText("all-accesses");
  reply.integer(accesses);
  reply.bulkText("by-accesses");
  reply.array(keys.length);
  for (const key of keys) writeKey(key, reply);
}

function writeKey({ database, key, accesses, perSecond }: HotKey, reply: Reply): void {
  reply.map(4);
  reply.bulkText("key");
  writeBytes(key, reply);
  reply.bulkText("database");
  reply.integer(database);
  reply.bulkText("accesses");
  reply.integer(accesses);
  reply.bulkText("per-second");
  reply.double(String(Math.round(perSecond * 100) / 100));
}

/** HOTKEYS and its subcommands. */
export const hotKeysCommands: readonly SessionCommand[] = container(
  {
    name: "hotkeys",
    group: "server",
    summary: "A container for commands on the keys that are used most.",
    since: "8.6.0",
  },
  [
    {
      name: "get",
      flags: ["admin", "noscript"],
      tips: ["request_policy:special", "response_policy:special", "nondeterministic_output"],
      summary: "The keys that this node's clients use most, 10 unless told, with their counts.",
      syntax: "[count:integer]",
      since: "8.6.0",
      run: get,
    },
    {
      name: "reset",
      flags: ["admin", "noscript"],
      summary: "Starts to count anew.",
      since: "8.6.0",
      run: ({ server }, _args, reply) => {
        server.hotKeys.reset();
        reply.ok();
      },
    },
  ],
);
