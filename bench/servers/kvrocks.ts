// Runs Kvrocks for comparison with the disk engine, with the same memory budget and without fsync.
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type Child, type Children, until } from "./children.ts";
import { freePort } from "./ports.ts";
import { respondsToPing } from "./resp-control.ts";

/**
 * The KVROCKS variable overrides the executable on the PATH. conda-forge has a `kvrocks` package.
 */
const PROGRAM = process.env["KVROCKS"] ?? "kvrocks";

/** A running Kvrocks server. */
export interface KvrocksNode {
  readonly port: number;
  readonly roots: readonly number[];
  readonly child: Child;
  kill(): Promise<void>;
}

/** Starts Kvrocks, with half of the memory for its block cache and half for its write buffers. */
export async function startKvrocks(
  children: Children,
  megabytes: number,
  { program = PROGRAM, moreSettings = [] }: { program?: string; moreSettings?: string[] } = {},
): Promise<KvrocksNode> {
  const port = await freePort();
  const directory = join(children.directory, `kvrocks-${port}`);
  mkdirSync(directory);
  const settings = [
    `bind 127.0.0.1`,
    `port ${port}`,
    `dir ${directory}`,
    `workers 1`,
    `rocksdb.block_cache_size ${Math.ceil(megabytes / 2)}`,
    `rocksdb.write_buffer_size ${Math.ceil(megabytes / 4)}`,
    `rocksdb.max_write_buffer_number 2`,
    ...moreSettings,
  ];
  const file = join(directory, "kvrocks.conf");
  writeFileSync(file, `${settings.join("\n")}\n`);
  const child = children.start(program, ["-c", file]);
  await until("Kvrocks starts", [child], () => respondsToPing(port));
  return { port, roots: [child.pid], child, kill: () => children.kill(child) };
}
