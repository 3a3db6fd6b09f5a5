// All prices in the memory of this process, kept up to date: a read never leaves it.
// First: kvorum cli CONFIG SET log-keep 1gb
import { connect, open } from "kvorum";

const db = await connect(process.argv[2] ?? "kvorum://127.0.0.1:6379");
const cache = await open(":memory:");
await db.set("price:apples", 3);

/** What somebody else does meanwhile. */
const writes = [() => db.incr("price:apples"), () => db.del("price:apples")];

let isWhole = false;
for await (const { event, commandBytes } of db.changes({ prefix: "price:", copy: true })) {
  if (event === "reset") {
    // At the beginning, and when this process was away for too long.
    isWhole = false;
    await cache.command("FLUSHALL");
  } else if (event === "copied") isWhole = true;
  // Of any type, with expiries. Only a value above 16 MiB would come without its command.
  else await cache.command(...commandBytes);
  if (!isWhole) continue;

  console.log(`apples cost ${cache.getSync("price:apples") ?? "nothing any more"}`);
  if (writes.length === 0) break;
  await writes.shift()();
}

await cache.close();
await db.close();
