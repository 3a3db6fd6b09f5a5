// The step of an atomic transaction that examines the reply before it. It implements KV.EXPECT, and
// ends the transactions of KV.PREVIEW. See docs/internals/scripts.md.
import type { DataCommand } from "../command.ts";
import { internalCommand } from "../define.ts";

/**
 * The argument is the expected digest, or is empty at the end of a preview. The leader decides
 * before it logs the transaction (see `atomic-failure.ts`), so a step that is applied has passed.
 */
export const expectCommand: DataCommand = internalCommand("transactions", {
  name: "kv.expect",
  arity: 2,
  flags: ["noscript", "fast"],
  summary:
    "Rolls back an atomic transaction unless the previous reply has a digest that KV.PREVIEW " +
    "returned.",
  since: "0.7.0",
  complexity: "O(N) where N is the length of the previous reply",
  apply: (_context, _args, reply) => reply.ok(),
});
