// An embedded Kvorum in a temporary directory. A file is loaded into it first if its keys must be
// looked up by name, or if its commands must not affect the keys that the target already has.
import { randomUUID } from "node:crypto";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { ClientAddress } from "../../client/resp-client.ts";
import { open } from "../../embedded/open.ts";

const CACHE = "256mb";

/** Runs `use` with the address of an empty temporary database, which is deleted afterward. */
export async function withScratchDatabase<T>(
  use: (address: ClientAddress) => Promise<T>,
): Promise<T> {
  const directory = mkdtempSync(join(tmpdir(), "kvorum-import-"));
  const remove = (): void => rmSync(directory, { recursive: true, force: true });
  process.once("exit", remove);
  const password = randomUUID();
  const listen = { port: 0, peerPort: 0, password, clusterSecret: randomUUID() };
  const database = await open(directory, {
    engine: "disk",
    maxMemory: CACHE,
    fsync: "no",
    listen,
  });
  try {
    return await use({ host: "127.0.0.1", port: database.port!, user: "", password, tls: null });
  } finally {
    await database.close();
    remove();
  }
}
