// Runs the examples of the guide to other languages against a real server, through a proxy that
// loses or replaces the replies to their writes.
import { spawnSync } from "node:child_process";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { type AddressInfo, connect, createServer } from "node:net";
import { join } from "node:path";
import { afterAll, beforeAll, describe, test } from "vitest";
import { KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import { blocksOf } from "./blocks.ts";

const PAGE = "docs/guides/other-languages.md";
/** Debian installs Go libraries as sources, which Go finds only with modules turned off. */
const ENVIRONMENT = { GO111MODULE: "off", GOPATH: "/usr/share/gocode" };
/** The number of attempts after which the examples give up. */
const ATTEMPTS = 20;

/** A Redis client, and the way to run its example. */
export interface Client {
  readonly name: string;
  /** The language of the code block. */
  readonly language: string;
  /** The command that runs a source file. */
  readonly command: readonly [string, ...string[]];
  /** The arguments with which the same program succeeds only if the client is installed. */
  readonly probe: readonly string[];
}

/** The server never receives an attempt that is rejected. It runs the others. */
type Fault = "uncertain" | "disconnect" | "silence" | { readonly rejection: string };
type Scenario = readonly [name: string, faults: readonly Fault[]];

const UNCERTAIN = "UNCERTAIN the write may or may not take effect";

const QUICK_SCENARIOS: readonly Scenario[] = [
  ["UNCERTAIN for a write that was applied", ["uncertain"]],
  ["UNCERTAIN for a write that was not applied", [{ rejection: UNCERTAIN }]],
  ["a lost connection", ["disconnect"]],
  ...["CLUSTERDOWN", "TRYAGAIN", "LOADING"].map((code): Scenario => [
    `UNCERTAIN and then ${code}`,
    ["uncertain", { rejection: `${code} try later` }],
  ]),
];

const SLOW_SCENARIOS: readonly Scenario[] = [
  ["a timeout", ["silence"]],
  ["more lost connections than the client retries", Array<Fault>(5).fill("disconnect")],
];

/** Describes a Python interpreter with redis-py. */
export function pythonClient(name: string, python: string): Client {
  return { name, language: "python", command: [python], probe: ["-c", "import redis"] };
}

function isAvailable({ name, command, probe }: Client): boolean {
  const env = { ...process.env, ...ENVIRONMENT };
  if (spawnSync(command[0], probe, { env, stdio: "ignore" }).status === 0) return true;
  const hint = `${name} is missing: run .ci/install --release`;
  if (process.env["REQUIRE_PEERS"] === "1") throw new Error(hint);
  process.stderr.write(`\nSKIPPED: ${hint}\n`);
  return false;
}

/** Starts a proxy that applies one fault to each `KV.ONCE`, until it has used all of them. */
async function startProxy(lab: Lab, serverPort: number, faults: readonly Fault[]) {
  const seen = { attempts: 0, replies: [] as string[] };
  const proxy = createServer((client) => {
    const server = connect(serverPort, "127.0.0.1");
    let pending: Fault | "none" | undefined;
    client.on("data", (request) => {
      pending = request.includes("KV.ONCE") ? (faults[seen.attempts++] ?? "none") : undefined;
      if (typeof pending === "object") client.write(`-${pending.rejection}\r\n`);
      else server.write(request);
    });
    server.on("data", (reply) => {
      if (pending !== undefined) seen.replies.push(reply.toString().trim());
      if (pending === "uncertain") client.write(`-${UNCERTAIN}\r\n`);
      else if (pending === "disconnect") client.destroy();
      else if (pending !== "silence") client.write(reply);
    });
    client.on("error", () => server.destroy()).on("close", () => server.destroy());
    server.on("error", () => client.destroy()).on("close", () => client.destroy());
  });
  lab.onClose(() => proxy.close());
  await once(proxy.listen(0, "127.0.0.1"), "listening");
  return { port: (proxy.address() as AddressInfo).port, seen };
}

/** Runs an example with only its port, token and key changed, so that runs can share a server. */
async function runExample(
  lab: Lab,
  server: KvorumServer,
  { language, command: [program, ...args] }: Client,
  faults: readonly Fault[],
  key: string = randomUUID(),
) {
  const { port, seen } = await startProxy(lab, server.port, faults);
  const { text } = blocksOf(PAGE).find((block) => block.language === language)!;
  const file = join(lab.freshDirectory(language), `example.${language}`);
  const source = text.replace("6379", String(port)).replace('"sold"', `"${key}"`);
  writeFileSync(file, source.replace("order-4711", randomUUID()));
  const example = lab.start(program, [...args, file], ENVIRONMENT);
  const { code } = await example.waitForExit();
  const stored = await server.with((connection) => connection.call("GET", key));
  return { code, output: example.output.trim(), stored: stored.text, ...seen };
}

/** Defines the tests of the examples. The slow ones wait for timeouts and for the last attempt. */
export function describeExamples(clients: readonly Client[], tests: "quick" | "all"): void {
  const scenarios = [...QUICK_SCENARIOS, ...(tests === "all" ? SLOW_SCENARIOS : [])];
  let lab: Lab;
  let server: KvorumServer;

  beforeAll(async () => {
    lab = new Lab();
    server = await KvorumServer.start(lab);
  });

  afterAll(() => lab.close());

  for (const client of clients) {
    describe.skipIf(!isAvailable(client))(`the example for ${client.name}`, () => {
      test.concurrent.for(scenarios)("writes once after %s", async ([, faults], { expect }) => {
        const forwarded = faults.filter((fault) => typeof fault === "string").length + 1;
        expect(await runExample(lab, server, client, faults)).toEqual({
          code: 0,
          output: "1",
          stored: "1",
          attempts: faults.length + 1,
          replies: Array<string>(forwarded).fill(":1"),
        });
      });

      test.concurrent("does not retry a permanent error", async ({ expect }) => {
        const key = randomUUID();
        await server.with((connection) => connection.request("SET", key, "text"));
        const run = await runExample(lab, server, client, [], key);
        expect(run).toMatchObject({ stored: "text", attempts: 1 });
        expect(run.output).toContain("not an integer");
        expect(run.code).not.toBe(0);
      });

      if (tests === "quick") return;
      test.concurrent("fails if the outcome stays unknown", async ({ expect }) => {
        const run = await runExample(lab, server, client, Array<Fault>(ATTEMPTS).fill("uncertain"));
        expect(run).toMatchObject({ stored: "1", attempts: ATTEMPTS });
        expect(run.output).toContain(UNCERTAIN);
        expect(run.code).not.toBe(0);
      });
    });
  }
}
