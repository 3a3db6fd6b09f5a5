// Stores the source's scripts in Kvorum, because Redis 6 and earlier may replicate later calls as
// EVALSHA. A script from EVAL is otherwise cached by only one node, and only until it restarts.
import { limits } from "../base/limits/limits.ts";
import { sha1Hex } from "../lua/sha1.ts";
import { rejectionText, withRetries } from "./context.ts";
import type { ImportReport } from "./import-report.ts";
import type { ServerLink } from "./server-link.ts";

/** Some applications generate a script for each call. Their own SCRIPT LOAD must still work. */
const SCRIPTS_MAX = 10_000;
const SPACE_FRACTION = 1 / 4;

export class ScriptLoader {
  readonly #digests = new Set<string>();
  #freeBytes = limits.loadedScriptsBytesMax * SPACE_FRACTION;

  /** A script that is not loaded may never be called again. If it is, that fails the import. */
  async load(code: Buffer, link: ServerLink, report: ImportReport): Promise<void> {
    const digest = sha1Hex(code);
    if (this.#digests.has(digest)) return;
    if (this.#digests.size === SCRIPTS_MAX || code.length > this.#freeBytes) {
      report.leftBehind("a cached script: the source has too many scripts", "cached script");
      return;
    }
    try {
      await withRetries(report, () => link.call("SCRIPT", "LOAD", code));
      this.#freeBytes -= code.length;
    } catch (error) {
      report.leftBehind(`a cached script: ${rejectionText(error)}`, "cached script");
    }
    this.#digests.add(digest);
  }
}
