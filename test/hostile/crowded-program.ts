// A program for descriptors.test.ts with an embedded database that accepts connections. When a
// client sets the key "go", it writes more data than the preallocated WAL files can hold.
import { setTimeout as pause } from "node:timers/promises";
import { open } from "kvorum";

const WRITTEN_MIB = 160;
const value = Buffer.alloc(1024 * 1024, "v");

const db = await open(process.argv[2]!, { listen: { port: 0 } });
process.stdout.write(`listens on ${db.port}\n`);
while ((await db.get("go")) === null) await pause(20);
for (let at = 0; at < WRITTEN_MIB; at++) await db.set(`key:${at % 8}`, value);
await db.close();
process.stdout.write("all written\n");
