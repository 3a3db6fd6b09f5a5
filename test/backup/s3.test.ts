// Tests backups in a bucket from the command line and the library, against real S3 servers. The
// tests run concurrently, because they mostly wait for leases and upload intervals.
import { randomBytes } from "node:crypto";
import { readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, beforeAll, describe, expect, test, vi } from "vitest";
import { openBucket } from "../../src/bootstrap/open-bucket.ts";
import type { Bucket } from "../../src/s3/bucket.ts";
import { deployTool } from "../support/deploy-tools.ts";
import { type KvorumOptions, kvorumPath, KvorumServer } from "../support/kvorum-server.ts";
import { Lab, repository } from "../support/lab.ts";
import type { Program } from "../support/program.ts";
import type { RespConnection } from "../support/resp-connection.ts";
import { BUCKET, rcloneEnvironment, s3Environment, startS3Server } from "../support/s3-servers.ts";
import { save } from "../support/save.ts";
import { allTypes, contentsOf, runCommands, runOk } from "./helpers.ts";
import { errorReply, type Fault, S3Proxy, type SeenRequest } from "./s3-proxy.ts";
import { repeats } from "../support/scale.ts";

type Argument = string | number;

const SOON = { timeout: 120_000, interval: 200 };
// With the default size of segments, value log files are large enough for multipart uploads.
const lab = new Lab("disk");
const programs = { weed: deployTool("weed"), rclone: deployTool("rclone") };
const isMissing = programs.weed === null || programs.rclone === null;
const endpoints = { weed: "", rclone: "" };
const keyFile = join(lab.freshDirectory("key"), "key");

afterAll(() => lab.close());

/** Waits for a program, and returns its output. @throws Error for another exit code. */
async function outputOf(program: Program, expected = 0): Promise<string> {
  const { code } = await program.waitForExit();
  if (code !== expected) throw new Error(`exit code ${code}, not ${expected}: ${program.output}`);
  return program.output;
}

/** Runs `kvorum` against one prefix of a bucket. */
class Site {
  readonly url: string;
  readonly environment: Record<string, string>;
  readonly bucket: Bucket;

  constructor(endpoint: string, prefix: string) {
    this.url = `s3://${BUCKET}/${prefix}`;
    this.environment = s3Environment(endpoint);
    this.bucket = openBucket(this.url, this.environment, (text) => expect.fail(text));
  }

  launch(command: string, ...args: Argument[]): Program {
    const from = command === "export" ? ["--from"] : [];
    const all = [kvorumPath, command, ...from, this.url, ...args.map(String)];
    return lab.start(process.execPath, all, this.environment);
  }

  /** Expects this exit code, and returns the output. */
  exits(code: number, command: string, ...args: Argument[]): Promise<string> {
    const program = this.launch(command, ...args);
    return outputOf(program, code);
  }

  /** Restores a new cluster, and returns its contents. */
  async restored(options: KvorumOptions, ...flags: Argument[]): Promise<Record<string, string>> {
    const data = lab.freshDirectory("restored");
    await this.exits(0, "restore", "--to", data, ...flags);
    const server = await KvorumServer.start(lab, { ...options, data, shards: 1, nodes: 1 });
    const contents = await contentsOf(await server.connect());
    await server.stop();
    return contents;
  }
}

/** Writes 13 MB that cannot be compressed to less than one part, all to the same shard. */
async function writeLargeValues(connection: RespConnection): Promise<void> {
  for (let at = 0; at < 13; at++) {
    await runCommands(connection, `SET {large}${at} ${randomBytes(750_000).toString("base64")}`);
  }
}

/** Gives every fifth request a fault. */
function injectRegularly(proxy: S3Proxy): void {
  const faults: Fault[] = [errorReply(500, "InternalError"), "cutReply", "dropReply"];
  faults.push(errorReply(503, "SlowDown"));
  proxy.faultOf = () => (proxy.seen.length % 5 === 0 ? faults[proxy.injected % 4]! : null);
}

/** Returns the time of the latest recovery point that the cluster knows of, and its location. */
async function reported({ port }: KvorumServer): Promise<string> {
  const status = await runOk(lab, "status", "-p", port);
  const found = /backup: up to (\S+)\s[^]*?\sin\s+(\S+)/.exec(status);
  if (found === null) throw new Error(`no backup is shown: ${status}`);
  return found.slice(1).join(" ");
}

describe.skipIf(isMissing).concurrent("backups in a bucket", { timeout: 300_000 }, () => {
  beforeAll(async () => {
    const starts = (["weed", "rclone"] as const).map(async (kind) => {
      const start = (args: readonly string[]): unknown => lab.start(programs[kind]!, args);
      endpoints[kind] = await startS3Server(kind, lab.freshDirectory(kind), start);
    });
    await Promise.all([...starts, runOk(lab, "backup", "--new-key", keyFile)]);
  }, 120_000);

  test.for([
    { kind: "weed", engine: "disk", shards: 3, flags: ["--key-file", keyFile] },
    ...repeats({ kind: "rclone", engine: "memory", shards: 1, flags: [] }),
  ] as const)("$kind, $engine engine: a kill and a lost spool lose nothing", async (setup) => {
    const { kind, engine, shards, flags } = setup;
    using proxy = await S3Proxy.start(endpoints[kind]);
    const site = new Site(proxy.endpoint, "killed");
    const server = await KvorumServer.start(lab, { engine, shards });
    const connection = await server.connect();
    const spool = join(lab.freshDirectory("spool"), "new");
    const take = ["-p", server.port, "--spool", spool, ...flags];
    injectRegularly(proxy);
    await runCommands(connection, ...allTypes("k:"));
    await site.exits(0, "backup", ...take);
    const [before, status] = [await contentsOf(connection), await reported(server)];
    expect(status).toContain(` ${site.url}`);

    await writeLargeValues(connection);
    await save(connection);
    proxy.inject(/partNumber=2/, "hang");
    // The short retention forces a new base snapshot.
    const killed = site.launch("backup", ...take, "--keep", "1s");
    const isUploading = (): boolean => proxy.matching(/partNumber=2/).length > 0;
    await vi.waitUntil(() => isUploading() || killed.exitStatus !== null, SOON);
    await killed.kill();
    if (!isUploading()) throw new Error(`no multipart upload was started: ${killed.output}`);
    rmSync(spool, { recursive: true });
    expect(await site.bucket.openUploads()).toHaveLength(1);
    expect(await reported(server)).toBe(status);
    expect(await site.restored({ engine }, ...flags)).toEqual(before);

    // The retry of this request starts a second upload.
    proxy.inject(/POST .*shard.*\?uploads/, "dropReply");
    await site.exits(0, "backup", ...take, "--keep", "1s");
    expect(await site.bucket.openUploads()).toEqual([]);
    expect(await site.restored({ engine }, ...flags)).toEqual(await contentsOf(connection));
    expect(await site.exits(0, "backup", "--check", ...flags)).toContain("the backup is intact");
    expect(proxy.injected).toBeGreaterThan(10);
    await server.stop();
  });

  test("a continuous backup survives a failure, refuses a rival, and undoes FLUSHALL", async () => {
    using proxy = await S3Proxy.start(endpoints.weed);
    const site = new Site(proxy.endpoint, "continuous");
    const server = await KvorumServer.start(lab);
    const connection = await server.connect();
    const key = ["--key-file", keyFile];
    const follower = site.launch("backup", "-p", server.port, "--follow", "--keep", "1d", ...key);
    await follower.waitFor(/continuous backup is running/);
    await runCommands(connection, ...allTypes("k:"));
    const [contents, at] = [await contentsOf(connection), new Date(Date.now() + 1).toISOString()];
    expect(await site.exits(1, "backup", "-p", server.port, ...key)).toMatch(
      new RegExp(`already writing to ${site.url} \\(process ${follower.pid} .*BACKUP_BUSY`),
    );
    const isExtension = ({ headers }: SeenRequest): boolean => "if-match" in headers;
    await vi.waitUntil(() => proxy.matching(/PUT .*moments/).some(isExtension), SOON);
    // The server loses the next large upload, which fails that attempt as an outage does.
    proxy.inject(/POST .*entries\?uploadId/, errorReply(404, "NoSuchUpload"));
    await writeLargeValues(connection);
    await runCommands(connection, "FLUSHALL");
    await follower.waitFor(/no new recovery point since .* retrying/);
    await follower.waitFor(/continuous backup resumed/);
    await runCommands(connection, "SET last write");
    follower.signal("SIGTERM");
    await outputOf(follower);

    expect(await site.exits(0, "backup", "--list", ...key)).not.toContain("missing");
    expect(await site.exits(1, "backup", "--list")).toContain("BACKUP_KEY");
    expect(await site.exits(0, "backup", "--history", "k:string", ...key)).toContain("FLUSHALL");
    const dump = join(lab.freshDirectory("export"), "dump.rdb");
    await site.exits(0, "export", ...key, dump);
    expect(readFileSync(dump, "latin1")).toMatch(/^REDIS.*last.write/s);
    await runCommands(connection, "DEL last");
    await site.exits(0, "restore", "--at", at, "--prefix", "k:", "-p", server.port, "-y", ...key);
    expect(await contentsOf(connection)).toEqual(contents);
    await server.stop();
  });

  test("damage and wrong settings get clear errors, and retention deletes objects", async () => {
    const site = new Site(endpoints.weed, "damaged");
    const server = await KvorumServer.start(lab, { shards: 1 });
    const connection = await server.connect();
    const take = ["-p", server.port];
    await runCommands(connection, ...allTypes("k:"));
    await site.exits(0, "backup", ...take);
    const name = "shard-1/00000001.entries";
    const { body } = (await site.bucket.get(name))!;
    body[body.length - 1]! ^= 1;
    await site.bucket.put(name, body);
    const to = ["--to", lab.freshDirectory("restored")];
    expect(await site.exits(1, "restore", ...to)).toMatch(new RegExp(`${name}.*BACKUP_DAMAGED`));
    expect(await site.exits(1, "backup", "--check")).toContain(`corrupt: ${site.url}/${name}`);
    expect(await site.exits(0, "backup", ...take)).toContain("fetching a new base snapshot");
    // The corrupt file is needed until the new base snapshot is older than the retention.
    await sleep(1_100);
    await site.exits(0, "backup", ...take, "--keep", "1s");
    expect(await site.bucket.get(name)).toBeNull();

    // Another tool's copy of the objects is an ordinary backup directory.
    const copy = lab.freshDirectory("copy");
    const copyArgs = ["copy", `store:${BUCKET}/damaged`, copy];
    const rclone = lab.start(programs.rclone!, copyArgs, rcloneEnvironment(endpoints.weed));
    await outputOf(rclone);
    expect(await runOk(lab, "backup", copy, "--check")).toContain("the backup is intact");

    expect(await site.exits(1, "backup", ...take, "--spool", keyFile)).toContain("NOT_WRITABLE");
    expect(await site.exits(1, "backup", ...take, "--after", "true")).toContain("BAD_CONFIG");
    site.environment["AWS_SECRET_ACCESS_KEY"] = "wrong";
    expect(await site.exits(1, "backup", ...take)).toMatch(/check the AWS credentials.*S3_DENIED/);
    const absent = Object.assign(new Site(endpoints.weed, ""), { url: "s3://absent/a" });
    expect(await absent.exits(1, "backup", ...take)).toMatch(/absent does not exist.*S3_NO_BUCKET/);
    await server.stop();
  });

  test.for([
    { name: "disk", path: lab.freshDirectory("data"), options: { engine: "disk" } },
    { name: "memory", path: ":memory:", options: { clock: "virtual" } },
  ])("db.backup adds recovery points that can be restored: $name", async (setup) => {
    const site = new Site(endpoints.weed, `library-${setup.name}`);
    // The application is a process of its own, because the library reads the environment.
    const script = `
      const { entry, path, options, url, keyFile } = JSON.parse(process.argv[1]);
      const db = await (await import(entry)).open(path, options);
      await db.set("a", "1");
      await db.backup(url, { keyfile: keyFile }).catch(({ code }) => console.log(code));
      await db.backup(url, { keyFile });
      await db.set("b", "2");
      await Promise.all([db.backup(url, { keyFile, keepMs: 60_000 }), db.close()]);`;
    const entry = join(repository, "dist", "index.js");
    const input = JSON.stringify({ ...setup, entry, url: site.url, keyFile });
    const args = ["--input-type=module", "-e", script, input];
    const application = lab.start(process.execPath, args, site.environment);
    expect(await outputOf(application)).toBe("BAD_CALL\n");
    const engine = setup.name as "disk" | "memory";
    expect(await site.restored({ engine }, "--key-file", keyFile)).toEqual({
      "0 a": "string -1 1",
      "0 b": "string -1 2",
    });
  });
});
