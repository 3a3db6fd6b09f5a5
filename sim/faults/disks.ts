// Simulated disk faults that occur while a server is running.
import type { SimRandom } from "../../src/platform/simulated/sim-random.ts";
import type { ActiveFault, FaultKind, FaultContext } from "./fault-context.ts";

/** The maximum free space that the fault `full disk` leaves. */
const FREE_BYTES_MAX = 128 * 1024;

function slow(context: FaultContext, random: SimRandom): ActiveFault {
  const { storage, name } = context.pickMachine(random).host;
  const max = random.between(5, 120);
  storage.latencyMs = { min: random.between(0, 5), max };
  const undo = (): void => {
    storage.latencyMs = context.baseLatency.diskMs;
  };
  return { what: `disk of ${name} takes up to ${max} ms`, undo };
}

function full(context: FaultContext, random: SimRandom): ActiveFault {
  const { storage, name } = context.pickMachine(random).host;
  const freeBytes = random.between(0, FREE_BYTES_MAX);
  storage.limitBytes = storage.usedBytes + freeBytes;
  const undo = (): void => {
    storage.limitBytes = Number.POSITIVE_INFINITY;
  };
  return { what: `disk of ${name} has ${freeBytes} bytes free`, undo };
}

function failing(operation: "write" | "sync" | "open" | "rename" | "syncDirectory") {
  return (context: FaultContext, random: SimRandom): ActiveFault | null => {
    const machine = context.pickMachine(random);
    if (machine.down || !context.allowsDiskErrors(machine)) return null;
    const { storage, name } = machine.host;
    storage.failNext(operation, random.chance(0.3) ? "ENOSPC" : "EIO");
    return { what: `next ${operation} on ${name} fails`, undo: null };
  };
}

function short(context: FaultContext, random: SimRandom): ActiveFault {
  const { storage, name } = context.pickMachine(random).host;
  const bytes = random.between(0, 600);
  storage.shortenNextWrite(bytes);
  return { what: `next write on ${name} takes ${bytes} bytes`, undo: null };
}

/**
 * The fault `"flaky disk"`. Injects slow calls, short writes and I/O errors at random until it
 * ends.
 */
function flaky(context: FaultContext, random: SimRandom): ActiveFault {
  const machine = context.pickMachine(random);
  const { storage, name } = machine.host;
  const mayFail = context.allowsDiskErrors(machine);
  storage.faults = {
    shortWrite: random.chance(0.5) ? random.fraction() * 0.2 : 0,
    slowChance: random.chance(0.5) ? random.fraction() * 0.1 : 0,
    slowMs: { min: 5, max: random.between(10, 1_000) },
    writeError: random.chance(0.2) && mayFail ? 0.01 : 0,
    syncError: random.chance(0.2) && mayFail ? 0.02 : 0,
  };
  const undo = (): void => {
    storage.faults = null;
  };
  return { what: `disk of ${name} has random delays and short writes`, undo };
}

/** The simulated disk faults. */
export const DISK_FAULTS: readonly FaultKind[] = [
  { name: "slow disk", kind: "disk", weight: 4, forMs: [200, 4_000], begin: slow },
  { name: "full disk", kind: "disk", weight: 3, forMs: [200, 4_000], begin: full },
  { name: "flaky disk", kind: "disk", weight: 4, forMs: [200, 4_000], begin: flaky },
  { name: "short write", kind: "disk", weight: 2, forMs: [0, 0], begin: short },
  { name: "failing write", kind: "disk", weight: 2, forMs: [0, 0], begin: failing("write") },
  { name: "failing sync", kind: "disk", weight: 2, forMs: [0, 0], begin: failing("sync") },
  { name: "failing open", kind: "disk", weight: 1, forMs: [0, 0], begin: failing("open") },
  { name: "failing rename", kind: "disk", weight: 1, forMs: [0, 0], begin: failing("rename") },
  {
    name: "failing directory sync",
    kind: "disk",
    weight: 1,
    forMs: [0, 0],
    begin: failing("syncDirectory"),
  },
];
