// The costs of single features: JSON, HTTP, deliveries, the change feed, I/O threads and engines.
import { Agent, get, type IncomingMessage } from "node:http";
import { once } from "node:events";
import { text } from "node:stream/consumers";
import { keyOf, valueOf } from "../load/keys.ts";
import { type Call, closedLoop } from "../load/loops.ts";
import { type Driver, type Sample, warm } from "../measure.ts";
import { mainThreadSeconds } from "../proc.ts";
import type { Fixture, Run, Scenario, Server } from "../run.ts";
import {
  CLIENTS,
  commands,
  DEPTH,
  GET,
  loadBatches,
  loadKeys,
  SET,
  VALUE_BYTES,
} from "./commands.ts";
import { type Delivery, openDelivery } from "./queues.ts";

const DOCUMENTS = 1_000;
const FIELDS = 250;
const FIELD_BYTES = 27;
const fixture: Fixture = { fsync: "no", load: loadKeys };

function loadDocuments({ port }: Server, run: Run): Promise<void> {
  const fields = Array.from({ length: FIELDS }, (_, at) => [
    `field${at}`,
    valueOf(FIELD_BYTES, at),
  ]);
  const json = JSON.stringify(Object.fromEntries(fields));
  return loadBatches(port, run.scaled(DOCUMENTS), (keys) =>
    keys.map((key) => ["JSON.SET", keyOf(key), "$", json]),
  );
}

async function openHttp({ cluster }: Server): Promise<Driver> {
  const agent = new Agent({ keepAlive: true });
  const url = `${cluster!.url(0)}/v1/keys/${keyOf(0)}`;
  const calls = new Array<Call>(CLIENTS).fill(async () => {
    const [response] = (await once(get(url, { agent }), "response")) as [IncomingMessage];
    const body = await text(response);
    if (body !== valueOf(VALUE_BYTES, 0)) throw new Error(`a wrong response: ${body}`);
  });
  return { run: (ms, latencies) => closedLoop(calls, ms, latencies), close: () => agent.destroy() };
}

function delivery(name: string, title: string, spec: Delivery, peers: "redis"[]): Scenario {
  return warm({ name, title, fixture, peers, open: (server) => openDelivery(server, spec) });
}

/** Compares two values of a flag. */
function setting(flag: string, ...values: string[]): Scenario[] {
  const variants = Object.fromEntries(
    values.map((value) => [value, { flags: [`--${flag}`, value] }]),
  );
  const count = async (server: Server): Promise<Sample> => ({
    "main thread µs": mainThreadSeconds(server.pids()[0]!) * 1e6,
  });
  return commands({ fixture: { ...fixture, variants }, count, turnMs: 500 }, [
    [`${flag}-get`, `\`GET\`, by \`--${flag}\``, GET],
    [`${flag}-set`, `\`SET\`, pipelined, by \`--${flag}\``, { ...SET, depth: DEPTH }],
  ]);
}

export const featureScenarios: readonly Scenario[] = [
  warm({ name: "http-get", title: "Reading a key over HTTP", fixture, open: openHttp }),
  delivery(
    "publish",
    "`PUBLISH` to 100 subscribers",
    { send: "PUBLISH news x", subscribe: "SUBSCRIBE news", receivers: 100 },
    ["redis"],
  ),
  delivery(
    "blpop",
    "Waking a blocked `BLPOP`",
    { send: "RPUSH list x", receive: "BLPOP list 0", receivers: 1 },
    ["redis"],
  ),
  delivery(
    "delay",
    "A stream entry with a delay of 20 ms",
    {
      send: "XADD delayed DELAY 20 * f v",
      subscribe: "XGROUP CREATE delayed g 0 MKSTREAM",
      receive: "XREADGROUP GROUP g c BLOCK 0 NOACK STREAMS delayed >",
      receivers: 1,
    },
    [],
  ),
  ...commands({ fixture: { fsync: "no", load: loadDocuments }, peers: ["kvrocks"] }, [
    [
      "json",
      "`JSON.SET` of one field in 10 KB, pipelined",
      {
        keys: DOCUMENTS,
        depth: DEPTH,
        operation: (key, at) => [
          ["JSON.SET", keyOf(key), `$.field${at % FIELDS}`, `"${valueOf(FIELD_BYTES, at)}"`],
        ],
      },
    ],
  ]),
  ...setting("changefeed-retention", "0", "1gb"),
  ...setting("io-threads", "0", "1"),
  ...setting("engine", "memory", "disk"),
];
