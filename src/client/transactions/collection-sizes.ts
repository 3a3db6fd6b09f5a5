// Detects that a field or member has expired between the reads of a transaction. WATCH notices that
// only when the element is removed, but reads stop returning it at its deadline.
import { DbError } from "../../base/errors.ts";
import type { ReplyOrError } from "../../resp/values.ts";
import { keysIn, textOfWord, traitsOf } from "../command-keys.ts";
import type { Command } from "../link.ts";
import type { Sender } from "./commit.ts";

const SIZE_COMMANDS: Readonly<Record<string, string>> = { H: "HLEN", S: "SCARD", Z: "ZCARD" };

/** The error with which {@link CollectionSizes.checking} stops a commit. */
export const SIZE_CHANGED: DbError = new DbError("CONFLICT", "an element has expired");

/** The size of each collection before it was first read. A watched one can only shrink. */
export class CollectionSizes {
  readonly #keys = new Set<string>();
  readonly #commands: Command[] = [];
  readonly #sizes: ReplyOrError[] = [];

  /** Sends `pipeline`, after measuring the collections that `commands` are the first to use. */
  async measuring(
    session: Sender,
    commands: readonly Command[],
    pipeline: readonly Command[],
    asBytes: boolean,
  ): Promise<ReplyOrError[]> {
    const from = this.#commands.length;
    for (const command of commands) {
      const name = SIZE_COMMANDS[traitsOf(command)?.at(-1) ?? ""];
      for (const key of name === undefined ? [] : keysIn(command)) {
        if (this.#keys.has(textOfWord(key))) continue;
        this.#keys.add(textOfWord(key));
        this.#commands.push([name!, key]);
      }
    }
    const added = this.#commands.slice(from);
    const replies = await session.callAll([...added, ...pipeline], asBytes);
    for (const at of added.keys()) this.#sizes[from + at] = replies[at]!;
    return replies.slice(added.length);
  }

  /** Returns a sender whose first pipeline also compares the sizes, which saves a round trip. */
  checking(session: Sender): Sender {
    let commands: readonly Command[] = this.#commands;
    if (commands.length === 0) return session;
    return {
      callAll: async (pipeline, asBytes) => {
        const first = commands;
        commands = [];
        const replies = await session.callAll([...first, ...pipeline], asBytes);
        for (const at of first.keys()) {
          // The key may have another type, or the user may lack the permission.
          const [before, now] = [this.#sizes[at], replies[at]];
          if (typeof before === "number" && now !== before) throw SIZE_CHANGED;
        }
        return replies.slice(first.length);
      },
    };
  }
}
