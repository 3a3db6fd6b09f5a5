// Runs Kvrocks for comparison, with the same durability and memory budget as the disk engine.
import { writeFileSync } from "node:fs";
import { availableParallelism } from "node:os";
import { join } from "node:path";
import { startPeer } from "./peer.ts";
import { freePort } from "./ports.ts";
import { respondsToPing } from "./resp-control.ts";
import type { Contender } from "./server.ts";

/** This is enough to cache all data of the scenarios that run in memory. */
const DEFAULT_CACHE_MB = 512;
/** A worker blocks while it syncs, so writes share a sync only across workers. */
const SYNCING_WORKERS = 8;

/** Half of its memory is for the block cache, and half for write buffers. */
export const kvrocks: Contender = {
  name: "Kvrocks",
  product: "kvrocks",
  program: process.env["KVROCKS"] ?? "kvrocks",
  async start(children, setup) {
    const { fsync, cacheMb = DEFAULT_CACHE_MB } = setup;
    const [port, directory] = [await freePort(), children.lab.freshDirectory("kvrocks")];
    const settings = [
      `bind 127.0.0.1`,
      `port ${port}`,
      `dir ${directory}`,
      `workers ${fsync === "always" ? SYNCING_WORKERS : availableParallelism()}`,
      `rocksdb.block_cache_size ${Math.ceil(cacheMb / 2)}`,
      `rocksdb.write_buffer_size ${Math.ceil(cacheMb / 4)}`,
      `rocksdb.max_write_buffer_number 2`,
      `rocksdb.write_options.sync ${fsync === "always" ? "yes" : "no"}`,
    ];
    const file = join(directory, "kvrocks.conf");
    writeFileSync(file, `${settings.join("\n")}\n`);
    const findLeader = async (): Promise<number> => ((await respondsToPing(port)) ? port : 0);
    return startPeer(children, this, setup, [{ port, args: ["-c", file] }], findLeader);
  },
};
