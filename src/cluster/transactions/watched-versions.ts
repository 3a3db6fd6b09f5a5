// WATCH over shards: each key's version is that of its own log, and stays comparable only there.
import { viewOf } from "../../base/bytes.ts";
import { slotOf } from "../../base/slot.ts";
import { WATCH_VERSION_BYTES } from "../../commands/log/watch-versions.ts";
import { argsOf } from "../../resp/argument-words.ts";
import type { SharedOperation, SlotMap } from "./coordinator.ts";
import { bulkOf, type LogPort } from "./log-port.ts";
import { replyOf } from "../../replica/outcome.ts";

/** The reply of `watchVersionsCommand` for keys of several shards, each asked for its own. */
export async function readVersions(
  port: LogPort,
  { command, args, database }: SharedOperation,
  map: SlotMap,
): Promise<Uint8Array> {
  const answers = await Promise.all(
    Array.from({ length: args.count - 1 }, (_, place) => {
      const key = Uint8Array.from(args.look(place + 1));
      const shard = map.shardOf(slotOf(viewOf(key), 0, key.length));
      return port.run(shard, command, argsOf(["", key]), database);
    }),
  );
  const replies = answers.map((answer) => ("reply" in answer ? answer.reply : replyOf(answer)));
  const versions = replies.map((reply) => bulkOf(reply));
  const failed = versions.findIndex((version) => version?.length !== WATCH_VERSION_BYTES);
  if (failed !== -1) return replies[failed]!;
  const bytes = Buffer.concat(versions.map((version) => version!));
  return Buffer.concat([Buffer.from(`$${bytes.length}\r\n`), bytes, Buffer.from("\r\n")]);
}
