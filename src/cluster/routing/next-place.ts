// Where the first operation goes that waits in a lane, or what it waits for. Pure: it only looks.
import { viewOf } from "../../base/bytes.ts";
import { hasOrigin, operationCommandId } from "../../commands/log/operation.ts";
import { isScripted } from "../../commands/log/script.ts";
import { isTooOld, type Wait } from "../../replica/outcome.ts";
import { burstAt } from "./bursts.ts";
import type { ShardEntrance } from "./entrance.ts";
import type { Lane } from "./lane.ts";
import type { Route } from "./routes.ts";

export type Place =
  | { readonly kind: "waits"; readonly wait: Wait }
  /** It may have run, and the shard may have forgotten that. */
  | { readonly kind: "nowhere" }
  | { readonly kind: "shard"; readonly shard: ShardEntrance }
  | { readonly kind: "several" }
  /** With those behind it: it may turn out to use keys of other shards than these. */
  | { readonly kind: "scripts"; readonly route: Route }
  /** So many happen as one transaction. */
  | { readonly kind: "burst"; readonly count: number };

const TURN: Place = { kind: "waits", wait: "turn" };
const SHARD_UNKNOWN: Place = { kind: "waits", wait: "shard" };

/** @param lane Has an operation that waits. */
export function nextPlace(
  lane: Readonly<Lane>,
  routeOf: (operation: Uint8Array) => Route,
  nowMs: number,
): Place {
  const { bytes, target, sequence, sinceMs } = lane.waiting[0]!;
  if (lane.overtakes(sequence, target)) return TURN;
  if (hasOrigin(bytes, 0) && isTooOld(sinceMs, nowMs)) return { kind: "nowhere" };
  const isAlone = target.acknowledged > Math.max(lane.last, lane.back);
  const count = isAlone && !lane.isApart ? burstAt(lane.waiting, routeOf) : 0;
  if (count > 0) return { kind: "burst", count };
  const route = routeOf(bytes);
  if (route === "unknown") return SHARD_UNKNOWN;
  const isScript = isScripted(operationCommandId(viewOf(bytes), 0));
  const shard = route === "several" || isScript ? null : route;
  if (!lane.mayGoTo(shard, target)) return TURN;
  if (isScript) return { kind: "scripts", route };
  return shard === null ? { kind: "several" } : { kind: "shard", shard };
}
