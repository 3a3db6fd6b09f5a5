// Sends worst-case inputs to the leader of a three-node cluster. Checks that it remains the leader,
// and measures how long other clients wait, in CPU time of the event loop.
import { readFileSync } from "node:fs";
import { setTimeout as pause } from "node:timers/promises";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { bulkArray } from "../../src/resp/testing/encoding.ts";
import { ProcessCluster } from "../support/process-cluster.ts";
import { Lab } from "../support/lab.ts";
import { timeLimit } from "../support/time-limit.ts";
import {
  briefInputs,
  type ExpensiveInput,
  longBlockingInputs,
  type CommandArgs,
  uninterruptedInputs,
} from "./expensive-inputs.ts";
import { expensiveSearches } from "./expensive-searches.ts";

const BLOCKED_MS_MAX = 100;
const ELECTION_TIMEOUT_MS = 500;
const NODE_INDEXES = [0, 1, 2];
const END = "the-end\r\n";
const SHOWN_BYTES = 200;
/**
 * The long-blocking cases that always run: a write that all nodes apply, and a read that runs only
 * on the leader.
 */
const ALWAYS_RUN = new Set(["ZADD", "SUNION"]);
const IS_MEASURING = process.env["KVORUM_TEST_HOLDING"] === "1";

let lab: Lab;
let cluster: ProcessCluster;

/** Encodes the commands, followed by a PING whose reply marks the end. */
function bytesOf(lines: readonly CommandArgs[]): Buffer {
  return Buffer.from(`${lines.map(bulkArray).join("")}PING ${END}`, "latin1");
}

/**
 * Returns only the start of the replies, because parsing them all would delay the PINGs of this
 * process.
 */
async function send(place: number, bytes: Buffer): Promise<string> {
  const { socket } = await cluster.connect(place);
  socket.removeAllListeners("data");
  let [head, tail] = ["", ""];
  await new Promise<void>((resolve, reject) => {
    socket.on("close", () => reject(new Error(`closed after ${head}`)));
    socket.on("data", (more: Buffer) => {
      head ||= more.toString("latin1", 0, SHOWN_BYTES);
      tail = (tail + more.subarray(-END.length).toString("latin1")).slice(-END.length);
      if (tail === END) resolve();
    });
    socket.write(bytes);
  });
  socket.destroy();
  return head;
}

async function settle(): Promise<void> {
  for (const place of NODE_INDEXES) await cluster.untilCaughtUp(place);
}

/**
 * Returns the most CPU time that a node's event loop used while one PING was waiting, in
 * milliseconds.
 */
async function longestBlockMs(place: number, state: { readonly isOver: boolean }): Promise<number> {
  const path = `/proc/${cluster.nodes[place]!.program.pid}/schedstat`;
  const workedMs = (): number => Number.parseInt(readFileSync(path, "latin1"), 10) / 1e6;
  const connection = await cluster.connect(place);
  let longestMs = 0;
  while (!state.isOver) {
    const beforeMs = workedMs();
    await connection.call("PING");
    longestMs = Math.max(longestMs, workedMs() - beforeMs);
    await pause(5);
  }
  connection.close();
  return Math.round(longestMs);
}

interface Outcome {
  readonly reply: string;
  readonly blockedMs: number;
  readonly keptLeadership: boolean;
}

async function run({ what, given, lines }: ExpensiveInput): Promise<Outcome> {
  const before = [["FLUSHALL"], ["FUNCTION", "FLUSH"], ...(given?.() ?? [])];
  expect(await send(await cluster.leader(), bytesOf(before))).not.toMatch(/^-/m);
  const bytes = bytesOf(lines());
  await settle();
  const leader = await cluster.leader();
  const term = await cluster.field(leader, "term");
  expect(term).not.toBe("");
  const state = { isOver: false };
  const holds = Promise.all(NODE_INDEXES.map((place) => longestBlockMs(place, state)));
  let reply: string;
  try {
    reply = await send(leader, bytes);
    // A deposed leader detects the new term when it tries to write.
    await cluster.send(leader, "SET", "after", "1");
    await settle();
  } finally {
    state.isOver = true;
  }
  const blockedMs = Math.max(...(await holds));
  const keptLeadership = term === (await cluster.field(leader, "term"));
  if (IS_MEASURING)
    process.stdout.write(`${what}: ${blockedMs} ms${keptLeadership ? "" : ", an election"}\n`);
  return { reply, blockedMs, keptLeadership };
}

describe.skipIf(process.platform !== "linux")("on the leader of three nodes", () => {
  beforeAll(async () => {
    lab = new Lab("disk");
    cluster = await ProcessCluster.start(lab, { nodes: NODE_INDEXES.length, fsync: "no" });
  });

  afterAll(() => lab.close());

  test.each([...briefInputs, ...expensiveSearches, ...uninterruptedInputs])(
    "$what blocks no node for long and causes no election",
    async (input) => {
      const limitMs = uninterruptedInputs.includes(input) ? ELECTION_TIMEOUT_MS : BLOCKED_MS_MAX;
      const { reply, blockedMs, keptLeadership } = await run(input);
      expect(reply).not.toMatch(/^-/);
      expect(blockedMs).toBeLessThan(timeLimit(limitMs));
      expect(keptLeadership).toBe(true);
    },
  );

  test("a script that writes forever is aborted and causes no election", async () => {
    const source = `local words = {}
      for round = 1, math.huge do
        for at = 1, 4000 do words[at] = round .. ':' .. at end
        redis.call('MSET', unpack(words))
      end`;
    const { reply, keptLeadership } = await run({
      what: "EVAL",
      lines: () => [["EVAL", source, "0"]],
    });
    expect(reply).toContain(
      "it writes so much data that the leader would be unresponsive for too long",
    );
    expect(keptLeadership).toBe(true);
    for (const place of NODE_INDEXES) expect(await cluster.send(place, "EXISTS", "1:1")).toBe(":0");
  });

  // Running all cases takes minutes, so that happens only for measurements.
  const holding = longBlockingInputs.filter(({ what }) => IS_MEASURING || ALWAYS_RUN.has(what));
  test.each(holding)("$what completes and causes no election", async (input) => {
    const { reply, keptLeadership } = await run(input);
    expect(reply).not.toMatch(/^-/);
    expect(keptLeadership).toBe(true);
    for (const place of NODE_INDEXES) expect(await cluster.send(place, "GET", "after")).toBe('"1"');
  });
});
