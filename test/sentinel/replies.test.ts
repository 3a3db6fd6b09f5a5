// Compares the replies of Kvorum's Sentinel with those of Redis's, in RESP2 and RESP3. Each side
// has a master, a replica and two Sentinels, of which only the first requires a password.
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, assert, beforeAll, describe, expect, test, vi } from "vitest";
import { freePort } from "../../bench/servers/ports.ts";
import { KvorumServer, SINGLE_NODE } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import { isInstalled, RedisServer } from "../support/redis-server.ts";
import { type Reply, show } from "../support/reply.ts";
import { RespConnection } from "../support/resp-connection.ts";

const PASSWORD = "secret";
const WAIT = { timeout: 60_000, interval: 100 };

/** The ports of a master, its replica and their Sentinels. */
interface Side {
  readonly master: number;
  readonly replica: number;
  readonly locked: number;
  readonly open: number;
}

const COMMANDS = `PING | PING a | PING a b | ROLE | ROLE a | GET a | SELECT 0 | ECHO a | HELLO
  | HELLO 4 | HELLO x | HELLO 2 other | AUTH | AUTH a | AUTH a b | AUTH a b c | AUTH default a
  | CLIENT | CLIENT other | CLIENT GETNAME | CLIENT SETNAME app | CLIENT GETNAME | CLIENT SETNAME
  | INFO sentinel | INFO other | SENTINEL | SENTINEL other | SENTINEL MYID | SENTINEL MASTERS
  | SENTINEL MASTERS a | SENTINEL MASTER | SENTINEL MASTER shop | SENTINEL MASTER other
  | sentinel get-master-addr-by-name shop | SENTINEL GET-MASTER-ADDR-BY-NAME other
  | SENTINEL REPLICAS shop | SENTINEL SLAVES shop | SENTINEL REPLICAS other
  | SENTINEL SENTINELS shop | SENTINEL SENTINELS other | SENTINEL CKQUORUM shop
  | SENTINEL CKQUORUM other | UNSUBSCRIBE | SUBSCRIBE | SUBSCRIBE +switch-master
  | SUBSCRIBE +switch-master | PSUBSCRIBE other* | PING | PING a | ROLE | SENTINEL MYID
  | UNSUBSCRIBE other | PUNSUBSCRIBE | PUNSUBSCRIBE | UNSUBSCRIBE | PING`;

const LOGIN = `PING | GET a | SENTINEL MASTERS | SUBSCRIBE a | INFO | HELLO 3 | AUTH wrong
  | AUTH other ${PASSWORD} | HELLO 3 AUTH default wrong | PING`;

/** The fields whose values must be equal. Of the others, only the position and type count. */
const EXACT = /^(name|ip|port|flags|role-reported|num-.*|quorum|master-(host|port|link-status))$/;

/** Formats a reply without the ports, IDs, versions and times that differ between any two runs. */
function normalized(reply: Reply, side: Side): string {
  const masked = ({ kind, text, items }: Reply): Reply => {
    const isRecord = items[0]?.text === "name" || items[0]?.text === "server";
    const varies = (at: number): boolean =>
      isRecord &&
      at % 2 === 1 &&
      !EXACT.test(items[at - 1]!.text) &&
      items[at - 1]!.text !== "proto";
    const mask = (item: Reply): Reply => ({ ...item, text: item.text.replace(/^[\d.]+$/, "N") });
    return { kind, text, items: items.map((item, at) => (varies(at) ? mask(item) : masked(item))) };
  };
  let text = show(masked(reply)).replaceAll(/[\da-f]{40}/g, "ID");
  for (const [name, port] of Object.entries(side)) text = text.replaceAll(`${port}`, name);
  // Redis 7.0 omits a placeholder from this error, which later versions have.
  return text.replace("HELLO <proto> AUTH", "HELLO AUTH");
}

async function transcript(side: Side, port: number, script: string): Promise<string[]> {
  const connection = await RespConnection.open(port);
  const lines: string[] = [];
  for (const line of script.split("|").map((each) => each.trim())) {
    lines.push(`${line} => ${normalized(await connection.call(...line.split(" ")), side)}`);
  }
  connection.close();
  return lines;
}

async function startRedis(lab: Lab): Promise<Side> {
  const { port: master } = await RedisServer.start(lab, ["--repl-diskless-sync-delay", "0"]);
  const replica = await RedisServer.start(lab, ["--replicaof", "127.0.0.1", `${master}`]);
  const connection = await replica.connect();
  await vi.waitUntil(async () => (await connection.send("INFO")).includes("link_status:up"), WAIT);
  connection.close();
  const [locked, open] = [await freePort(), await freePort()];
  for (const port of [locked, open]) {
    const directory = lab.freshDirectory("sentinel");
    const lines = [`port ${port}`, "bind 127.0.0.1", `dir ${directory}`];
    lines.push(`sentinel monitor shop 127.0.0.1 ${master} 1`);
    lines.push(`${port === locked ? "requirepass" : "sentinel sentinel-pass"} ${PASSWORD}`);
    writeFileSync(join(directory, "sentinel.conf"), `${lines.join("\n")}\n`);
    await lab
      .start("redis-server", [join(directory, "sentinel.conf"), "--sentinel"])
      .waitFor(/\+slave/);
  }
  return { master, replica: replica.port, locked, open };
}

async function startKvorum(lab: Lab, locked: number, open: number): Promise<Side> {
  const start = (port: number, ...more: string[]): Promise<KvorumServer> => {
    const flags = ["--sentinel-port", `${port}`, "--sentinel-name", "shop", ...more];
    return KvorumServer.start(lab, { ...SINGLE_NODE, flags });
  };
  const master = await start(locked, "--sentinel-password", PASSWORD);
  const replica = await start(open, "--join", `127.0.0.1:${master.peerPort}`, "--replica", "yes");
  return { master: master.port, replica: replica.port, locked, open };
}

describe.skipIf(!isInstalled("redis-server"))("replies equal those of Redis's Sentinel", () => {
  let lab: Lab;
  let redis: Side;
  let kvorum: Side;

  beforeAll(async () => {
    lab = new Lab();
    const [locked, open] = [await freePort(), await freePort()];
    [redis, kvorum] = await Promise.all([startRedis(lab), startKvorum(lab, locked, open)]);
    const script = `AUTH default ${PASSWORD} | SENTINEL SENTINELS shop | SENTINEL REPLICAS shop`;
    for (const side of [redis, kvorum]) {
      for (const port of [side.locked, side.open]) {
        await vi.waitFor(async () => {
          const text = (await transcript(side, port, script)).join();
          assert.match(text, /"flags" "sentinel".*"master-link-status" "ok"/);
        }, WAIT);
      }
    }
  });

  afterAll(async () => {
    await lab.close();
  });

  test.each([
    { name: "RESP2", port: "open", script: COMMANDS },
    { name: "RESP3", port: "open", script: `HELLO 3 SETNAME first | ${COMMANDS}` },
    { name: "AUTH", port: "locked", script: `${LOGIN} | AUTH ${PASSWORD} | ${COMMANDS}` },
    {
      name: "HELLO with AUTH",
      port: "locked",
      script: `${LOGIN} | HELLO 3 AUTH default ${PASSWORD} | ${COMMANDS}`,
    },
  ] as const)("$name", async ({ port, script }) => {
    const expected = await transcript(redis, redis[port], script);
    expect(await transcript(kvorum, kvorum[port], script)).toEqual(expected);
  });
});
