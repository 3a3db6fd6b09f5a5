// Holds back steps of cross-shard transactions, so that a test can act before or after a commit.
import { onTestFinished, vi } from "vitest";
import { ShardLogs } from "../../../src/cluster/transactions/shard-logs.ts";
import { CommandId } from "../../../src/commands/ids.ts";
import { isFinalizeStep } from "../../../src/commands/internal/proposal-checks.ts";

export interface HeldSteps {
  /** Returns the first part that was sent to a shard, as the arguments of `ShardLogs.run`. */
  partFor(shard: number): Parameters<ShardLogs["run"]>;
  /** Sends the held steps, and ends the hold. */
  release(): void;
  /** Ends the hold without sending them, as if their node had crashed. */
  drop(): void;
}

/** Holds the finalize steps and parts that any node sends to the selected shards. */
export function holdFinalSteps(isHeld: (shard: number) => boolean = () => true): HeldSteps {
  return holdSteps((shard, commandId) => isFinalizeStep(commandId) && isHeld(shard));
}

/** Holds the selected steps that any node sends. */
export function holdSteps(isHeld: (shard: number, commandId: number) => boolean): HeldSteps {
  const send = Reflect.get(ShardLogs.prototype, "run");
  const held: (() => void)[] = [];
  const spy = vi.spyOn(ShardLogs.prototype, "run");
  spy.mockImplementation(async function (this: ShardLogs, ...step) {
    if (isHeld(step[0], step[1].id)) await new Promise<void>((resolve) => void held.push(resolve));
    return send.apply(this, step);
  });
  const drop = (): void => spy.mockRestore();
  onTestFinished(drop);
  return {
    partFor: (shard) =>
      spy.mock.calls.find(([to, { id }]) => to === shard && id === CommandId.runPart)!,
    drop,
    release() {
      drop();
      for (const resume of held) resume();
    },
  };
}
