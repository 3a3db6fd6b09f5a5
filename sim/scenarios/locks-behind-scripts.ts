// A scenario in which lock requests share a batch with a script that cannot run yet. The slot gate
// then checks the same requests several times before the leader proposes them.
import type { ScenarioContext } from "./scenario-context.ts";

const ROUNDS = 12;
const RIVALS = 4;
const NEIGHBORS = 3;
const HOT_SCRIPTS = 2;
const INCREMENT = "return redis.call('INCR', KEYS[1])";
/** Slow links keep an entry in flight for long enough that requests gather behind a script. */
const DELAY_MS = { min: 4, max: 6 };
const PAUSE_MS_MAX = 10;
/** A write with more than 64 keys joins no batch, so each rival requests its own locks. */
const KEY_PAIRS = 33;

/**
 * Transactions compete for a key in the lowest shard, where they wait for their locks first.
 * Scripts on that key wait with them, and scripts on another key keep entries in flight.
 */
export async function locksBehindScripts(context: ScenarioContext): Promise<void> {
  const { run, fleet } = context;
  const [hot, other] = context.keys("contended").values();
  const [neighbor] = context.keys("neighbor").values();
  if (hot === undefined || other === undefined || neighbor === undefined) return;
  fleet.world.fabric.delayMs = DELAY_MS;
  const machine = context.pick(fleet.machines);
  const rounds = { left: ROUNDS };
  const runScripts = async (key: string): Promise<void> => {
    const client = context.client(machine);
    while (rounds.left > 0) {
      await client.sendUntilOk(["EVAL", INCREMENT, "1", key]);
      await client.sleep(client.random.fraction() * PAUSE_MS_MAX);
    }
    client.disconnect();
  };
  const compete = async (): Promise<void> => {
    const rivals = Array.from({ length: RIVALS }, () => context.client(machine));
    const pairs = Array.from({ length: KEY_PAIRS }, () => [hot, "1", other, "1"]).flat();
    for (; rounds.left > 0; rounds.left--)
      await Promise.all(rivals.map((each) => each.sendUntilOk(["MSET", ...pairs])));
    for (const each of rivals) each.disconnect();
  };
  await context.expectReply(
    Promise.all([
      ...Array.from({ length: NEIGHBORS }, () => runScripts(neighbor)),
      ...Array.from({ length: HOT_SCRIPTS }, () => runScripts(hot)),
      compete(),
    ]),
  );
  rounds.left = 0;
  fleet.world.fabric.delayMs = run.faults.baseLatency.delayMs;
}
