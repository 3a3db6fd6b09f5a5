// `SAVE` for tests. Earlier releases reject it during the snapshots that they take on their own.
import { setTimeout as pause } from "node:timers/promises";
import type { RespConnection } from "./resp-connection.ts";

const IN_PROGRESS = "-ERR Background save already in progress";
const RETRY_MS = 20;

/** Takes a snapshot, after any that is in progress. @throws Error if the snapshot fails. */
export async function save(connection: RespConnection): Promise<void> {
  for (;;) {
    const reply = await connection.send("SAVE");
    if (reply === "+OK") return;
    if (reply !== IN_PROGRESS) throw new Error(`SAVE failed: ${reply}`);
    await pause(RETRY_MS);
  }
}
