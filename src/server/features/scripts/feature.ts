// The scripting feature: EVAL, its variants and SCRIPT. Scripts run on the leader, so each call is
// converted into an operation that is submitted to the backend.
import { viewOf } from "../../../base/bytes.ts";
import { DbError } from "../../../base/errors.ts";
import { limits } from "../../../base/limits/limits.ts";
import { SYNTAX_ERROR } from "../../../commands/errors.ts";
import type { Args } from "../../../resp/args.ts";
import type { ReplyWriter } from "../../../resp/reply-writer.ts";
import { oldNameOf, shared, tunable } from "../../config/parameter.ts";
import { readInteger } from "../../config/values.ts";
import { container, family, type SessionCommandRow } from "../../commands/family.ts";
import type { Feature, SessionOperation } from "../../core/feature.ts";
import { runAdminOperation } from "../../core/deferred-replies.ts";
import type { Session } from "../../core/session.ts";
import { humanBytes } from "../../info/section.ts";
import { digestAt } from "./digest-texts.ts";
import { functionCommands } from "./functions.ts";
import { LibraryStore } from "./library-store.ts";
import { PreparedScript } from "./prepared-script.ts";
import { ScriptStore, tooManyScripts } from "./script-store.ts";
import { kill, MAY_WRITE, SCRIPT_SYNTAX, scriptOperation } from "./script-operation.ts";
import { ServerScripts } from "./server-scripts.ts";

const NO_SCRIPT = "NOSCRIPT No matching script. Please use EVAL.";
/** No other client is served while a script runs, so an hour is effectively unlimited. */
const SCRIPT_MS_MAX = 3_600_000;

/** Returns the converter for `EVAL source numkeys ...`, or for EVALSHA if `isBySha`. */
function evaluate(
  isBySha: boolean,
  isReadOnly: boolean,
): NonNullable<SessionCommandRow["operation"]> {
  return (session, args, isDirect = false): SessionOperation | string => {
    const store = session.server.get(ScriptStore);
    const prepared = isBySha ? store.find(digestAt(args, 1)) : new PreparedScript(args.bytesAt(1));
    if (prepared === null) return NO_SCRIPT;
    if (isReadOnly && prepared.declaresWrites) return MAY_WRITE;
    const { source } = prepared;
    const templates = isBySha ? store.templates : null;
    // A wrapped operation may identify a write for its token, and a retry may use EVAL instead.
    const kind = prepared.kindOf(isReadOnly, isBySha && isDirect);
    const operation = scriptOperation(session, args, source, kind, templates);
    if (!isBySha && typeof operation !== "string") store.cache(source);
    return operation;
  };
}

function load(session: Session, args: Args, reply: ReplyWriter): void {
  // Check the size first, because even copying a very large script would delay other clients.
  if (args.length(2) > limits.loadedScriptsBytesMax) {
    reply.error(tooManyScripts());
    return;
  }
  const { node } = session.server;
  const scripts = session.server.get(ScriptStore);
  const known = scripts.announcedDigestOf(args.bytesAt(2));
  // Many clients load their scripts on each connection. That changes nothing, so it is not audited.
  if (known !== null) return reply.bulkText(known);
  const source = new Uint8Array(args.bytesAt(2));
  runAdminOperation(session, "", async () => {
    // Compiling is expensive, so skip it if the script is already loaded or exceeds the limit.
    const rejection = scripts.isLoaded(source) ? null : await node.checkScript(source);
    if (rejection !== null) throw new DbError("REFUSED", rejection);
    const sha = await scripts.load(source);
    return (late) => late.bulkText(sha);
  });
}

function exists({ server }: Session, args: Args, reply: ReplyWriter): void {
  const store = server.get(ScriptStore);
  reply.array(args.count - 2);
  for (let at = 2; at < args.count; at++) {
    reply.integer(store.find(digestAt(args, at)) === null ? 0 : 1);
  }
}

function flush(session: Session, args: Args, reply: ReplyWriter): void {
  const isValid =
    args.count === 2 || (args.count === 3 && (args.is(2, "ASYNC") || args.is(2, "SYNC")));
  if (!isValid) {
    reply.error(SYNTAX_ERROR);
    return;
  }
  runAdminOperation(session, "", () => session.server.get(ScriptStore).flush());
}

/** SCRIPT SHOW, as in Valkey: returns the source of a cached script. */
function show({ server }: Session, args: Args, reply: ReplyWriter): void {
  const source = server.get(ScriptStore).find(digestAt(args, 2))?.source;
  if (source === undefined) reply.error(NO_SCRIPT);
  else reply.bulk(source, viewOf(source), 0, source.length);
}

const EVAL = {
  complexity: "Depends on the script",
  run: (): void => {},
} as const;

const evals = family("scripting", [
  {
    ...EVAL,
    name: "eval",
    flags: ["noscript", "movablekeys"],
    keyAccess: ["RW access update"],
    summary: "Runs a Lua script.",
    syntax: `script ${SCRIPT_SYNTAX}`,
    since: "2.6.0",
    operation: evaluate(false, false),
  },
  {
    ...EVAL,
    name: "evalsha",
    flags: ["noscript", "movablekeys"],
    keyAccess: ["RW access update"],
    summary: "Runs a cached Lua script by its SHA-1 digest.",
    syntax: `sha1 ${SCRIPT_SYNTAX}`,
    since: "2.6.0",
    operation: evaluate(true, false),
  },
  {
    ...EVAL,
    name: "eval_ro",
    flags: ["noscript", "readonly", "movablekeys"],
    keyAccess: ["RO access"],
    summary: "Runs a read-only Lua script.",
    syntax: `script ${SCRIPT_SYNTAX}`,
    since: "7.0.0",
    operation: evaluate(false, true),
  },
  {
    ...EVAL,
    name: "evalsha_ro",
    flags: ["noscript", "readonly", "movablekeys"],
    keyAccess: ["RO access"],
    summary: "Runs a cached read-only Lua script by its SHA-1 digest.",
    syntax: `sha1 ${SCRIPT_SYNTAX}`,
    since: "7.0.0",
    operation: evaluate(true, true),
  },
]);

const script = container(
  {
    name: "script",
    group: "scripting",
    summary: "A container for Lua script management commands.",
    since: "2.6.0",
  },
  [
    {
      name: "load",
      flags: ["noscript", "no_multi"],
      summary: "Stores a script on all nodes for EVALSHA, and returns its SHA-1 digest.",
      syntax: "script",
      complexity: "O(N) where N is the length of the script",
      since: "2.6.0",
      run: load,
    },
    {
      name: "exists",
      flags: ["noscript"],
      summary: "Checks whether scripts are in this node's script cache.",
      syntax: "sha1 [sha1 ...]",
      complexity: "O(N) where N is the number of scripts",
      since: "2.6.0",
      run: exists,
    },
    {
      name: "flush",
      flags: ["noscript", "no_multi"],
      summary: "Removes all scripts from all nodes.",
      syntax: "[ASYNC|SYNC]",
      complexity: "O(N) where N is the number of scripts",
      since: "2.6.0",
      run: flush,
    },
    {
      name: "kill",
      flags: ["noscript", "allow_busy", "no_multi"],
      summary: "Terminates a long-running script on any node. The script's writes are discarded.",
      since: "2.6.0",
      run: (session) => kill(session, false),
    },
    {
      name: "show",
      flags: ["noscript"],
      summary: "Returns the source code of a cached script.",
      syntax: "sha1",
      since: "0.2.0",
      run: show,
    },
  ],
);

/** A cluster-wide setting, because it applies on whichever node is the leader. */
const scriptTime = shared(
  tunable({
    name: "busy-reply-threshold",
    value: "ms",
    defaultValue: "5000",
    summary: "Milliseconds that a script can run before waiting clients receive a BUSY error.",
    get: ({ options }) => String(options.scriptMsMax),
    read: (text) => readInteger(text, 1, SCRIPT_MS_MAX),
    set: ({ options }, value) => {
      options.scriptMsMax = value;
    },
  }),
);

export const scriptsFeature: Feature = {
  parts: [ScriptStore, LibraryStore],
  services: { libraries: LibraryStore },
  commands: [...evals, ...script, ...functionCommands],
  parameters: [scriptTime, oldNameOf(scriptTime, "lua-time-limit")],
  infoAfter: {
    used_memory_functions: (server) => {
      const { count, bytes } = server.get(ScriptStore);
      const { all, functionCount } = server.get(LibraryStore);
      return [
        ["number_of_cached_scripts", count],
        ["number_of_libraries", all.length],
        ["number_of_functions", functionCount],
        ["used_memory_scripts_eval", bytes],
        ["used_memory_scripts", bytes],
        ["used_memory_scripts_human", humanBytes(bytes)],
      ];
    },
  },
  attach: (server, { node }) =>
    node.shardSet.setScriptServices(new ServerScripts(server, node.router.rejections)),
};
