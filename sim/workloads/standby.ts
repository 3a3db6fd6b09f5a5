// The writes on a primary cluster that are meant for its standby: values of all types, and
// counters that the standby's clients read. `sim/run/standby.ts` runs the standby and checks it.
import type { CheckResult } from "../checkers/history.ts";
import type { InvariantName } from "../invariants/names.ts";
import type { WorkloadClient } from "./client.ts";
import { VALUE_COMMAND_ERRORS, valueCommand } from "./value-commands.ts";
import type { Workload } from "./workload.ts";

/** Two counters in one slot, which are always incremented together. */
export const STANDBY_PAIR: readonly string[] = ["{standby}:left", "{standby}:right"];
/** Like {@link STANDBY_PAIR}, but spread over the slots. */
export const STANDBY_COUNTERS: readonly string[] = ["{a}", "{b}", "{c}"].map(
  (tag) => `${tag}standby:counter`,
);
/** Keys that are always set together. Unlike increments, `MSET` logs values across shards. */
export const STANDBY_VALUES: readonly string[] = ["{d}standby:value", "{f}standby:value"];
/** Keys that never change, so every state of the primary has them. */
export const STANDBY_CONSTANTS: readonly string[] = Array.from(
  { length: 8 },
  (_, at) => `standby:constant:${at}`,
);
export const ENABLE_FEED: readonly string[] = ["CONFIG", "SET", "changefeed-retention", "1gb 24h"];
const COMMANDS_MAX = 6;

export class StandbyWorkload implements Workload {
  readonly name = "standby";
  readonly rule: InvariantName = "a standby has the primary's data";
  readonly expectedErrors: readonly RegExp[] = VALUE_COMMAND_ERRORS;

  async prepare(client: WorkloadClient): Promise<void> {
    await client.sendUntilOk([...ENABLE_FEED]);
    for (const key of STANDBY_CONSTANTS) await client.sendUntilOk(["SET", key, "1"]);
  }

  async step(client: WorkloadClient): Promise<number> {
    const { random } = client;
    const values = Array.from({ length: random.between(1, COMMANDS_MAX) }, () =>
      valueCommand(random),
    );
    const increments = STANDBY_PAIR.map((key) => ["INCR", key]);
    await client.send(...(random.chance(0.5) ? values : [["MULTI"], ...increments, ["EXEC"]]));
    if (random.chance(0.5)) return values.length;
    const value = `${random.uint32()}`;
    await client.send(
      ...(random.chance(0.5)
        ? [["MSET", ...STANDBY_VALUES.flatMap((key) => [key, value])]]
        : [["MULTI"], ...STANDBY_COUNTERS.map((key) => ["INCR", key]), ["EXEC"]]),
    );
    return values.length;
  }

  /** Does nothing, because the run compares all data of the two clusters. */
  async readAll(): Promise<void> {}

  check(): CheckResult[] {
    return [];
  }
}
