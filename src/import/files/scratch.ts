// An embedded Kvorum in a temporary directory. A file is loaded into it first if its keys must be
// looked up by name, or if its commands must not affect the keys that the target already has.
import { randomUUID } from "node:crypto";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { ClientAddress } from "../../client/resp-client.ts";
import { open, type OpenOptions } from "../../embedded/open.ts";

const CACHE = "256mb";

/** Runs `use` with the address of an empty temporary database, which is deleted afterward. */
export async function withScratchDatabase<T>(
  use: (address: ClientAddress) => Promise<T>,
): Promise<T> {
  const directory = mkdtempSync(join(tmpdir(), "kvorum-import-"));
  const remove = (): void => rmSync(directory, { recursive: true, force: true });
  process.once("exit", remove);
  const options = { engine: "disk", maxMemory: CACHE, fsync: "no" } as const;
  return withPrivateDatabase(directory, options, use).finally(remove);
}

/** Runs `use` with the address of a database to which only this process can connect. */
export async function withPrivateDatabase<T>(
  directory: string,
  options: OpenOptions,
  use: (address: ClientAddress) => Promise<T>,
): Promise<T> {
  const password = randomUUID();
  const listen = { port: 0, peerPort: 0, password, clusterSecret: randomUUID() };
  await using database = await open(directory, { ...options, listen });
  return await use({ host: "127.0.0.1", port: database.port!, user: "", password, tls: null });
}
