// Finds the shard of a command from the slots of all its keys.
import { viewOf } from "../../base/bytes.ts";
import { slotOf } from "../../base/slot.ts";
import type { DataCommand } from "../../commands/command.ts";
import { CommandId } from "../../commands/ids.ts";
import { appliedCommands } from "../../commands/log/applied-commands.ts";
import { decodeOperation, operationCommandId } from "../../commands/log/operation.ts";
import { isOfOtherKeys, visitSlots } from "../../commands/log/operation-slots.ts";
import { Args } from "../../resp/args.ts";
import type { ShardEntrance } from "./entrance.ts";
import type { SlotMap } from "./slot-map.ts";

/**
 * Where a command goes: to the shard of all its keys, or to several; `unknown` while this node does
 * not know where one of them is.
 */
export type Route = ShardEntrance | "several" | "unknown";

export class Routes {
  readonly map: SlotMap;
  readonly #args = new Args();
  /** What the visitor has found. */
  #found: Route | null = null;
  readonly #visit = (slot: number): boolean => {
    const route = this.map.entranceAt(slot) ?? "unknown";
    if (this.#found === null || route === "unknown") this.#found = route;
    else if (route !== this.#found) this.#found = "several";
    return this.#found !== "unknown";
  };

  constructor(map: SlotMap) {
    this.map = map;
  }

  /** @param first For a command that names no key. */
  of(command: DataCommand, args: Args, first: ShardEntrance): Route {
    const { keys } = command;
    if (keys.first > 0 && keys.last === keys.first && args.count > keys.first && isPlain(command)) {
      const slot = slotOf(args.view, args.offset(keys.first), args.length(keys.first));
      return this.map.entranceAt(slot) ?? "unknown";
    }
    if (isOfOtherKeys(command, args)) return "several";
    this.#found = null;
    visitSlots(command, args, this.#visit);
    return this.#found ?? first;
  }

  /** The same for an operation. */
  ofEncoded(bytes: Uint8Array, first: ShardEntrance): Route {
    const view = viewOf(bytes);
    decodeOperation(bytes, view, 0, this.#args);
    const command = appliedCommands.byId(operationCommandId(view, 0))!;
    return this.of(command, this.#args, first);
  }

  /** Numbers of all shards that a command concerns. */
  shardsOf(command: DataCommand, args: Args, first: ShardEntrance): readonly number[] {
    if (isOfOtherKeys(command, args)) return this.map.owners;
    const found = new Set<number>();
    visitSlots(command, args, (slot) => {
      found.add(this.map.ownerOf(slot));
      return true;
    });
    return found.size === 0 ? [first.id] : [...found];
  }
}

/** Its keys stand at fixed places alone; those of SORT_RO also come from patterns. */
function isPlain({ keys, id }: DataCommand): boolean {
  if (id === CommandId.sortRo) return false;
  const { countAt, keyword, namedBy, storeAt } = keys;
  return (
    countAt === undefined && keyword === undefined && namedBy === undefined && storeAt === undefined
  );
}
