// Detects unfinished runs of `kvorum import` for `kvorum status`. An import stores its progress in
// a position key until it finishes.
import { DbError } from "../../base/errors.ts";
import { type ClientAddress, type RespClient, withAddress } from "../../client/resp-client.ts";
import { DATABASE_COUNT } from "../../storage/keyspace.ts";
import { textOf } from "../../resp/reply-reader.ts";
import { POSITION_KEY } from "../../import/replay/lanes.ts";

const IDLE_MS_MAX = 2_000;

/**
 * Returns one line per unfinished import, or none if the user may not read the position keys. If
 * the check fails, returns a line that says so.
 */
export async function unfinishedImportLines(address: ClientAddress): Promise<string[]> {
  try {
    const read = (client: RespClient): Promise<string[][]> =>
      Promise.all(Array.from({ length: DATABASE_COUNT }, (_, at) => importIn(client, at)));
    return (await withAddress(address, read, IDLE_MS_MAX)).flat();
  } catch (error) {
    if (!(error instanceof DbError)) throw error;
    return [`could not check for an unfinished import: ${error.message}`];
  }
}

async function importIn(client: RespClient, database: number): Promise<string[]> {
  const [, selected, position] = await Promise.all([
    client.call("KV.IMPORT", "READ"),
    client.call("SELECT", String(database)),
    client.call("GET", POSITION_KEY),
  ]);
  // A new connection is in database 0, even if it may not run SELECT.
  if ((selected.kind === "error" && database > 0) || position.kind !== "bulk") return [];
  const flag = textOf(position).includes(`"database":${database},`) ? ` --db ${database}` : "";
  return [
    "an import has not finished, so other clients cannot write; " +
      `if it is no longer running, resume it or run kvorum import --detach${flag}`,
  ];
}
