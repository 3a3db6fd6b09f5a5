// Corrupts the files of a real node while it is down. On restart, the node must be unaffected,
// repair itself, or exit with a specific error code. In the last case it is wiped and rejoins.
import { readdirSync, statSync, truncateSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import type { SimRandom } from "../../../src/platform/simulated/sim-random.ts";
import { erase, flip } from "../../../test/corruption/killed-node.ts";
import { mapLog } from "../../../test/corruption/log-map.ts";
import { READY } from "../../../test/support/kvorum-server.ts";
import type { NemesisContext } from "../context.ts";
import { untilSettled } from "../replicas.ts";
import { fault, type FaultSchedule, type Inject } from "./fault.ts";

/** How long to wait for a healthy cluster. A slower recovery is caught by the checks at the end. */
const HEALTHY_MS = 10_000;
const SECTOR_BYTES = 512;
/** The time within which a corrupt node must serve or exit, given that the other nodes are up. */
const DECIDED_MS = 20_000;
/** The format in which a node reports why it cannot start. See docs/internals/corruption.md. */
const STARTUP_ERROR = /^kvorum: .*\[([A-Z_]+)\]$/m;
/** The time to allow for saving a small snapshot. */
const SAVED_MS = 500;

/** A byte range of a file that contains live data. */
interface FileExtent {
  readonly path: string;
  readonly from: number;
  /** The exclusive end offset. */
  readonly to: number;
}

/** Returns a random frame of the write-ahead log. */
function logExtent(data: string, random: SimRandom): FileExtent | null {
  const { frames } = mapLog(data);
  if (frames.length === 0) return null;
  const { path, offset, diskBytes } = frames[random.between(0, frames.length - 1)]!;
  return { path, from: offset, to: offset + diskBytes };
}

/** Returns the newest snapshot of a random shard. */
function snapshotExtent(data: string, random: SimRandom): FileExtent | null {
  const directory = join(data, "snapshots");
  const newest = readdirSync(directory).flatMap((shard) => {
    const names = readdirSync(join(directory, shard)).filter((each) => each.endsWith(".snap"));
    return names
      .toSorted()
      .slice(-1)
      .map((name) => join(directory, shard, name));
  });
  if (newest.length === 0) return null;
  const path = newest[random.between(0, newest.length - 1)]!;
  return { path, from: 0, to: statSync(path).size };
}

function flipIn({ path, from, to }: FileExtent, random: SimRandom): string {
  const offset = random.between(from, to - 1);
  flip(path, offset, 1 << random.between(0, 7));
  return `a bit at ${offset} flipped`;
}

function truncateIn({ path, from, to }: FileExtent, random: SimRandom): string {
  const offset = random.between(from, to - 1);
  truncateSync(path, offset);
  return `truncated at ${offset}`;
}

function eraseIn({ path, from, to }: FileExtent, random: SimRandom): string {
  const at = random.between(from, to - 1);
  const offset = at - (at % SECTOR_BYTES);
  erase(path, offset, Math.min(SECTOR_BYTES, statSync(path).size - offset));
  return `sector at ${offset} zeroed`;
}

function corruptionFault(
  extentOf: (data: string, random: SimRandom) => FileExtent | null,
  corrupt: (extent: FileExtent, random: SimRandom) => string,
): Inject {
  return async (context, [index = 0], random) => {
    const { cluster } = context;
    if (!(await untilSettled(cluster, HEALTHY_MS))) return null;
    if (random.chance(0.5) && (await cluster.call(index, "BGSAVE")) !== null) await pause(SAVED_MS);
    await context.cluster.kill(index);
    const { data } = context.cluster.nodes[index]!;
    // Corruption is safe only if the other nodes have all acknowledged writes.
    const extent = (await untilSettled(cluster, HEALTHY_MS, index)) ? extentOf(data, random) : null;
    if (extent === null) {
      context.start([index]);
      return null;
    }
    const what = `${extent.path.slice(data.length + 1)}: ${corrupt(extent, random)}`;
    return { what: `${what}: ${await restart(context, index)}`, undo: null };
  };
}

/** Starts a corrupt node, and returns a description of the outcome. */
async function restart(context: NemesisContext, index: number): Promise<string> {
  context.start([index]);
  context.cluster.expectExit(index, true);
  const { program } = context.cluster.nodes[index]!;
  const endMs = performance.now() + DECIDED_MS;
  while (program.exitStatus === null && !READY.test(program.output)) {
    if (performance.now() > endMs) {
      context.report.finding(
        `the corrupt node ${index} neither serves nor exits within ${DECIDED_MS} ms`,
      );
      return "undecided";
    }
    await pause(20);
  }
  if (program.exitStatus === null) {
    context.cluster.expectExit(index, false);
    return "serves";
  }
  const code = STARTUP_ERROR.exec(program.output)?.[1];
  if (program.exitStatus.code !== 1 || code === undefined) {
    const end = JSON.stringify(program.exitStatus);
    context.report.finding(
      `the corrupt node ${index} exited without an error code, ${end}:\n${program.output}`,
    );
  }
  await context.cluster.wipe(index);
  context.start([index]);
  return `exited with ${code}, and rejoins without data`;
}

/** Each fault affects one node, while the other nodes have all data. */
export const CORRUPTION: FaultSchedule = {
  faults: [
    fault("bit flip in the log", 4, corruptionFault(logExtent, flipIn), "one"),
    fault("truncated log", 2, corruptionFault(logExtent, truncateIn), "one"),
    fault("zeroed sector in the log", 3, corruptionFault(logExtent, eraseIn), "one"),
    fault("bit flip in a snapshot", 2, corruptionFault(snapshotExtent, flipIn), "one"),
    fault("truncated snapshot", 1, corruptionFault(snapshotExtent, truncateIn), "one"),
    fault("zeroed sector in a snapshot", 2, corruptionFault(snapshotExtent, eraseIn), "one"),
  ],
  isExclusive: true,
};
