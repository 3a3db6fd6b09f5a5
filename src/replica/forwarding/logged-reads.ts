// Chooses the forwarded reads that go through the Raft log. A retry of such a read gets its stored
// reply, so later writes of its session need not wait for it. See docs/internals/retried-writes.md.
import { viewOf } from "../../base/bytes.ts";
import { limits } from "../../base/limits/limits.ts";
import type { DataCommand } from "../../commands/command.ts";
import { CommandId } from "../../commands/ids.ts";
import { visitSteps } from "../../commands/internal/operation-keys.ts";
import type { OutstandingOperation } from "./outstanding.ts";

/**
 * Returns the consecutive reads from `first` up to the session's next write. The result is empty if
 * no write follows, or if it must wait for one of the reads anyway.
 */
export function readsToLog(first: OutstandingOperation): OutstandingOperation[] {
  const reads: OutstandingOperation[] = [];
  for (let next: OutstandingOperation | null = first; next !== null; next = next.after) {
    if (next.isWrite) return reads.every(mayLog) ? reads : [];
    if (reads.length === limits.loggedReadsMax) break;
    reads.push(next);
  }
  return [];
}

function mayLog({ bytes, wasSent, isKnownShort }: OutstandingOperation): boolean {
  // An unlogged attempt could still run after the write, and its response would be accepted.
  if (wasSent) return false;
  let [commands, suitable] = [0, 0];
  visitSteps(bytes, viewOf(bytes), 0, (command, args) => {
    if (command.id === CommandId.exec) return;
    commands++;
    const mayBeLong = !isKnownShort && command.long?.isLong(args, Infinity) === true;
    if (!mayBeLong && suitsAllReplicas(command)) suitable++;
  });
  return commands > 0 && suitable === commands;
}

/**
 * Whether a read has a key with which its stored reply can migrate, and is cheap enough for every
 * replica to run. Subcommands such as `OBJECT FREQ`, which describe one replica, do not qualify.
 */
function suitsAllReplicas({ id, flags, keys }: DataCommand): boolean {
  if (keys.first !== 1 || id === CommandId.dump || id === CommandId.sortRo) return false;
  return flags.includes("readonly") && (keys.last === 1 || flags.includes("fast"));
}
