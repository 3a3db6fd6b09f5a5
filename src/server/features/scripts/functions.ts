// FCALL and FUNCTION. Function libraries persist until they are deleted.
import { viewOf } from "../../../base/bytes.ts";
import { DbError } from "../../../base/errors.ts";
import { limits } from "../../../base/limits/limits.ts";
import { globMatches } from "../../../commands/glob.ts";
import { yieldToLoop } from "../../../platform/clock.ts";
import type { Args } from "../../../resp/args.ts";
import type { ReplyWriter } from "../../../resp/reply-writer.ts";
import type { ScriptLibrary } from "../../../lua/script-engine.ts";
import type { SessionCommand } from "../../core/feature.ts";
import {
  container,
  echoed,
  family,
  type SessionCommandRow,
  writeBytes,
  writeFlags,
  writeMap,
} from "../../commands/family.ts";
import { runAdminOperation } from "../../core/deferred-replies.ts";
import type { Session } from "../../core/session.ts";
import { readLibraries } from "./library-payload.ts";
import { LibraryStore, RESTORE_POLICIES, tooManyLibraries } from "./library-store.ts";
import { kill, MAY_WRITE, SCRIPT_SYNTAX, scriptOperation } from "./script-operation.ts";
import { ScriptStore } from "./script-store.ts";

const NOT_FOUND = "ERR Function not found";
const BAD_PAYLOAD = "ERR DUMP payload version or checksum are wrong";
const MISUSED = "ERR unknown subcommand or wrong number of arguments for";

function call(isReadOnly: boolean): NonNullable<SessionCommandRow["operation"]> {
  return (session, args) => {
    const found = session.server.get(LibraryStore).find(args.text(1));
    if (found === undefined) return NOT_FOUND;
    const { library, kind } = found;
    if (isReadOnly && !kind.isReadOnly) return MAY_WRITE;
    const { templates } = session.server.get(ScriptStore);
    return scriptOperation(session, args, library.source, kind, templates);
  };
}

/**
 * Compiles a library.
 *
 * @throws DbError with the error reply if the source is not a valid library.
 */
async function libraryOf({ server }: Session, source: Uint8Array): Promise<ScriptLibrary> {
  const library = await server.node.readLibrary(source);
  if (typeof library === "string") throw new DbError("REFUSED", library);
  return library;
}

function load(session: Session, args: Args, reply: ReplyWriter): void {
  const last = args.count - 1;
  const unknown = Array.from({ length: last - 2 }, (_, at) => at + 2).find(
    (at) => !args.is(at, "REPLACE"),
  );
  if (unknown !== undefined) {
    reply.error(`ERR Unknown option given: ${echoed(args, unknown)}`);
    return;
  }
  const isTooLong = args.length(last) > limits.librariesBytesMax;
  const rejection = isTooLong
    ? tooManyLibraries()
    : session.server.batch.writeAdmission.errorFor(true);
  if (rejection !== null) {
    reply.error(rejection);
    return;
  }
  const source = Uint8Array.from(args.bytesAt(last));
  const replaces = last > 2;
  const libraries = session.server.get(LibraryStore);
  runAdminOperation(session, "", async () => {
    // Check the size limit first, because running the library's code is expensive.
    libraries.requireCapacity([source]);
    const library = await libraryOf(session, source);
    await libraries.save(library, replaces);
    return (late) => late.bulkText(library.name);
  });
}

function remove(session: Session, args: Args, _reply: ReplyWriter): void {
  const name = args.text(2);
  runAdminOperation(session, name, () => session.server.get(LibraryStore).remove(name));
}

function flush(session: Session, args: Args, reply: ReplyWriter): void {
  if (args.count > 3) {
    reply.error(`${MISUSED} '${echoed(args, 1)}'. Try FUNCTION HELP.`);
    return;
  }
  if (args.count === 3 && !args.is(2, "ASYNC") && !args.is(2, "SYNC")) {
    reply.error("ERR FUNCTION FLUSH only supports SYNC|ASYNC option");
    return;
  }
  runAdminOperation(session, "", () => session.server.get(LibraryStore).flush());
}

function dump({ server }: Session, _args: Args, reply: ReplyWriter): void {
  const payload = server.get(LibraryStore).dump();
  reply.bulk(payload, viewOf(payload), 0, payload.length);
}

function restore(session: Session, args: Args, reply: ReplyWriter): void {
  if (args.count > 4) {
    reply.error(`${MISUSED} '${echoed(args, 1)}'. Try FUNCTION HELP.`);
    return;
  }
  const word = args.count === 3 ? "APPEND" : args.text(3).toUpperCase();
  const policy = RESTORE_POLICIES.find((each) => each === word);
  if (policy === undefined) {
    reply.error("ERR Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE.");
    return;
  }
  const sources = readLibraries(args.bytesAt(2));
  if (typeof sources === "string") {
    reply.error(sources === "damaged" ? BAD_PAYLOAD : tooManyLibraries());
    return;
  }
  const { scheduler, batch } = session.server;
  const libraries = session.server.get(LibraryStore);
  const rejection = batch.writeAdmission.errorFor(true);
  if (rejection !== null) {
    reply.error(rejection);
    return;
  }
  runAdminOperation(session, "", async () => {
    libraries.requireCapacity(sources, policy === "FLUSH");
    // Compile all libraries before making the first change.
    const given: ScriptLibrary[] = [];
    for (const source of sources) {
      given.push(await libraryOf(session, source));
      // Yield, because short libraries are compiled on the event loop and there may be thousands.
      await yieldToLoop(scheduler);
    }
    await libraries.restore(given, policy);
  });
}

function list({ server }: Session, args: Args, reply: ReplyWriter): void {
  let pattern: Uint8Array | null = null;
  let withCode = false;
  for (let at = 2; at < args.count; at++) {
    if (!withCode && args.is(at, "WITHCODE")) withCode = true;
    else if (pattern !== null || !args.is(at, "LIBRARYNAME")) {
      reply.error(`ERR Unknown argument ${echoed(args, at)}`);
      return;
    } else if (at + 1 < args.count) pattern = args.bytesAt(++at);
    else {
      reply.error("ERR library name argument was not given");
      return;
    }
  }
  const found = server.get(LibraryStore).all.filter(({ name }) => {
    const bytes = Buffer.from(name, "latin1");
    return pattern === null || globMatches(pattern, 0, pattern.length, bytes, 0, bytes.length);
  });
  reply.array(found.length);
  for (const library of found) writeLibrary(library, withCode, reply);
}

function writeLibrary(
  { name, functions, source }: ScriptLibrary,
  withCode: boolean,
  reply: ReplyWriter,
): void {
  writeMap(reply, {
    library_name: () => writeBytes(name, reply),
    engine: "LUA",
    functions: functions.map(({ name: own, description, flags }) => ({
      name: () => writeBytes(own, reply),
      description: () => (description === null ? reply.nil() : writeBytes(description, reply)),
      flags: () => writeFlags(flags, reply),
    })),
    ...(withCode && { library_code: () => reply.bulk(source, viewOf(source), 0, source.length) }),
  });
}

function stats({ server }: Session, _args: Args, reply: ReplyWriter): void {
  const { all, functionCount } = server.get(LibraryStore);
  const counts = { libraries_count: all.length, functions_count: functionCount };
  writeMap(reply, {
    running_script: () => reply.nil(),
    engines: () => writeMap(reply, { LUA: () => writeMap(reply, counts) }),
  });
}

const CALL = {
  syntax: `function ${SCRIPT_SYNTAX}`,
  complexity: "Depends on the function",
  since: "7.0.0",
  run: (): void => {},
} as const;

const calls = family("scripting", [
  {
    ...CALL,
    name: "fcall",
    flags: ["noscript", "movablekeys"],
    keyAccess: ["RW access update"],
    summary: "Calls a function.",
    operation: call(false),
  },
  {
    ...CALL,
    name: "fcall_ro",
    flags: ["noscript", "readonly", "movablekeys"],
    keyAccess: ["RO access"],
    summary: "Calls a read-only function.",
    operation: call(true),
  },
]);

const WRITE_COMMON = {
  flags: ["noscript", "no_multi"],
  categories: ["write"],
  since: "7.0.0",
} as const;
const READ_COMMON = { flags: ["noscript"], since: "7.0.0" } as const;

const functions = container(
  {
    name: "function",
    group: "scripting",
    summary: "A container for function library commands.",
    since: "7.0.0",
  },
  [
    {
      ...WRITE_COMMON,
      name: "load",
      summary: "Stores a library on all nodes, and returns its name.",
      syntax: "[REPLACE] function-code",
      complexity: "O(N) where N is the length of the library",
      run: load,
    },
    {
      ...WRITE_COMMON,
      name: "delete",
      summary: "Deletes a library.",
      syntax: "library-name",
      run: remove,
    },
    {
      ...WRITE_COMMON,
      name: "flush",
      summary: "Deletes all libraries.",
      syntax: "[ASYNC|SYNC]",
      complexity: "O(N) where N is the number of libraries",
      run: flush,
    },
    {
      ...READ_COMMON,
      name: "dump",
      summary: "Serializes all libraries for FUNCTION RESTORE in Kvorum or Redis.",
      complexity: "O(N) where N is the number of libraries",
      run: dump,
    },
    {
      ...WRITE_COMMON,
      name: "restore",
      summary: "Restores libraries from a serialized payload.",
      syntax: "serialized-value [FLUSH|APPEND|REPLACE]",
      complexity: "O(N) where N is the number of libraries",
      run: restore,
    },
    {
      ...READ_COMMON,
      name: "list",
      summary: "Lists libraries and their functions.",
      syntax: "[LIBRARYNAME library-name-pattern] [WITHCODE]",
      complexity: "O(N) where N is the number of functions",
      run: list,
    },
    {
      ...READ_COMMON,
      name: "stats",
      summary: "Returns the number of libraries and functions.",
      run: stats,
    },
    {
      ...READ_COMMON,
      flags: ["noscript", "allow_busy", "no_multi"],
      name: "kill",
      summary:
        "Terminates a long-running function on any node. The function's writes are discarded.",
      run: (session) => kill(session, true),
    },
  ],
);

/** The command table rows of FCALL and FUNCTION. */
export const functionCommands: readonly SessionCommand[] = [...calls, ...functions];
