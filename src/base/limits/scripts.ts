// Limits of scripts, functions and users.
import { KIB, type Limit, MIB } from "./limit.ts";

/** Their names. */
export type ScriptLimit =
  | "scriptMemoryBytesMax"
  | "scriptEffectsBytesMax"
  | "scriptedEntryBytesMax"
  | "scriptMessagesMax"
  | "scriptDiskWaitsMax"
  | "loadedScriptsBytesMax"
  | "seenScriptsMax"
  | "compiledScriptsMax"
  | "compiledScriptsBytesMax"
  | "compiledLibrariesMax"
  | "librariesBytesMax"
  | "userRulesBytesMax"
  | "loginDelayMsMax"
  | "loginGuessesMax";

/** What each of them says of itself. */
export const scripts: Record<ScriptLimit, Limit> = {
  scriptMemoryBytesMax: {
    value: 256 * MIB,
    unit: "bytes",
    protects: "memory of the node that runs a script",
    beyond: "the script fails: not enough memory",
  },
  scriptEffectsBytesMax: {
    value: (of) => Math.min(64 * MIB, of("messageBytesMax") / 2),
    unit: "bytes",
    protects: "the log and the messages between nodes, which carry what a script did in one piece",
    beyond: "the script is ended and has done nothing",
  },
  scriptedEntryBytesMax: {
    value: (of) => Math.min(8 * MIB, of("messageBytesMax") / 8),
    unit: "bytes",
    protects: "the same messages: the last script of an entry may add as much as scripts may do",
    beyond: "the next operations go into another entry",
  },
  scriptMessagesMax: {
    value: 65_536,
    unit: "number",
    protects: "memory of the node that runs a script: messages leave when it has happened",
    beyond: "PUBLISH fails in the script: too many messages",
    drawn: [10, 1_000],
  },
  scriptDiskWaitsMax: {
    value: 64,
    unit: "number",
    protects: "writes behind a script, which begins anew for each key that it meets on disk alone",
    beyond: "the node waits for its other keys, and serves nobody meanwhile",
    drawn: [1, 4],
  },
  loadedScriptsBytesMax: {
    value: 16 * MIB,
    unit: "bytes",
    protects: "memory of all nodes, which keep what SCRIPT LOAD gives them",
    beyond: "SCRIPT LOAD is refused: see SCRIPT FLUSH",
    drawn: [64 * KIB, 1 * MIB],
  },
  seenScriptsMax: {
    value: 500,
    unit: "number",
    protects: "memory of a node that gets ever other scripts by EVAL",
    beyond: "EVALSHA no longer finds the one that was used longest ago, unless SCRIPT LOAD gave it",
    drawn: [1, 50],
  },
  compiledScriptsMax: {
    value: 500,
    unit: "number",
    protects: "memory of Lua",
    beyond: "the oldest is compiled again when it is called",
  },
  compiledScriptsBytesMax: {
    value: 4 * MIB,
    unit: "bytes",
    protects: "the same, by the length of their sources",
    beyond: "the same",
  },
  compiledLibrariesMax: {
    value: 200,
    unit: "number",
    protects: "the same, for libraries of functions",
    beyond: "the oldest is loaded again when it is called",
  },
  librariesBytesMax: {
    value: 16 * MIB,
    unit: "bytes",
    protects: "memory of all nodes, which keep all libraries of functions",
    beyond: "FUNCTION LOAD is refused: see FUNCTION DELETE",
    drawn: [64 * KIB, 1 * MIB],
  },
  userRulesBytesMax: {
    value: 256 * KIB,
    unit: "bytes",
    protects: "memory of all nodes, which know all users",
    beyond: "ACL SETUSER is refused: too many rules",
  },
  loginDelayMsMax: {
    value: 500,
    unit: "ms",
    protects: "passwords: a wrong one is answered later and later, and clients still wait for it",
    beyond: "it gets no later than this",
  },
  loginGuessesMax: {
    value: 16,
    unit: "number",
    protects: "passwords: so many different wrong ones of an address may wait for their answers",
    beyond: "logins from there are refused; those who have logged in there before count alone",
  },
};
