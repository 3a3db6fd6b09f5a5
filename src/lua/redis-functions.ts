// The `redis` table of scripts. The functions that call commands are implemented in
// `command-calls.ts`.
import type { CommandCalls } from "./command-calls.ts";
import { LuaType } from "./lua-memory.ts";
import type { Pointer } from "./lua-module.ts";
import type { Lua, LuaFunction } from "./lua.ts";
import type { LuaToReply } from "./lua-to-reply.ts";
import { sha1Hex } from "./sha1.ts";
import { limits } from "../base/limits/limits.ts";

const WRONG_ARGUMENTS = "ERR wrong number or type of arguments";
const REPLICATION_FLAGS =
  "ERR Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE.";

/** Returns the functions of the `redis` table by name. */
export function redisFunctions(
  lua: Lua,
  calls: CommandCalls,
  replies: LuaToReply,
): Record<string, LuaFunction> {
  return {
    call: calls.call,
    pcall: calls.pcall,
    acl_check_cmd: calls.mayRun,
    ...textFunctions(lua, calls),
    ...settings(lua, calls, replies),
  };
}

function textFunctions(lua: Lua, calls: CommandCalls): Record<string, LuaFunction> {
  const isText = (state: Pointer): boolean =>
    lua.count(state) === 1 && lua.argumentType(state, 1) === LuaType.string;
  return {
    error_reply: (state) => {
      if (!isText(state)) return calls.pushError(state, WRONG_ARGUMENTS);
      lua.findText(lua.argument(state, 1));
      const text = lua.text().replace(/^-/, "");
      return calls.pushError(state, text.includes(" ") ? text : `ERR ${text}`);
    },
    status_reply: (state) => {
      if (!isText(state)) return calls.pushError(state, WRONG_ARGUMENTS);
      lua.findText(lua.argument(state, 1));
      return calls.pushField(state, "ok", lua.text());
    },
    sha1hex: (state) => {
      if (lua.count(state) !== 1) return calls.raise(state, "ERR wrong number of arguments");
      const bytes = lua.readText(state, 1) ? lua.textBuffer() : Buffer.alloc(0);
      lua.pushText(
        state,
        sha1Hex(bytes, (count) => lua.budget.spend(count)),
      );
      return 1;
    },
    log: (state) => {
      const count = lua.count(state);
      if (count < 2) return calls.raise(state, "ERR redis.log() requires two arguments or more.");
      const logLevel = toInteger(lua, state, 1);
      if (Number.isNaN(logLevel)) {
        return calls.raise(state, "ERR First argument must be a number (log level).");
      }
      if (logLevel < 0 || logLevel > 3) return calls.raise(state, "ERR Invalid debug level.");
      const texts: string[] = [];
      // One byte more than the limit lets the host report the truncation.
      let room = limits.scriptLogBytesMax + 1;
      for (let index = 2; index <= count && room > 0; index++) {
        if (!lua.readText(state, index)) continue;
        lua.budget.spend(lua.textLength >> 4);
        texts.push(lua.textBuffer().toString("utf8", 0, room));
        room -= lua.textLength;
      }
      calls.host?.log(logLevel, texts.join(" "));
      return 0;
    },
  };
}

/**
 * The functions that change a script's settings. Those for replication and debugging have no
 * effect.
 */
function settings(lua: Lua, calls: CommandCalls, replies: LuaToReply): Record<string, LuaFunction> {
  return {
    setresp: (state) => {
      if (lua.count(state) !== 1) {
        return calls.raise(state, "ERR redis.setresp() requires one argument.");
      }
      const protocol = toInteger(lua, state, 1);
      if (protocol !== 2 && protocol !== 3) {
        return calls.raise(state, "ERR RESP version must be 2 or 3.");
      }
      calls.protocol = protocol;
      replies.protocol = protocol;
      return 0;
    },
    set_repl: (state) => {
      if (lua.count(state) !== 1) {
        return calls.raise(state, "ERR redis.set_repl() requires two arguments.");
      }
      const flags = toInteger(lua, state, 1);
      return flags >= 0 && flags <= 3 ? 0 : calls.raise(state, REPLICATION_FLAGS);
    },
    replicate_commands: (state) => {
      lua.module._lua_pushboolean(state, 1);
      return 1;
    },
    breakpoint: (state) => {
      lua.module._lua_pushboolean(state, 0);
      return 1;
    },
    debug: () => 0,
  };
}

/** Truncates a number or numeric string to an integer. Returns NaN for anything else. */
function toInteger(lua: Lua, state: Pointer, index: number): number {
  const isNumber = lua.count(state) >= index && lua.module._lua_isnumber(state, index) !== 0;
  return isNumber ? Math.trunc(lua.module._lua_tonumber(state, index)) : NaN;
}
