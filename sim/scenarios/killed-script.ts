// The scenario in which a long script is killed. It runs alone, because `SCRIPT KILL` would also
// kill the scripts of other workloads.
import { textOf } from "../../src/resp/reply-reader.ts";
import { SCRIPT_STALL_MS } from "../faults/aimed.ts";
import type { WorkloadClient } from "../workloads/client.ts";
import type { ScenarioContext } from "./scenario-context.ts";

const KEY = "killed script:counter";
/** In a simulated thread, each call takes at least half a millisecond. */
const SCRIPT = `
  local count = redis.call('INCR', KEYS[1])
  for _ = 1, 300 do redis.call('GET', KEYS[1]) end
  return count`;
/** By this read of the clock, the script has started. */
const STALL_AT_CLOCK_READ = 10;

/**
 * A script moves to a thread, and one client writes while another kills it. The counter must
 * include exactly the commands that succeeded, so neither a killed script nor a `BUSY` write.
 */
export async function killedScript(context: ScenarioContext): Promise<void> {
  const { random, run } = context;
  const replyAfter = async (ms: number, ...command: string[]): Promise<string> => {
    const client: WorkloadClient = context.client();
    client.expectedErrors = [/^ERR Script killed/, /^NOTBUSY /];
    await client.sendUntilOk(["PING"]);
    await client.sleep(ms);
    return textOf((await client.send(command)).replies?.[0]);
  };
  const act = async (): Promise<void> => {
    await context.client().sendUntilOk(["CONFIG", "SET", "busy-reply-threshold", "10"]);
    const disarm = run.meter.arm({
      name: "scripts.run",
      left: 1,
      strike: (process) => process.stallAtClockRead(STALL_AT_CLOCK_READ, SCRIPT_STALL_MS),
    });
    const [script, write, kill] = await Promise.all([
      replyAfter(0, "EVAL", SCRIPT, "1", KEY),
      replyAfter(SCRIPT_STALL_MS + random.between(0, 50), "INCR", KEY),
      replyAfter(SCRIPT_STALL_MS + random.between(50, 200), "SCRIPT", "KILL"),
    ]);
    disarm();
    const count = Number(await replyAfter(0, "INCRBY", KEY, "0"));
    const text = `EVAL: ${script}; INCR: ${write}; SCRIPT KILL: ${kill}; the counter: ${count}`;
    run.log(text);
    const successes = [script, write].filter((reply) => /^\d+$/.test(reply)).length;
    if (count !== successes || (kill === "OK") !== script.includes("Script killed"))
      run.reportFinding("increments are applied exactly once", text);
  };
  await context.expectReply(act());
}
