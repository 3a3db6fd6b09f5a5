// The equivalence workload on a cluster whose memory is full most of the time. A command,
// transaction or script must then either fail with OOM and have no effect, or run to its end.
import type { WorkloadClient } from "../workloads/client.ts";
import { EquivalenceWorkload } from "./workload.ts";

/** The memory limit of such a run, which has no eviction. */
export const FULL_MEMORY_BYTES = 400_000;
/** These keys exceed the limit even on a node that stores only some of the shards. */
const BALLAST = Array.from({ length: 24 }, (_, at) => `ballast:${at}`);
const BALLAST_BYTES = FULL_MEMORY_BYTES / 10;
const FILL_CHANCE = 0.15;
const FREE_CHANCE = 0.08;

export class FullMemoryWorkload extends EquivalenceWorkload {
  override readonly name: string = "full memory";
  protected override readonly fillsMemory: boolean = true;
  #isFilled = false;

  override async step(client: WorkloadClient): Promise<number> {
    if (!client.random.chance(this.#isFilled ? FREE_CHANCE : FILL_CHANCE))
      return super.step(client);
    this.#isFilled = !this.#isFilled;
    const commands = BALLAST.map((key) =>
      this.#isFilled ? ["SETRANGE", key, `${BALLAST_BYTES}`, "x"] : ["DEL", key],
    );
    await client.send(...commands);
    return 1;
  }

  override async readAll(client: WorkloadClient): Promise<void> {
    await client.sendUntilOk(["DEL", ...BALLAST]);
    await super.readAll(client);
  }
}
