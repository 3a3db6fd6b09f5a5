// Tests pipelining clients during leader changes. The commands of one connection must take effect
// in the order in which they were sent, and each at most once.
import { setTimeout as pause } from "node:timers/promises";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { Lab } from "../support/lab.ts";
import { type Reply, show } from "../support/reply.ts";
import { encode, RespConnection } from "../support/resp-connection.ts";
import { ProcessCluster } from "../support/process-cluster.ts";
import { readerAt } from "./reader.ts";

const ROUNDS = 2;
const SEND_EVERY_MS = 1;
const SETTLE_MS = 200;
const TOKEN_CHARACTERS = 7;
const TOKENS = new RegExp(`.{1,${TOKEN_CHARACTERS}}`, "g");
const READ_EVERY = 5;

/** A connection that appends numbered tokens to its own key, and periodically reads the key. */
class Streamer {
  readonly key: string;
  readonly #connection: RespConnection;
  /** For each command that was sent, whether it was a read. */
  readonly #reads: boolean[] = [];
  #tokens = 0;
  #stopped = false;
  readonly #sending: Promise<void>;

  private constructor(key: string, connection: RespConnection) {
    this.key = key;
    this.#connection = connection;
    this.#sending = this.#send();
  }

  static async open(key: string, port: number): Promise<Streamer> {
    return new Streamer(key, await RespConnection.open(port));
  }

  /** Waits for all replies, and returns any violations in the replies or in the final value. */
  async finish(get: (key: string) => Promise<string | null>): Promise<string[]> {
    this.#stopped = true;
    await this.#sending;
    const replies = await this.#connection.readMany(this.#reads.length);
    this.#connection.close();
    const stored = ((await get(this.key)) ?? "").match(TOKENS) ?? [];
    let sent = 0;
    let done = 0;
    for (const [index, reply] of replies.entries()) {
      const own = this.#reads[index]! ? null : token(sent++);
      const isThere = stored[done] === own;
      if (isThere) done++;
      if (!isConsistent(reply, own === null ? "read" : isThere, done * TOKEN_CHARACTERS)) {
        return [`${this.key}: reply ${index} is ${show(reply)}, with ${done} tokens stored`];
      }
    }
    if (replies.at(-1)?.kind === "error") return [`${this.key}: still refused at the end`];
    return done === stored.length ? [] : [`${this.key}: wrong order at the end`];
  }

  async #send(): Promise<void> {
    while (!this.#stopped && !this.#connection.isClosed) {
      const isRead = this.#reads.length % READ_EVERY === READ_EVERY - 1;
      this.#reads.push(isRead);
      const command = isRead ? ["GET", this.key] : ["APPEND", this.key, token(this.#tokens++)];
      this.#connection.write(encode(command));
      await pause(SEND_EVERY_MS);
    }
  }
}

/**
 * Returns whether a reply is consistent with the stored value. CLUSTERDOWN and UNCERTAIN are
 * allowed, because a stalled disk can make an election outlast the nodes' timeouts. Other tests
 * check how long an election takes.
 *
 * @param effect For a write, whether its token is stored at the expected position.
 */
function isConsistent(reply: Reply, effect: boolean | "read", bytes: number): boolean {
  if (reply.kind === "error") {
    if (reply.text.startsWith("CLUSTERDOWN")) return effect !== true;
    return reply.text.startsWith("UNCERTAIN") && effect !== "read";
  }
  return effect === "read" ? reply.text.length === bytes : effect && Number(reply.text) === bytes;
}

function token(number: number): string {
  return `${String(number).padStart(TOKEN_CHARACTERS - 1, "0")},`;
}

describe("a connection that does not wait for replies", () => {
  let lab: Lab;
  let cluster: ProcessCluster;

  beforeAll(async () => {
    lab = new Lab("disk");
    cluster = await ProcessCluster.start(lab, { formation: "join" });
  });

  afterAll(async () => {
    await lab.close();
  });

  test.each(["kill", "stop", "pause"] as const)(
    "has its commands executed in order after a %s of the leader",
    { timeout: 120_000 },
    async (fault) => {
      for (let round = 0; round < ROUNDS; round++) {
        const leader = await cluster.leaseholder();
        const others = cluster.others(leader);
        const homes = fault === "pause" ? cluster.others() : others;
        const streamers = await Promise.all(
          [...homes, ...homes].map((index, number) =>
            Streamer.open(`${fault}:${round}:${number}`, cluster.nodes[index]!.port),
          ),
        );
        await pause(SETTLE_MS);
        if (fault === "pause") cluster.pause(leader);
        else await cluster[fault](leader);
        await cluster.leaseholder(leader);
        await pause(SETTLE_MS);
        if (fault === "pause") cluster.resume(leader);
        else await cluster.restart(leader);
        await cluster.untilHealthy();
        const get = await readerAt(cluster, leader);
        const found = await Promise.all(streamers.map((streamer) => streamer.finish(get)));
        expect(found.flat()).toEqual([]);
      }
    },
  );
});
