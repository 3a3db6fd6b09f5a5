// A program for process-exit.test.ts that writes occasionally, as a script would, and finishes
// without closing the database.
import { setTimeout } from "node:timers/promises";
import { open } from "kvorum";

/** Close to the delay after which an idle WAL writes its seal record. */
const PAUSE_MS = 18;
const WRITES = 100;

async function main(): Promise<void> {
  const db = await open(":memory:");
  for (let at = 0; at < WRITES; at++) {
    await setTimeout(PAUSE_MS + (at % 5));
    await db.set("at", at);
  }
  console.log("the end");
}

void main();
