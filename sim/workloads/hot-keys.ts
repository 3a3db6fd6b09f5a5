// Several connections write the same two keys at once, while others run scripts on a neighboring
// slot. In a sharded cluster, lock requests then queue behind each other and behind the scripts.
import type { CheckResult } from "../checkers/history.ts";
import type { InvariantName } from "../invariants/names.ts";
import type { WorkloadClient } from "./client.ts";
import { VersionHistory } from "./version-history.ts";
import { counters, scriptWrite } from "./versioned-data.ts";
import type { Workload } from "./workload.ts";

/** These slots are in different shards for any number of shards with equal ranges. */
const KEYS = ["hot:{b}", "hot:{a}"] as const;
/** This key is in the slot after that of the first key. */
const NEIGHBOR = "hot:{4168}";
const WRITERS = 3;
const NEIGHBOR_WRITERS = 3;
const NEIGHBOR_WRITES = 2;
const BURSTS = 4;

export class HotKeyWorkload implements Workload {
  readonly name = "hot keys";
  readonly rule: InvariantName = "reads honor their mode";
  readonly #history = new VersionHistory();
  readonly #data = counters("hot", KEYS);
  readonly #neighbor = counters("hot:neighbor", [NEIGHBOR]);
  /** One client sends bursts at a time, so that the slots are free when a burst begins. */
  #isBusy = false;

  async step(client: WorkloadClient): Promise<number> {
    if (this.#isBusy) {
      await this.#history.send(client, [this.#history.generate(client, this.#data, false)]);
      await client.sleep(50);
      return 1;
    }
    this.#isBusy = true;
    const connecting = Array.from({ length: WRITERS + NEIGHBOR_WRITERS }, () =>
      client.connectAnother(client.server!),
    );
    const all = (await Promise.all(connecting)).filter((each) => each !== null);
    for (let burst = 0; burst < BURSTS; burst++) {
      await Promise.all(
        all.map((each, at) => (at < WRITERS ? this.#write(each) : this.#writeNeighbor(each))),
      );
    }
    for (const each of all) each.disconnect();
    this.#isBusy = false;
    return BURSTS * (WRITERS + NEIGHBOR_WRITERS * NEIGHBOR_WRITES);
  }

  readAll(client: WorkloadClient): Promise<void> {
    return this.#history.readAll(client, [this.#data, this.#neighbor]);
  }

  check(): CheckResult[] {
    return this.#history.check();
  }

  async #write(client: WorkloadClient): Promise<void> {
    await this.#history.send(client, [this.#history.generate(client, this.#data, true)]);
  }

  async #writeNeighbor(client: WorkloadClient): Promise<void> {
    const write = { data: this.#neighbor, isWrite: true, request: scriptWrite([NEIGHBOR]) };
    for (let count = 0; count < NEIGHBOR_WRITES; count++) await this.#history.send(client, [write]);
  }
}
