// Adds three nodes to a three-node cluster that is near capacity, and measures whether the nodes
// move data away before they are full.
import type { Lab } from "../../test/support/lab.ts";
import { sendCommands, tallyCommands } from "../load/fill.ts";
import { keyOf, respCommand, valueOf } from "../load/keys.ts";
import { request, infoFields } from "../servers/resp-control.ts";
import { LoadedCluster } from "./loaded-cluster.ts";

const NODES = 6;
const STORED_VALUE_BYTES = 1_000;
const LIMIT_BYTES = 500 * 2 ** 20;
const FULL_FRACTION = 0.8;
const MORE_WRITES = 1_000_000;
const MORE_VALUE_BYTES = 64;
const PRELOAD_BATCH = 4_000;

/**
 * Fills the nodes to 80% of their memory limit, starts three more, and immediately writes
 * additional keys at full speed. Reports rejected writes and evicted keys.
 */
export async function measureNearCapacity(lab: Lab): Promise<string[]> {
  const cluster = await LoadedCluster.bootstrap(lab, { flags: ["--maxmemory", `${LIMIT_BYTES}`] });
  const { port } = (await cluster.leaders())[0]!;
  const usedFraction = async (): Promise<number> =>
    Number((await infoFields(port, "memory")).get("used_memory_dataset")) / LIMIT_BYTES;
  let next = 0;
  function* writes(count: number, valueBytes: number): Generator<string> {
    const value = valueOf(valueBytes, 0);
    for (let done = 0; done < count; done++) yield respCommand("SET", keyOf(next++), value);
  }
  while ((await usedFraction()) < FULL_FRACTION) {
    await sendCommands(port, writes(PRELOAD_BATCH, STORED_VALUE_BYTES));
  }
  await cluster.grow(NODES);
  const sinceMs = performance.now();
  const { errors, firstError } = await tallyCommands(port, writes(MORE_WRITES, MORE_VALUE_BYTES));
  const seconds = (performance.now() - sinceMs) / 1000;
  const missing = next - errors - Number(await request(port, "DBSIZE"));
  await cluster.stop();
  const what = `${MORE_WRITES} writes in ${seconds.toFixed(0)} s`;
  const result = `${errors} refused, ${missing} evicted ${firstError}`;
  return [`nodes at 80 % get three more, and ${what}: ${result.trimEnd()}`];
}
