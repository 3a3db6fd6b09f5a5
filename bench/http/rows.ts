// The requests of the HTTP benchmark, and the data that they read.
import { valueOf } from "../load/keys.ts";

export interface Row {
  readonly name: string;
  readonly method: string;
  readonly path: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: Buffer;
  readonly hasJsonBody?: boolean;
}

const times = <T>(length: number, make: (at: number) => T): T[] =>
  Array.from({ length }, (_, at) => make(at));
const VALUES = { "100 B": valueOf(100, 0), "1 MB": valueOf(1_000_000, 0) };
const GETS = times(100, (at) => ["GET", `key:${at}`]);
const SETS = times(100, (at) => ["SET", `written:${at}`, valueOf(100, at)]);
/** The official client asks for base64 by default. */
const UPSTASH = { authorization: "Bearer token", "upstash-encoding": "base64" };

/** The commands that write the data. */
export const DATA: readonly (readonly string[])[] = [
  ...Object.entries(VALUES).map(([size, value]) => ["SET", size, value]),
  ...times(100, (at) => ["SET", `key:${at}`, valueOf(100, at)]),
  ["RPUSH", "list", ...times(1000, (at) => valueOf(20, at))],
  ["HSET", "hash", ...times(500, (at) => [`field:${at}`, valueOf(20, at)]).flat()],
  ["ZADD", "zset", ...times(500, (at) => [`${at}`, `member:${at}`]).flat()],
];

function post(name: string, path: string, json: unknown): Row {
  const body = Buffer.from(JSON.stringify(json));
  const headers = path.startsWith("/upstash") ? UPSTASH : {};
  return { name, method: "POST", path, headers, body, hasJsonBody: true };
}

function commandRows(name: string, ...command: string[]): Row[] {
  return [
    post(`HTTP: ${name}`, "/v1/command", { command }),
    post(`Upstash: ${name}`, "/upstash", command),
  ];
}

function batchRows(name: string, commands: string[][]): Row[] {
  return [
    post(`HTTP: batch of ${name}`, "/v1/batch", { commands }),
    post(`Upstash: pipeline of ${name}`, "/upstash/pipeline", commands),
  ];
}

function keyRow(name: string, key: string): Row {
  return { name: `HTTP: GET key, ${name}`, method: "GET", path: `/v1/keys/${encodeURI(key)}` };
}

function valueRows(size: keyof typeof VALUES): Row[] {
  const value = VALUES[size];
  return [
    keyRow(size, size),
    { name: `HTTP: PUT key, ${size}`, method: "PUT", path: "/v1/keys/k", body: Buffer.from(value) },
    ...commandRows(`GET, ${size}`, "GET", size),
    ...commandRows(`SET, ${size}`, "SET", "k", value),
  ];
}

export const ROWS: readonly Row[] = [
  { name: "HTTP: readyz", method: "GET", path: "/readyz" },
  ...valueRows("100 B"),
  keyRow("list of 1,000", "list"),
  keyRow("hash of 500", "hash"),
  keyRow("sorted set of 500", "zset"),
  ...commandRows("LRANGE of 1,000", "LRANGE", "list", "0", "-1"),
  ...commandRows("HGETALL of 500", "HGETALL", "hash"),
  post("HTTP: transaction of INCR and LRANGE of 1,000", "/v1/transaction", {
    commands: [
      ["INCR", "count"],
      ["LRANGE", "list", "0", "-1"],
    ],
  }),
  ...batchRows("100 GETs", GETS),
  ...batchRows("100 SETs", SETS),
  // These come last, because the snapshots that they cause would add to the next rows.
  ...valueRows("1 MB"),
];
