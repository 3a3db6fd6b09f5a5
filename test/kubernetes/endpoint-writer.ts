// Writes keys continuously, rotating over the pods that are ready.
import { setTimeout as pause } from "node:timers/promises";
import type { RespClient } from "../../src/client/resp-client.ts";
import { textOf } from "../../src/resp/reply-reader.ts";

const WRITE_PAUSE_MS = 200;

/** Adds each written key to `acknowledged`, until `endpoints` returns null. */
export async function writeToEndpoints<Pod>(
  endpoints: () => readonly Pod[] | null,
  at: <T>(pod: Pod, use: (client: RespClient) => Promise<T>) => Promise<T>,
  acknowledged: string[],
): Promise<void> {
  for (let count = 0; ; count++) {
    await pause(WRITE_PAUSE_MS);
    const pods = endpoints();
    if (pods === null) return;
    if (pods.length === 0) continue;
    const key = `key-${count}`;
    const sent = at(pods[count % pods.length]!, (client) => client.call("SET", key, key));
    // Null if the pod has exited, in which case the write may or may not have been applied.
    const reply = await sent.catch(() => null);
    if (reply !== null && textOf(reply) === "OK") acknowledged.push(key);
  }
}
