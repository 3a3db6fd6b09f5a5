// Runs one library in a process of its own, so that it pays for its own garbage and compilation.
// The arguments are a URL or a directory, and the name of a rival or the launcher of a build.
import { join, resolve } from "node:path";
import { pathToFileURL } from "node:url";
import type * as Kvorum from "../../src/index.ts";
import { type Operation, type Row, ROWS } from "./rows.ts";
import { SQLITE_SETUP, STORE_ROWS, type StoreRow } from "./store-rows.ts";

/** A request to run a row with one caller for each key. The reply is the result of `takeTurn`. */
export interface Turn {
  readonly name: string;
  readonly keys: readonly string[];
  readonly ms: number;
}

const [place, library] = process.argv.slice(2) as [string, string];
const isRemote = place.startsWith("redis:");
const clients: unknown[] = [];

async function openClient(): Promise<unknown> {
  if (library === "node-redis")
    return (await import("redis")).createClient({ url: place }).connect();
  if (library === "ioredis") return new (await import("ioredis")).Redis(place);
  // Without `overlappingSync`, a write resolves only after its transaction is synced.
  if (library === "lmdb")
    return (await import("lmdb")).open({ path: place, encoding: "string", overlappingSync: false });
  if (library === "SQLite") {
    const db = new (await import("node:sqlite")).DatabaseSync(join(place, "data"));
    db.exec(SQLITE_SETUP);
    return db;
  }
  const entry = pathToFileURL(resolve(library, "../../dist/index.js")).href;
  return ((await import(entry)) as typeof Kvorum)[isRemote ? "connect" : "open"](place);
}

/** Returns the microseconds of CPU time per call, or 0 if the library has no such operation. */
async function takeTurn({ name, keys, ms }: Turn): Promise<number> {
  const rows: readonly Partial<Row & StoreRow>[] = isRemote ? ROWS : STORE_ROWS;
  const row = rows.find((each) => each.name === name)!;
  const { nodeRedis, ioredis, sqlite, lmdb } = row;
  const rivals = { "node-redis": nodeRedis, ioredis, SQLite: sqlite, lmdb };
  const form = library in rivals ? rivals[library as keyof typeof rivals] : row.kvorum;
  if (form === undefined) return 0;
  const [operations, endings]: [Operation[], Operation[]] = [[], []];
  for (const [caller, key] of keys.entries()) {
    const client = (clients[row.watches && library in rivals ? caller : 0] ??= await openClient());
    operations.push(await form(client as never, key, endings));
  }
  const [before, endMs] = [process.cpuUsage(), performance.now() + ms];
  let calls = 0;
  const loop = async (operation: Operation): Promise<void> => {
    do {
      await operation();
      calls++;
    } while (performance.now() < endMs);
  };
  await Promise.all(operations.map(loop));
  const { user, system } = process.cpuUsage(before);
  await Promise.all(endings.map((end) => end()));
  return (user + system) / calls;
}

// A failed call is an unhandled rejection, which ends the process and thus the benchmark.
process.on("message", (turn: Turn) => void takeTurn(turn).then((us) => process.send!(us)));
process.on("disconnect", () => process.exit());
