// Holds what all calls of a script have in common, so that `EVALSHA` does not parse the script's
// first line or build a text again.
import { ScriptFlag } from "../../../commands/internal/script.ts";
import { shebangFlags } from "../../../lua/shebang.ts";
import { type CallKind, callKindOf, NO_WRITES } from "./script-operation.ts";

export class PreparedScript {
  readonly source: Uint8Array;
  /** The script has a shebang line without `no-writes`, so the `_RO` commands reject it. */
  readonly declaresWrites: boolean;
  readonly #declared: readonly string[];
  /** The kinds that calls have used so far, indexed by the arguments of {@link kindOf} as bits. */
  readonly #kinds: CallKind[] = [];

  constructor(source: Uint8Array) {
    const declared = shebangFlags(source);
    this.source = source;
    this.declaresWrites = declared?.includes(NO_WRITES) === false;
    this.#declared = declared ?? [];
  }

  /** @param isBySha Whether the call has the flag {@link ScriptFlag.isBySha}. */
  kindOf(onlyReads: boolean, isBySha: boolean): CallKind {
    return (this.#kinds[(onlyReads ? 2 : 0) + (isBySha ? 1 : 0)] ??= callKindOf(
      this.#declared,
      onlyReads,
      isBySha ? ScriptFlag.isBySha : "",
    ));
  }
}
