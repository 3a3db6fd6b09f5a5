// Process faults for real nodes: kills, pauses, and graceful restarts.
import { setTimeout as pause } from "node:timers/promises";
import type { SimRandom } from "../../../src/platform/simulated/sim-random.ts";
import { READY } from "../../../test/support/kvorum-server.ts";
import { RespConnection } from "../../../test/support/resp-connection.ts";
import type { NemesisContext } from "../context.ts";
import { type ActiveFault, fault, type FaultSchedule } from "./fault.ts";

/** The time for which a repeatedly killed node runs after each start. */
const LOOP_MS = [50, 1_500] as const;
const LOOPS_MAX = 5;
const READY_MS_MAX = 600_000;
/** The length of each paused and each running interval of a stuttering node. */
const STUTTER_MS = [50, 500] as const;

export async function kill(
  context: NemesisContext,
  indexes: readonly number[],
): Promise<ActiveFault> {
  await Promise.all(indexes.map((index) => context.cluster.kill(index)));
  return { what: "kill -9", undo: () => context.start(indexes) };
}

/** Like {@link kill}, but the fault lasts until the nodes serve, so that a slow host progresses. */
export async function killAndWait(
  context: NemesisContext,
  indexes: readonly number[],
): Promise<ActiveFault> {
  const { cluster } = context;
  // A node that is decommissioned in the meantime never becomes ready.
  const isBack = (index: number): boolean =>
    !cluster.isUp(index) || READY.test(cluster.nodes[index]!.program.output);
  const undo = async (): Promise<void> => {
    context.start(indexes);
    await cluster.until("killed nodes restart", async () => indexes.every(isBack), READY_MS_MAX);
  };
  return { ...(await kill(context, indexes)), undo };
}

/** Kills one worker process of a server. The server's parent process restarts it. */
async function killWorker(
  context: NemesisContext,
  [index = 0]: readonly number[],
  random: SimRandom,
): Promise<ActiveFault | null> {
  const members = context.cluster.members([index]);
  if (members.length === 1) return null;
  const { port } = members[random.between(0, members.length - 1)]!;
  try {
    const connection = await RespConnection.open(port);
    const info = await connection.send("INFO", "server");
    connection.close();
    process.kill(Number(/process_id:(\d+)/.exec(info)![1]), "SIGKILL");
  } catch {
    // The worker is already down.
    return null;
  }
  return { what: "kill -9 of a worker", undo: null };
}

/** Kills a node several times, shortly after each start. */
async function killRepeatedly(
  context: NemesisContext,
  indexes: readonly number[],
  random: SimRandom,
): Promise<ActiveFault> {
  const times = random.between(2, LOOPS_MAX);
  for (let time = 1; time < times; time++) {
    await kill(context, indexes);
    context.start(indexes);
    await pause(random.between(...LOOP_MS));
  }
  await kill(context, indexes);
  return { what: `kill -9, ${times} times`, undo: () => context.start(indexes) };
}

export function pauseNodes(context: NemesisContext, indexes: readonly number[]): ActiveFault {
  for (const index of indexes) context.cluster.pause(index);
  const undo = (): void => {
    for (const index of indexes) context.cluster.resume(index);
  };
  return { what: "SIGSTOP", undo };
}

/** Alternately pauses and resumes a node, so that its leases expire only occasionally. */
function stutter(
  context: NemesisContext,
  [index = 0]: readonly number[],
  random: SimRandom,
): ActiveFault {
  let isPaused = false;
  const timer = setInterval(
    () => {
      if (isPaused) context.cluster.resume(index);
      else context.cluster.pause(index);
      isPaused = !isPaused;
    },
    random.between(...STUTTER_MS),
  );
  const undo = (): void => {
    clearInterval(timer);
    context.cluster.resume(index);
  };
  return { what: "stutters", undo };
}

/** Sends SIGTERM, which makes a node transfer its leadership. It must exit cleanly and in time. */
async function stop(context: NemesisContext, [index = 0]: readonly number[]): Promise<ActiveFault> {
  const { program } = context.cluster.nodes[index]!;
  try {
    await context.cluster.stop(index);
  } catch (error) {
    // Right after startup there is no handler yet, so the signal itself terminates the process.
    if (program.exitStatus?.signal !== "SIGTERM") context.report.finding(String(error));
    await program.kill();
  }
  return { what: "SIGTERM", undo: () => context.start([index]) };
}

export async function save(
  { cluster }: NemesisContext,
  [index = 0]: readonly number[],
): Promise<ActiveFault | null> {
  return (await cluster.call(index, "BGSAVE")) === null ? null : { what: "BGSAVE", undo: null };
}

export const KILLS: FaultSchedule = {
  faults: [
    fault("kill", 6, kill, "one", [0, 4_000]),
    fault("kill all", 2, kill, "free", [0, 1_500]),
    fault("kill repeatedly", 2, killRepeatedly, "one", [0, 500]),
    fault("kill a worker", 4, killWorker, "one"),
  ],
};

export const PAUSES: FaultSchedule = {
  faults: [
    fault("pause", 4, pauseNodes, "one", [50, 3_000]),
    // Longer than the lease (400 ms) and the election timeout (500 to 1,000 ms).
    fault("pause the leader", 4, pauseNodes, "leader", [600, 3_500]),
    fault("pause all", 1, pauseNodes, "free", [100, 2_000]),
    fault("stutter", 2, stutter, "one", [1_000, 5_000]),
  ],
};

export const RESTARTS: FaultSchedule = {
  faults: [
    fault("stop the leader", 4, stop, "leader", [0, 2_000]),
    fault("stop", 2, stop, "one", [0, 2_000]),
    fault("snapshot", 4, save, "one"),
  ],
};
