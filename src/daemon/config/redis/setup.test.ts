// Tests how the files and flags of Redis become settings, starting from the command line.
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { Command } from "commander";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { EMPTY_MEMBER_LIST } from "../../../cluster/membership/member-list.ts";
import { encodeCacheFile } from "../../../cluster/membership/member-list-cache.ts";
import { resolveServerConfig, type ServerConfig } from "../server-config.ts";
import { addServerFlags, gatherSettings, plainValues } from "../setting-sources.ts";
import { rejectRedisData } from "./data-files.ts";

const root = mkdtempSync(join(tmpdir(), "redis-conf-"));
// The repository has a default data directory after `npm start`.
const repository = process.cwd();
beforeAll(() => process.chdir(root));
afterAll(() => {
  process.chdir(repository);
  rmSync(root, { recursive: true });
});

const TLS = "tls-port 6380\ntls-cert-file c\ntls-key-file k\ntls-ca-cert-file a";

function write(name: string, text = ""): string {
  const path = join(root, name);
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, text);
  return path;
}

async function parse(
  args: string[],
  environment = {},
  isRedisServer = false,
): Promise<ServerConfig> {
  const command = new Command().exitOverride().configureOutput({ writeErr: () => {} });
  addServerFlags(command);
  const flags = command.parse(args, { from: "user" }).opts();
  const { values, redis } = await gatherSettings(flags, environment, isRedisServer);
  return { ...resolveServerConfig(plainValues(values)), redis };
}

function load(text: string, flags = ""): Promise<ServerConfig> {
  return parse([write("redis.conf", `dir '${root}'\n${text}`), ...(flags.match(/\S+/g) ?? [])]);
}

test.each([
  ["  # it's\r\nPORT\t7000\r\nMaxMemory 1GB\r\n", "", { port: 7000, maxMemoryBytes: 2 ** 30 }],
  [String.raw`requirepass "a \"#\x41\xc3\xbc"`, "", { password: 'a "#Aü' }],
  ['requirepass a\nrequirepass ""', "", { password: "" }],
  ["appendonly yes\nappendfsync everysec", "", { fsync: "always" }],
  ["appendfsync no", "--appendonly no --save", { fsync: "always" }],
  ["fsync no\nappendfsync everysec", "", { fsync: "no" }],
  ["appendfsync always", "--APPENDFSYNC=everysec", { fsync: "everysec" }],
  ["bind 127.0.0.1 -192.0.2.99", "", { bind: ["127.0.0.1"] }],
  ["", "--bind 127.0.0.2 -2001:db8::1 --save 60 1 --port 1", { bind: ["127.0.0.2"], port: 1 }],
  ["bind *\nrequirepass a\ncluster-secret b\nannounce h", "", { bind: ["0.0.0.0"] }],
  [`${TLS}\nport 0`, "", { port: 6380, tls: { authClients: true } }],
  [`${TLS}\nport 6379`, "", { port: 6380, tls: { clients: { key: join(root, "k") } } }],
  [TLS, "--port 7000 --tls-auth-clients optional", { port: 7000, tls: { authClients: false } }],
  ["cluster-port 16379\nloglevel WARNING", "", { clusterPort: 0, logLevel: "warn" }],
  ["slave-announce-ip h\ncluster-announce-ip i", "", { announce: "h" }],
  ["replica-announce-ip h", "--cluster-announce-ip i", { announce: "i" }],
  ['replica-announce-ip ""\nreplica-announce-port 0', "", { announce: "127.0.0.1" }],
  ["replica-announce-port 1", "--announce h:2", { mappedPorts: { client: 2 } }],
  ["cluster-announce-port 1\ncluster-announce-tls-port 2", "", { mappedPorts: { client: 1 } }],
  [`${TLS}\ncluster-announce-tls-port 2`, "", { mappedPorts: { client: 2 } }],
  ["cluster-announce-bus-port 3", "", { mappedPorts: { peer: 3 } }],
  ["", "", { isStandalone: false }],
  ["cluster-enabled no", "", { isStandalone: true }],
  ["", "--cluster-enabled no", { isStandalone: true }],
  ["cluster-enabled no", "--cluster-enabled auto", { isStandalone: false }],
  ["enable-debug-command local", "", { debugCommands: false }],
  ["", "--masterauth --x7 --port 1", { port: 1 }],
  ["bind *\nprotected-mode no", "", { isUnprotected: true }],
  ["lua-time-limit 0", "", { parameters: new Map([["busy-reply-threshold", "3600000"]]) }],
  ["", "--slowlog-max-len 1000000", { parameters: new Map([["slowlog-max-len", "100000"]]) }],
  ["hz 1\nsave 1 1\nsave 2 2", "", { redis: { ignored: ["hz", "save"] } }],
  ["daemonize yes", "", { redis: { background: null } }],
  ["pidfile p", "--daemonize yes", { redis: { background: { pidFile: join(root, "p") } } }],
  ["", "--user a on -@all -hset", { redis: { users: [{ rules: ["on", "-@all", "-hset"] }] } }],
])("translates %j %s", async (text, flags, expected) => {
  expect(await load(text, flags)).toMatchObject(expected);
});

test.each([
  ['rename-command FLUSHALL ""', /conf:2: rename-command: .*-flushall/],
  ["unixsocket /s\nreplicaof h 1\ncluster-enabled yes", /bind.*\n.*import.*\n.*--redirect/],
  ["requirpass a", 'Did you mean "requirepass"?'],
  ["requirepass a b", "exactly one value"],
  ['requirepass "a', "conf:2: unbalanced quotes"],
  [String.raw`requirepass "\xff"`, "not valid UTF-8"],
  ["port 0", "without a TCP port"],
  ["tls-port 1", "tls-cert-file"],
  ["tls-cert-file c\ntls-key-file k", "also set `tls-port`"],
  ["tls-replication yes", "tls-ca-cert-file"],
  [`${TLS}\ntls-protocols TLSv1.3`, "TLS proxy"],
  ["bind * -::*\nprotected-mode no\nannounce h\njoin a", "requires a client password"],
  ["user a on -flushal", "conf:2: invalid rule '-flushal'"],
  ["user a on db=1", "cannot be limited to some databases"],
  ["user a on\nuser a off", "defined twice"],
  ["requirepass new\nuser default on >old", "does not accept requirepass"],
  ["databases 17", "always has 16 databases"],
  ["locale-collate de_DE.UTF-8", "by their bytes"],
  ["stream-idmp-duration 3600", "XCFGSET"],
  ["loadmodule redisbloom.so", "cannot load modules"],
  ["loadmodule redisearch.so MINSTEMLEN 2", "conf:2: search-min-stem-len"],
  ["loadmodule redisearch.so UNHEARD_OF 1", "Unknown directive"],
  ["aclfile missing", "cannot read"],
  ["include missing", "cannot read"],
  ["include redis.conf", "includes itself"],
])("rejects %j", async (text, error) => {
  await expect(load(text)).rejects.toThrow(error);
});

test("includes files in place and in alphabetical order", async () => {
  write("conf.d/2.conf", "port 2\nmaxclients 2");
  write("conf.d/1.conf", "port 1\nrequirepass one");
  const config = await load("port 9\ninclude conf.*/*.conf\ninclude none/*\nmaxclients 3");
  expect(config).toMatchObject({ port: 2, password: "one", clientsMax: 3 });
});

test("an empty flag removes an earlier value", async () => {
  const empty = ["requirepass", "tls-cert-file", "tls-key-file"].flatMap((name) => [
    `--${name}`,
    "",
  ]);
  expect(await parse(["--requirepass", "a", ...empty])).toMatchObject({ password: "", tls: null });
});

test("an included file overrides only the flags before it", async () => {
  const file = write("limits.conf", "maxmemory 1\nmaxclients 1");
  const config = await parse(["--maxmemory", "2", "--include", file, "--maxclients", "2"]);
  expect(config).toMatchObject({ maxMemoryBytes: 1, clientsMax: 2 });
});

test.each([
  ["loadmodule /m/redisearch.so NOGC MAXSEARCHRESULTS 10000 DEFAULT_DIALECT 2", ""],
  ["loadmodule libsearch.so --reader-threads 8\nsearch-timeout 5\nsearch-default-dialect 2", ""],
  ["", "--loadmodule redisearch.so --search.writer-threads 2 --search-default-dialect 2"],
])("accepts the search module, and takes its dialect from %j %s", async (text, flags) => {
  expect([...(await load(text, flags)).parameters]).toEqual([["search-default-dialect", "2"]]);
});

test("warns about persistence and databases", async () => {
  const { redis } = await parse(["--save", "", "--databases", "4"]);
  expect(redis?.differences.join()).toMatch(/survives a restart.*16 databases/);
});

test.each([
  ["--appendonly no", {}, true],
  ["--appendonly yes", {}, false],
  ["--save 60 1", {}, false],
  ["--dir .", {}, false],
  ["--join 127.0.0.1:17000", {}, false],
  ["--bootstrap-expect 1", {}, false],
  ["--import-redis-data yes", {}, false],
  ["--port 7000", { KVORUM_DATA: root }, false],
  ["--port 7000", { KVORUM_DEFAULT_DATA: root }, false],
])('`redis-server --save "" %s` with %j has temporary data: %s', async (flags, env, expected) => {
  const { redis } = await parse(["--save", "", ...flags.split(" ")], env, true);
  expect(redis?.isTemporary).toBe(expected);
});

test('`redis-server --save ""` does not abandon the data of an earlier release', async () => {
  onTestFinished(() => process.chdir(root));
  process.chdir(dirname(dirname(write("earlier/data/kvorum.json"))));
  await expect(parse(["--save", ""], {}, true)).rejects.toThrow("Add --data ./data to use it");
});

test("a file overrides the defaults of an image, but does not abandon a node's data", async () => {
  const [usual, named] = [join(root, "usual"), join(root, "named")];
  const image = { KVORUM_DEFAULT_DATA: usual, KVORUM_DEFAULT_BIND: "0.0.0.0" };
  const config = write("image.conf", `dir '${named}'\nbind 127.0.0.1`);
  expect(await parse([], image)).toMatchObject({ data: usual, bind: ["0.0.0.0"] });
  expect(await parse([config], image)).toMatchObject({ data: named, bind: ["127.0.0.1"] });
  expect((await gatherSettings({ config }, image)).warnings.join()).toMatch(/only to loopback/);
  write("usual/kvorum.json");
  await expect(parse([config], image)).rejects.toThrow(`the node's data is in ${usual}`);
  expect((await parse([config, "--dir", named], image)).data).toBe(named);
  write("named/kvorum.json");
  expect((await parse([config], image)).data).toBe(named);
});

test("a member of a cluster needs its secrets even without --join", async () => {
  const members = [1, 2].map((id) => ({ id, host: "h", peerPort: id }));
  const list = { ...EMPTY_MEMBER_LIST, version: 1, lastId: 2, members };
  writeFileSync(write("member/addresses.json"), encodeCacheFile(list));
  await expect(load("dir member\nbind *\nrequirepass a")).rejects.toThrow("a cluster secret");
});

test("quotes in an ACL file are part of the password", async () => {
  write("users.acl", 'user a on >"b\r\n');
  expect((await load("aclfile users.acl")).redis?.users?.[0]?.rules).toEqual(["on", '>"b']);
});

test("the environment overrides the file, and a Redis flag overrides both", async () => {
  const args = [write("order.conf", "port 1\nloglevel debug"), "--loglevel warning"];
  const config = await parse(args, { KVORUM_PORT: "2", KVORUM_LOG_LEVEL: "error" });
  expect(config).toMatchObject({ port: 2, logLevel: "warn" });
});

test("Kvorum's own flags and TOML files keep their meaning", async () => {
  const args = ["--config", write("own.conf", "# a\nport = 0"), "--requirepass", "--dir"];
  const config = await parse([...args, "--cluster-port=5", "--bind", "127.0.0.1, ::1"]);
  expect(config).toMatchObject({ port: 0, password: "--dir", clusterPort: 5, redis: null });
});

test("an ignored flag cannot swallow the file", async () => {
  const file = write("late.conf", "requirepass a");
  expect((await parse(["--hz", "1", file])).password).toBe("a");
  await expect(parse(["--tls-protocols", "TLSv1.2", file])).rejects.toThrow("Invalid value");
  await expect(parse(["--loadmodule", "rejson.so", file])).rejects.toThrow("Invalid value");
  await expect(parse(["--save", "", file])).rejects.toThrow("--save: Invalid value");
});

test("names the file that Redis would load, unless the node has data", async () => {
  const check = async (flags = ""): Promise<void> =>
    rejectRedisData(await load("dir old\ndbfilename my.rdb", flags));
  await check();
  write("old/my.rdb");
  write("old/appendonlydir/appendonly.aof.manifest");
  await expect(check("--appendonly no")).rejects.toThrow(/kvorum import .*my\.rdb/);
  await expect(check("--appendonly yes")).rejects.toThrow(/kvorum import .*\.manifest/);
  await expect(check("--join h:1")).rejects.toThrow("Move Redis's files away");
  write("old/kvorum.json");
  await check();
});
