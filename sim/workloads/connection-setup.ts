// Clients that reconnect eagerly to a restarting server, send their setup commands without checking
// the replies, and wait until it is ready. A connection that is still open must then have its
// state.
import { textOf } from "../../src/resp/reply-reader.ts";
import type { CheckResult, Finding } from "../checkers/history.ts";
import type { InvariantName } from "../invariants/names.ts";
import { allSucceeded, type WorkloadClient } from "./client.ts";
import { printReply } from "./version-history.ts";
import type { Workload } from "./workload.ts";

/** How long a client tries to reach a server that is down, and then waits until it is ready. */
const PATIENCE_MS = 3_000;
const POLL_MS_MAX = 30;
/** A simulated node with a fast disk loads its data within a few milliseconds. */
const RECONNECT_MS_MAX = 4;

interface Setup {
  readonly command: readonly string[];
  /** The commands that show the state, and a pattern for their replies. */
  readonly probe: readonly (readonly string[])[];
  readonly expected: RegExp;
}

const INFO = [["CLIENT", "INFO"]];
const SETUPS: readonly Setup[] = [
  { command: ["SELECT", "3"], probe: INFO, expected: / db=3 / },
  { command: ["CLIENT", "SETNAME", "app"], probe: INFO, expected: / name=app / },
  { command: ["CLIENT", "TRACKING", "ON"], probe: [["CLIENT", "GETREDIR"]], expected: /^0$/ },
  { command: ["KV.CONSISTENCY", "quorum"], probe: [["KV.CONSISTENCY"]], expected: /^quorum$/ },
  { command: ["SUBSCRIBE", "setup"], probe: [["PING"]], expected: /^\[pong/ },
  { command: ["MULTI"], probe: [["PING"]], expected: /^QUEUED$/ },
  {
    command: ["WATCH", "setup"],
    probe: [...INFO, ["MULTI"], ["EXEC"]],
    expected: / watch=1 /,
  },
];

export class ConnectionSetupWorkload implements Workload {
  readonly name = "connection setup";
  readonly rule: InvariantName = "connections keep the state that their clients set";
  readonly #findings: Finding[] = [];
  /** The hosts that a client has waited for since they were last up. One wait limits the cost. */
  readonly #awaited = new Set<string>();
  #checked = 0;

  async step(client: WorkloadClient): Promise<number> {
    const own = await this.#connectEarly(client);
    if (own === null) return 1;
    const { command, probe, expected } = client.random.pick(SETUPS);
    const [setup, isReady] = await Promise.all([own.send(command), whenReady(own)]);
    const { replies } = isReady ? await own.send(...probe) : { replies: null };
    own.disconnect();
    // An error shows no state. After a failed WATCH, it is the right reply to EXEC.
    if (replies === null || replies.some(({ kind }) => kind === "error")) return 2;
    this.#checked++;
    const shown = replies.map(printReply).join(" ");
    if (!expected.test(shown)) {
      const text = `${command.join(" ")} got ${textOf(setup.replies?.[0])}, and then: ${shown}`;
      this.#findings.push({ rule: "a connection continued without its state", text });
    }
    return 3;
  }

  /** The workload stores nothing. */
  readAll(): Promise<void> {
    return Promise.resolve();
  }

  check(): CheckResult[] {
    return [{ checkedCount: this.#checked, findings: this.#findings, undecided: [] }];
  }

  /** Connects to a server that is down as soon as its port opens, or else to any server. */
  async #connectEarly(client: WorkloadClient): Promise<WorkloadClient | null> {
    const servers = client.servers();
    const all = await Promise.all(servers.map((each) => client.connectAnother(each, 1)));
    for (const [at, each] of all.entries()) {
      if (each !== null) this.#awaited.delete(servers[at]!.host);
      each?.disconnect();
    }
    const down = servers.find(({ host }, at) => all[at] === null && !this.#awaited.has(host));
    if (down === undefined) return client.connectAnother();
    this.#awaited.add(down.host);
    for (const endMs = client.nowMs() + PATIENCE_MS; client.nowMs() < endMs;) {
      const own = await client.connectAnother(down, RECONNECT_MS_MAX);
      if (own !== null) return own;
    }
    return null;
  }
}

/** Resolves with whether the server has answered a PING before the connection closed. */
async function whenReady(own: WorkloadClient): Promise<boolean> {
  for (const endMs = own.nowMs() + PATIENCE_MS; own.nowMs() < endMs;) {
    const result = await own.send(["PING"]);
    if (result.replies === null || allSucceeded(result)) return result.replies !== null;
    await own.sleep(own.random.between(1, POLL_MS_MAX));
  }
  return false;
}
