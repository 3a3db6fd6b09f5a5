// Who divides the cluster of a run: somebody by hand, or the cluster itself.
import { ChangingRoom } from "../cluster/changing-room.ts";
import { Divider } from "../cluster/divider.ts";
import type { Fleet } from "../cluster/fleet.ts";
import { WanderingWork } from "../cluster/wandering-work.ts";
import type { Plan } from "./plan.ts";

/** Goes on while the load does. */
export interface Dividing {
  start(): void;
  stop(): void;
  /** Now and then after the end: tells servers that have started since what the others know. */
  settle(): void;
}

/** Null: the cluster stays as it is. */
export function dividerOf(
  { divides, balances, seed, copies }: Plan,
  fleet: Fleet,
  onAct: (text: string) => void,
): Dividing | null {
  if (!divides) return null;
  if (!balances) return new Divider(fleet, seed, copies, onAct);
  const work = new WanderingWork(fleet, seed, onAct);
  return copies === 0 ? work : new ChangingRoom(fleet, work, { seed, copies }, onAct);
}
