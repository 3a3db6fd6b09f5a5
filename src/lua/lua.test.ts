// Tests the memory of a Lua state: its C stack, and the reuse of freed blocks.
import { expect, test } from "vitest";
import { loadLuaModule } from "./lua-instance.ts";
import { Lua } from "./lua.ts";

test("restoring a state after an exception unwinds the C stack", async () => {
  const lua = new Lua(await loadLuaModule(), 1024 * 1024);
  const abort = lua.code(() => {
    throw new Error("aborted");
  });
  lua.saveImage();
  const stack = lua.module._emscripten_stack_get_current();
  expect(() => lua.protect(abort)).toThrow("aborted");
  lua.restore();
  expect(lua.module._emscripten_stack_get_current()).toBe(stack);
});

test("strings in reused blocks stay intact, also after the state is restored", async () => {
  const lua = new Lua(await loadLuaModule(), 1024 * 1024);
  const texts = Array.from({ length: 300 }, (_, length) => "abc".charAt(length % 3).repeat(length));
  let seen: string[] = [];
  let order = texts;
  const fill = lua.code((state) => {
    lua.module._lua_checkstack(state, order.length);
    for (const text of order) lua.pushText(state, text);
    seen = order.map((_, at) => (lua.findText(lua.argument(state, at + 2)) ? lua.text() : "?"));
    return 0;
  });
  lua.saveImage();
  for (let round = 0; round < 4; round++) {
    order = order.toReversed();
    expect(lua.protect(fill)).toBe(0);
    expect(seen).toEqual(order);
    lua.module._lua_gc(lua.state, 2, 0);
    if (round === 1) lua.restore();
  }
});
