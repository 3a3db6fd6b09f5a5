// Tests how the library's scripts report a write whose outcome is unknown.
import { expect, test } from "vitest";
import { DbError } from "../base/errors.ts";
import type { Command, DatabaseLink } from "./link.ts";
import { scriptOf } from "./script.ts";

test("a script with a token is one call, so that the link sees all of its attempts", async () => {
  const sent: Command[] = [];
  const call = (command: Command): Promise<never> => {
    sent.push(command);
    const code = command.includes("EVALSHA") ? "NOSCRIPT" : "UNCERTAIN";
    return Promise.reject(new DbError(code, "failed"));
  };
  const script = scriptOf({ call } as unknown as DatabaseLink, "return 1", { keys: [], args: [] });
  await expect(script.once("token", {})).rejects.toMatchObject({ code: "UNCERTAIN" });
  expect(sent).toEqual([["KV.ONCE", "token", "EVAL", "return 1", 0]]);
});
