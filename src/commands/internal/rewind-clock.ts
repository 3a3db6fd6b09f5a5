// The internal write that sets a shard's clock back, after a system clock that was far ahead has
// been corrected. It requires the feature `clockRewinds`.
import { integerArgument } from "../arguments.ts";
import type { DataCommand } from "../command.ts";
import { internalCommand } from "../define.ts";

/** The argument is the new time in Unix ms. Expiration times stay as they are, as in Redis. */
export const rewindClockCommand: DataCommand = internalCommand("server", {
  name: "kvorum.rewind-clock",
  arity: 2,
  flags: ["write"],
  summary: "Internal: sets the shard clock back.",
  since: "0.6.0",
  complexity: "O(N) for N sessions that the shard stores",
  apply: ({ state }, args, reply) => {
    state?.rewindClock(integerArgument(args, 1));
    reply.integer(1);
  },
});
