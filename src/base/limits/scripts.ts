// Limits for Lua scripts, functions, users and authentication.
import { KIB, type Limit, MIB } from "./limit.ts";

/** The names of the limits in {@link scriptLimits}. */
export type ScriptLimit =
  | "scriptMemoryBytesMax"
  | "scriptCallBytesMax"
  | "scriptLogBytesMax"
  | "scriptEffectsBytesMax"
  | "scriptedEntryBytesMax"
  | "scriptMessagesMax"
  | "scriptDiskWaitsMax"
  | "loadedScriptsBytesMax"
  | "speculativeBytesMax"
  | "evalScriptsMax"
  | "compiledScriptsMax"
  | "compiledLibrariesMax"
  | "librariesBytesMax"
  | "userRulesBytesMax"
  | "loginDelayMsMax"
  | "loginGuessesMax";

/** The value and documentation of each script and user limit. */
export const scriptLimits: Record<ScriptLimit, Limit> = {
  scriptMemoryBytesMax: {
    value: 256 * MIB,
    unit: "bytes",
    description: "Memory that scripts can use on the node that runs them.",
    whenExceeded: "The script fails with a `not enough memory` error.",
  },
  scriptCallBytesMax: {
    value: (of) => of("scriptMemoryBytesMax") / 2,
    unit: "bytes",
    description: "Size of the arguments of one `redis.call`, and of its reply.",
    whenExceeded: "The call fails inside the script.",
  },
  scriptLogBytesMax: {
    value: 1 * MIB,
    unit: "bytes",
    description: "Output of `redis.log` that is buffered while a script runs.",
    whenExceeded: "The rest is omitted from the server log, which says so.",
  },
  scriptEffectsBytesMax: {
    value: (of) => Math.min(64 * MIB, of("messageBytesMax") / 2),
    unit: "bytes",
    description:
      "Size of the writes of one script. The Raft log and messages between nodes carry them whole.",
    whenExceeded: "The script is aborted and has no effect.",
  },
  scriptedEntryBytesMax: {
    value: (of) => Math.min(8 * MIB, of("messageBytesMax") / 8),
    unit: "bytes",
    description:
      "Size of a Raft log entry with scripts. Its last script can add up to " +
      "`scriptEffectsBytesMax`.",
    whenExceeded: "Further operations go into the next entry.",
    isInternal: true,
  },
  scriptMessagesMax: {
    value: 65_536,
    unit: "number",
    description:
      "Pub/Sub messages that one script publishes. They are buffered until the script has been " +
      "applied.",
    whenExceeded: "`PUBLISH` fails inside the script.",
    simulatedRange: [10, 1_000],
  },
  scriptDiskWaitsMax: {
    value: 64,
    unit: "number",
    description:
      "Restarts of a script, one for each key that it has to load from disk. Later writes wait " +
      "for the script.",
    whenExceeded: "The node loads the remaining keys synchronously, and all other clients wait.",
    simulatedRange: [1, 4],
    isInternal: true,
  },
  speculativeBytesMax: {
    value: 256 * KIB,
    unit: "bytes",
    description: "Uncommitted writes that a leader runs speculatively before it runs a script.",
    whenExceeded: "The script waits until those writes are applied.",
    simulatedRange: [1, 128],
    isInternal: true,
  },
  loadedScriptsBytesMax: {
    value: 16 * MIB,
    unit: "bytes",
    description: "Total size of the scripts from `SCRIPT LOAD`, which every node keeps in memory.",
    whenExceeded: "`SCRIPT LOAD` is rejected. Use `SCRIPT FLUSH` to free space.",
    simulatedRange: [64 * KIB, 1 * MIB],
  },
  evalScriptsMax: {
    value: 500,
    unit: "number",
    description: "Scripts from `EVAL` that a node caches for `EVALSHA`.",
    whenExceeded:
      "The least recently used script is dropped, unless it was loaded with `SCRIPT LOAD`.",
    simulatedRange: [1, 50],
  },
  compiledScriptsMax: {
    value: 500,
    unit: "number",
    description: "Compiled scripts that are cached in Lua memory.",
    whenExceeded: "The oldest script is dropped, and is compiled again when it is called.",
    isInternal: true,
  },
  compiledLibrariesMax: {
    value: 200,
    unit: "number",
    description: "Compiled function libraries that are cached in Lua memory.",
    whenExceeded: "The oldest library is dropped, and is loaded again when it is called.",
    isInternal: true,
  },
  librariesBytesMax: {
    value: 16 * MIB,
    unit: "bytes",
    description: "Total size of the function libraries, which every node keeps in memory.",
    whenExceeded: "`FUNCTION LOAD` is rejected. Use `FUNCTION DELETE` to free space.",
    simulatedRange: [64 * KIB, 1 * MIB],
  },
  userRulesBytesMax: {
    value: 256 * KIB,
    unit: "bytes",
    description: "Size of one user's ACL rules. Every node keeps all users in memory.",
    whenExceeded: "`ACL SETUSER` is rejected.",
  },
  loginDelayMsMax: {
    value: 500,
    unit: "ms",
    description:
      "Delay of the reply to a wrong password, which grows with each failure to slow down " +
      "guessing.",
    whenExceeded: "The delay stops growing, so that clients do not time out.",
  },
  loginGuessesMax: {
    value: 16,
    unit: "number",
    description:
      "Distinct wrong passwords from one address that can wait for their delayed replies.",
    whenExceeded:
      "Further attempts from that address are rejected. Users who have authenticated from it " +
      "before are counted separately.",
  },
};
