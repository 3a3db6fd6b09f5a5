// Wraps calls in scripts and functions. One Lua program runs the commands that its arguments
// describe, so that every command can run in a script, with declared or with computed keys.
import { createHash } from "node:crypto";
import { type Draw, keyName, type Kind, type Words } from "./draw.ts";
import { type Call, drawCall, fillCalls } from "./generators.ts";
import { hasOrderedMap, redisAllowsInScript } from "./redis-subset.ts";

/**
 * The first argument is `call` or `pcall`, and the second is the RESP version. Each command follows
 * as its length and its words. A word starts with `k` for the index of a declared key, with `c` for
 * a reversed key, which the server cannot recognize in advance, or with `v` for any other word.
 */
const RUN_COMMANDS = `
redis.setresp(tonumber(ARGV[2]))
local replies, at = {}, 3
while at <= #ARGV do
  local words = {}
  for n = 1, tonumber(ARGV[at]) do
    local how, word = string.sub(ARGV[at + n], 1, 1), string.sub(ARGV[at + n], 2)
    if how == 'k' then word = KEYS[tonumber(word)] end
    if how == 'c' then word = string.reverse(word) end
    words[n] = word
  end
  at = at + #words + 1
  local reply = redis[ARGV[1]](unpack(words))
  if reply == nil then reply = false end
  replies[#replies + 1] = reply
end
return replies`;

/** Follows a chain of counters, in which the value of each one selects the next key. */
const FOLLOW_CHAIN = `
local number, seen = 0, {}
for step = 1, 3 do
  local key = string.gsub(ARGV[1], '%*', tostring(number))
  seen[step] = redis.call('INCRBY', key, ARGV[2])
  number = seen[step] % 3
end
return seen`;

const LIBRARY = `#!lua name=equivalence
local function run(KEYS, ARGV) ${RUN_COMMANDS} end
redis.register_function('equivalence_run', run)
redis.register_function{function_name='equivalence_read', callback=run, flags={'no-writes'}}`;

const SHA = createHash("sha1").update(RUN_COMMANDS).digest("hex");

/** The commands that both servers must have run before they get any script call. */
export const SCRIPT_SETUP: readonly Words[] = [
  ["SCRIPT", "LOAD", RUN_COMMANDS],
  ["FUNCTION", "LOAD", "REPLACE", LIBRARY],
];

const WRITING: readonly Words[] = [
  ["EVAL", RUN_COMMANDS],
  ["EVALSHA", SHA],
  ["FCALL", "equivalence_run"],
];
const READING: readonly Words[] = [
  ["EVAL_RO", RUN_COMMANDS],
  ["EVALSHA_RO", SHA],
  ["FCALL_RO", "equivalence_read"],
];
const ATOMIC: Words = ["EVAL", `#!lua flags=atomic${RUN_COMMANDS}`];

/** Returns a script or function call that runs a few random commands. */
export function drawScript(draw: Draw, mayOnlyRead = true): Call {
  const { random } = draw;
  if (random.chance(0.08)) {
    const pattern = keyName(draw.keys, "counter", "*");
    return { words: ["EVAL", FOLLOW_CHAIN, "0", pattern, draw.integer(1, 5)], isWrite: true };
  }
  const isWrite = !mayOnlyRead || random.chance(0.8);
  const inner = draw.several(1, 4, () => drawScriptCall(draw, isWrite));
  const isAtomic = isWrite && draw.dialect === "kvorum" && random.chance(0.15);
  const head = isAtomic ? ATOMIC : draw.pick(isWrite ? WRITING : READING);
  const { keys, args } = encode(draw, inner);
  const modes = [draw.pick(["call", "pcall", "pcall"]), draw.pick(["2", "2", "3"])];
  if (draw.dialect === "redis" && inner.some(({ words }) => hasOrderedMap(words))) modes[1] = "2";
  return { words: [...head, `${keys.length}`, ...keys, ...modes, ...args], isWrite, inner };
}

/** Returns a script that deletes a key and fills it again. Only its later writes need memory. */
export function drawReplacingScript(draw: Draw, kind: Kind, key: string): Call {
  const inner = [{ words: ["DEL", key], isWrite: true }, ...fillCalls(draw, kind, key)];
  const { keys, args } = encode(draw, inner);
  const words = [...draw.pick(WRITING), `${keys.length}`, ...keys, "call", "2", ...args];
  return { words, isWrite: true, inner };
}

function drawScriptCall(draw: Draw, mayWrite: boolean): Call {
  for (;;) {
    const call = drawCall(draw, mayWrite ? "any" : "read");
    if (draw.dialect === "kvorum" || redisAllowsInScript(call.words, mayWrite)) return call;
  }
}

/** Encodes calls as the arguments of `RUN_COMMANDS`. */
function encode(draw: Draw, calls: readonly Call[]): { keys: string[]; args: string[] } {
  const computedChance = draw.pick([0, 0, 0.4, 1]);
  const keys: string[] = [];
  const computed = new Set<string>();
  const encodeWord = (word: string): string => {
    if (!word.startsWith(draw.keys.prefix) || word.includes("*")) return `v${word}`;
    if (!keys.includes(word) && !computed.has(word)) {
      if (draw.random.chance(computedChance)) computed.add(word);
      else keys.push(word);
    }
    return computed.has(word)
      ? `c${word.split("").toReversed().join("")}`
      : `k${keys.indexOf(word) + 1}`;
  };
  const args = calls.flatMap(({ words }) => [`${words.length}`, ...words.map(encodeWord)]);
  return { keys, args };
}
