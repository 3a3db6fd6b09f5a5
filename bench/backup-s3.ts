// Measures the time and peak memory of a backup to SeaweedFS on loopback, beside a backup to a
// directory that rclone then uploads. Run `npm run build && npx tsx bench/backup-s3.ts --help`.
import { randomBytes } from "node:crypto";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { Command, Option } from "commander";
import { deployTool } from "../test/support/deploy-tools.ts";
import {
  BUCKET,
  rcloneEnvironment,
  s3Environment,
  startS3Server,
} from "../test/support/s3-servers.ts";
import { RespClient } from "./load/resp-client.ts";
import { readIfExists } from "./proc.ts";
import { Children, pause, until } from "./servers/children.ts";
import { kvorumPath, startKvorumNode } from "./servers/kvorum.ts";
import { respondsToPing, request } from "./servers/resp-control.ts";

const MB = 1e6;
const VALUE_BYTES = 256 * 1024;
const FILLERS = 4;
const SAMPLE_MS = 20;

const flags = new Command("backup-s3")
  .option("--megabytes <n>", "of values; the disk needs five times as much", Number, 5000)
  .addOption(new Option("--engine <name>").choices(["disk", "memory"]).default("disk"))
  .option("--encrypted", "encrypt both backups", false)
  .parse()
  .opts<{ readonly megabytes: number; readonly engine: string; readonly encrypted: boolean }>();
const KEYS = Math.ceil((flags.megabytes * MB) / VALUE_BYTES);
/**
 * Random text, in which the node's compression finds no repetition. Each value is a slice of it.
 */
const TEXT = randomBytes(3 * VALUE_BYTES).toString("base64");

interface Run {
  readonly seconds: number;
  readonly peakBytes: number;
  readonly log: string;
}

function valueOf(key: number): string {
  const at = (key * 7919) % (TEXT.length - VALUE_BYTES);
  return TEXT.slice(at, at + VALUE_BYTES);
}

async function fill(port: number): Promise<void> {
  let next = 0;
  const work = async (): Promise<void> => {
    const client = await RespClient.open(port);
    for (let key = next++; key < KEYS; key = next++) {
      // The node rejects writes briefly while its cache is full, so retry.
      while ((await client.send("SET", `k${key}`, valueOf(key))) !== "OK") await pause(10);
    }
    client.close();
  };
  await Promise.all(Array.from({ length: FILLERS }, work));
}

/** Runs a program, and samples the kernel's record of its highest resident memory. */
async function run(
  children: Children,
  [command, ...args]: readonly string[],
  environment: Record<string, string>,
  success: RegExp,
): Promise<Run> {
  const startMs = performance.now();
  const child = children.start(command!, args, environment);
  let peakBytes = 0;
  const sampler = setInterval(() => {
    const [, kib = 0] =
      /VmHWM:\s*(\d+)/.exec(readIfExists(`/proc/${child.pid}/status`) ?? "") ?? [];
    peakBytes = Math.max(peakBytes, Number(kib) * 1024);
  }, SAMPLE_MS);
  await child.exited;
  clearInterval(sampler);
  if (!success.test(child.log())) throw new Error(`${args.join(" ")} failed: ${child.log()}`);
  return { seconds: (performance.now() - startMs) / 1000, peakBytes, log: child.log() };
}

function print(text: string, result?: Run): void {
  const figures =
    result &&
    `: ${result.seconds.toFixed(1)} s, peak memory ${Math.round(result.peakBytes / MB)} MB`;
  process.stdout.write(`${text}${figures ?? ""}\n`);
}

async function measure(children: Children, weed: string, rclone: string): Promise<void> {
  const endpoint = await startS3Server("weed", join(children.directory, "s3"), (args) =>
    children.start(weed, args),
  );
  const keyFile = join(children.directory, "key");
  const key = flags.encrypted ? ["--key-file", keyFile] : [];
  const kvorum = (...args: string[]): Promise<Run> =>
    run(children, [kvorumPath, ...args, "--json"], s3Environment(endpoint), /^\{[^]*\}\n$/);
  await kvorum("backup", "--new-key", keyFile);
  const engine = flags.engine === "disk" ? ["--engine", "disk", "--maxmemory", "1gb"] : [];
  const node = await startKvorumNode({ children, standIn: null }, "always", engine);
  await until("kvorum starts", [node.child], () => respondsToPing(node.port));
  await fill(node.port);
  // Both backups then start from the same snapshot. The node refuses while it is saving another.
  const isSaved = (): Promise<boolean> => kvorum("snapshot", "-p", `${node.port}`).then(() => true);
  await until("a snapshot is saved", [node.child], isSaved, { timeoutMs: 600_000, everyMs: 1000 });
  const [directory, url] = [join(children.directory, "backup"), `s3://${BUCKET}/direct`];
  const sizeOf = ({ log }: Run): string =>
    `${Math.round((JSON.parse(log) as { newBytes: number }).newBytes / MB)} MB`;
  const local = await kvorum("backup", directory, "-p", `${node.port}`, ...key);
  print(`backup of ${sizeOf(local)} to a directory`, local);
  const copy = [rclone, "copy", directory, `store:${BUCKET}/copied`];
  const upload = await run(children, copy, rcloneEnvironment(endpoint), /^$/);
  print("upload of that directory with rclone", upload);
  rmSync(directory, { recursive: true });
  const direct = await kvorum("backup", url, "-p", `${node.port}`, ...key);
  print(`backup of ${sizeOf(direct)} to the bucket`, direct);
  const ratio = direct.seconds / (local.seconds + upload.seconds);
  print(`  ${ratio.toFixed(2)} times the sum of the first two`);
  await node.kill();
  rmSync(node.directory, { recursive: true });
  print("restore from the bucket", await kvorum("restore", url, "--to", node.directory, ...key));
  node.start();
  await until("kvorum starts", [node.child], () => respondsToPing(node.port));
  for (const at of [0, KEYS >> 1, KEYS - 1]) {
    if ((await request(node.port, "GET", `k${at}`)) !== valueOf(at))
      throw new Error(`the value of k${at} is not restored`);
  }
}

const [weed, rclone] = [deployTool("weed"), deployTool("rclone")];
if (weed === null || rclone === null) process.exit(1);
const children = new Children();
try {
  await measure(children, weed, rclone);
} finally {
  await children.close();
}
