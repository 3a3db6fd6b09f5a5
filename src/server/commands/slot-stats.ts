// CLUSTER SLOT-STATS: how much there is in each slot of the shards that this node leads.
import { SLOT_COUNT } from "../../base/slot.ts";
import { integerArgument } from "../../commands/arguments.ts";
import { SYNTAX_ERROR } from "../../commands/errors.ts";
import type { Args } from "../../resp/args.ts";
import type { Reply } from "../../resp/reply.ts";
import type { NodeView } from "../node-view.ts";
import type { Session } from "../core/session.ts";

/** The one figure that is kept by slot. */
const KEY_COUNT = "key-count";
const BAD_SLOT = "ERR Invalid or out of range slot";
const BAD_METRIC = "ERR Unrecognized sort metric for ORDERBY.";
const BAD_LIMIT = "ERR Limit has to lie in between 1 and 16384 (maximum number of slots).";
const TWICE = "ERR Multiple filters of the same type are disallowed.";

interface SlotKeys {
  readonly slot: number;
  readonly keys: number;
}

/** Which slots come, and in which order. */
interface Order {
  readonly limit: number;
  readonly isAscending: boolean;
}

export function slotStats({ server }: Session, args: Args, reply: Reply): void {
  if (args.is(2, "SLOTSRANGE") && args.count === 5) slotsInRange(server.node, args, reply);
  else if (args.is(2, "ORDERBY")) slotsInOrder(server.node, args, reply);
  else reply.error(SYNTAX_ERROR);
}

function slotsInRange(node: NodeView, args: Args, reply: Reply): void {
  const [first, last] = [integerArgument(args, 3), integerArgument(args, 4)];
  if (!isSlot(first) || !isSlot(last)) reply.error(BAD_SLOT);
  else if (first > last) {
    reply.error(`ERR Start slot number ${first} is greater than end slot number ${last}`);
  } else write(slotsLed(node, first, last), reply);
}

function slotsInOrder(node: NodeView, args: Args, reply: Reply): void {
  const order = args.is(3, KEY_COUNT) ? orderOf(args) : BAD_METRIC;
  if (typeof order === "string") {
    reply.error(order);
    return;
  }
  const sign = order.isAscending ? 1 : -1;
  const slots = slotsLed(node, 0, SLOT_COUNT - 1);
  slots.sort((left, right) => sign * (left.keys - right.keys) || left.slot - right.slot);
  write(slots.slice(0, order.limit), reply);
}

/** Reads what follows the figure; an error instead. */
function orderOf(args: Args): Order | string {
  let limit: number | null = null;
  let isAscending: boolean | null = null;
  for (let at = 4; at < args.count; at++) {
    const isUp = args.is(at, "ASC");
    if (isUp || args.is(at, "DESC")) {
      if (isAscending !== null) return TWICE;
      isAscending = isUp;
    } else if (args.is(at, "LIMIT") && at + 1 < args.count) {
      if (limit !== null) return TWICE;
      limit = integerArgument(args, ++at);
      if (!(limit >= 1 && limit <= SLOT_COUNT)) return BAD_LIMIT;
    } else return SYNTAX_ERROR;
  }
  return { limit: limit ?? SLOT_COUNT, isAscending: isAscending ?? false };
}

function isSlot(slot: number): boolean {
  return slot >= 0 && slot < SLOT_COUNT;
}

function slotsLed(node: NodeView, first: number, last: number): SlotKeys[] {
  const led = node.report.localShards().filter(({ role }) => role === "leader");
  const ranges = led.flatMap(({ slots }) => slots).toSorted(([left], [right]) => left - right);
  return ranges.flatMap(([from, to]) => {
    const [start, end] = [Math.max(from, first), Math.min(to, last)];
    if (start > end) return [];
    return node.countKeys(start, end).map((keys, at) => ({ slot: start + at, keys }));
  });
}

function write(slots: readonly SlotKeys[], reply: Reply): void {
  reply.array(slots.length);
  for (const { slot, keys } of slots) {
    reply.array(2);
    reply.integer(slot);
    reply.map(1);
    reply.bulkText(KEY_COUNT);
    reply.integer(keys);
  }
}
