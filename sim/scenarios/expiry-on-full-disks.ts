// The scenario in which all disks fill up with keys that then expire.
import { allSucceeded, type WorkloadClient } from "../workloads/client.ts";
import type { ScenarioContext } from "./scenario-context.ts";

const KIB = 1024;
const MIB = 1024 * KIB;
/** With this size, the log's reserve is 96 KiB, and the reserve file of the memory engine 2 MiB. */
export const SEGMENT_BYTES: number = 256 * KIB;
const NAME_BYTES = 16 * KIB;
const VALUE = "v".repeat(KIB);
/** The names of this many keys exceed both the reserve file and the space of the log. */
const KEYS = 400;
const KEYS_MAX = 3 * KEYS;
const PIPELINE = 4;
const TTL_MS = 40_000;
const RECOVERY_MS = 30_000;
/** With more permanent data on a node, expiration alone need not free its disk. */
const PERMANENT_BYTES_MAX = MIB;
/** The memory of a shard's empty tables, which its snapshots do not contain. */
const EMPTY_SHARD_BYTES = 256 * KIB;

/** The keys fill the disks, alone or with another program. Writes must resume once they expire. */
export async function expiryOnFullDisks(context: ScenarioContext): Promise<void> {
  const { fleet, random, run } = context;
  const nodes = () => fleet.serving.map(({ server }) => server!.cluster.node);
  for (const { shards } of nodes()) {
    const bytes = shards.dataBytesExcept(null) - shards.size * EMPTY_SHARD_BYTES;
    if (bytes > PERMANENT_BYTES_MAX)
      return run.log(`the scenario is skipped: ${bytes} bytes of data`);
  }
  const leaveFree = (bytes: number): void => {
    for (const { host } of fleet.machines) host.storage.limitBytes = host.storage.usedBytes + bytes;
  };
  const restartAll = async (): Promise<void> => {
    for (const machine of fleet.machines) run.faults.kill(machine);
    for (const machine of fleet.machines) run.faults.restart(machine);
    await context.advance(3_000);
  };
  const isShared = random.chance(0.8);
  run.log(`expiring keys fill all disks${isShared ? ", together with another program" : ""}`);
  // A node creates its reserve file only if its disk has a size when it starts.
  leaveFree(isShared ? 64 * MIB : 10 * MIB);
  await restartAll();
  const client = context.client(undefined, 5_000);
  const expiresMs = Math.floor(fleet.world.clock.wallMs()) + TTL_MS;
  const keys = new ExpiringKeys(client, expiresMs);
  await context.within(keys.fill(KEYS), TTL_MS / 4);
  await context.advance(2_000);
  if (isShared) leaveFree(0);
  await context.advance(1_500);
  await context.within(keys.fill(KEYS_MAX), TTL_MS / 4);
  if (random.chance(0.3)) await restartAll();
  await context.advance(Math.max(0, expiresMs - fleet.world.clock.wallMs()));
  const writeAll = async (): Promise<void> => {
    for (const key of probes) await client.sendUntilOk(["SET", key, VALUE, "PX", "1000"]);
  };
  await context.advance(3_000);
  const probes = [...context.keys("recovered").values()];
  const hasWritten = await context.within(writeAll(), RECOVERY_MS);
  const isFree = (): boolean =>
    nodes().every(({ diskSpace }) => !diskSpace.isLogFull && !diskSpace.isFull);
  if (!hasWritten || !(await run.until(isFree, RECOVERY_MS))) {
    const withoutReserve = nodes().filter(({ wal }) => !wal.hasReserveSpace).length;
    const text = `disks stay full after all keys expired, and ${withoutReserve} reject FLUSHALL`;
    run.reportFinding("a full disk recovers without more space", text);
  }
  for (const { host } of fleet.machines) host.storage.limitBytes = Number.POSITIVE_INFINITY;
}

class ExpiringKeys {
  readonly #client: WorkloadClient;
  readonly #expiry: readonly string[];
  #count = 0;

  constructor(client: WorkloadClient, expiresMs: number) {
    this.#client = client;
    this.#expiry = ["PXAT", `${expiresMs}`];
  }

  /** Writes new keys until there are `countMax`, or until they have been rejected for a while. */
  async fill(countMax: number): Promise<void> {
    const client = this.#client;
    for (let failures = 0; failures < 3 && this.#count < countMax;) {
      if (!(await client.ensureConnected())) continue;
      const names = Array.from({ length: PIPELINE }, () => `scenario:${this.#count++}:`);
      const writes = names.map((name) =>
        ["SET", name.padEnd(NAME_BYTES), VALUE].concat(this.#expiry),
      );
      failures = allSucceeded(await client.send(...writes)) ? 0 : failures + 1;
      if (failures > 0) await client.sleep(500);
    }
  }
}
