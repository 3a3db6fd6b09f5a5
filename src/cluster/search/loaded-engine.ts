// The search engine of this process. An embedded node loads it with the first index or query.
import { DbError } from "../../base/errors.ts";
import { invariant } from "../../base/invariant.ts";

let engine: typeof import("./engine.ts") | null = null;

/** Whether {@link searchEngine} may be called. */
export function isSearchLoaded(): boolean {
  return engine !== null;
}

/** Imports the engine, unless that has been done. @throws DbError with an error reply. */
export async function loadSearch(): Promise<void> {
  engine ??= await import("./engine.ts").catch((error: unknown) => {
    throw new DbError("REFUSED", `ERR this node cannot load search: ${String(error)}`);
  });
}

/** Returns the engine, which must be loaded. */
export function searchEngine(): NonNullable<typeof engine> {
  invariant(engine !== null, "search is loaded before it is used");
  return engine;
}
