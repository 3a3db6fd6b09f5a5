// Runs SCAN while keys are created and deleted. Every key that exists throughout a scan must be
// returned.
import type { InvariantName } from "../invariants/names.ts";
import type { Finding, CheckResult } from "../checkers/history.ts";
import { type WorkloadClient, plainReply } from "./client.ts";
import type { Workload } from "./workload.ts";

/** The number of keys that are never deleted. */
const STABLE_KEYS = 40;
/** The highest number of a key that is repeatedly created and deleted. */
const TRANSIENT_KEYS = 60;

/** A value may be larger than a WAL segment. */
const LARGE_BYTES_MAX = 60_000;

export class ScanWorkload implements Workload {
  readonly name = "scan";
  readonly rule: InvariantName = "scans return all existing keys";
  readonly #stable = Array.from({ length: STABLE_KEYS }, (_, at) => `stays:${at}`);
  readonly #findings: Finding[] = [];
  readonly #largeFraction: number;
  #scans = 0;

  /** @param largeFraction The fraction of values that are large, from 0 to 1. */
  constructor(largeFraction: number) {
    this.#largeFraction = largeFraction;
  }

  async prepare(client: WorkloadClient): Promise<void> {
    await client.sendUntilOk(["MSET", ...this.#stable.flatMap((key) => [key, "1"])]);
  }

  async step(client: WorkloadClient): Promise<number> {
    const { random } = client;
    if (random.chance(0.1)) return this.#scan(client);
    const key = `comes:${random.between(0, TRANSIENT_KEYS)}`;
    const value = random.chance(this.#largeFraction)
      ? "x".repeat(random.between(1, LARGE_BYTES_MAX))
      : "1";
    const result = await client.send(random.chance(0.5) ? ["SET", key, value] : ["DEL", key]);
    if (result.replies === null) client.disconnect();
    return 1;
  }

  async readAll(client: WorkloadClient): Promise<void> {
    await this.#scan(client);
  }

  check(): CheckResult[] {
    return [{ checkedCount: this.#scans, findings: this.#findings, undecided: [] }];
  }

  /**
   * Runs a complete scan on one connection. If a command fails, the scan is abandoned unchecked.
   */
  async #scan(client: WorkloadClient): Promise<number> {
    const count = `${client.random.between(1, 30)}`;
    const found = new Set<string>();
    let cursor = "0";
    let commands = 0;
    do {
      const { replies } = await client.send(["SCAN", cursor, "COUNT", count]);
      commands++;
      const reply = replies?.[0];
      const [next, keys] = reply?.kind === "array" ? reply.items : [];
      if (next === undefined || keys?.kind !== "array") {
        client.disconnect();
        return commands;
      }
      cursor = String(plainReply(next));
      for (const key of keys.items) found.add(String(plainReply(key)));
    } while (cursor !== "0");
    this.#scans++;
    const missing = this.#stable.filter((key) => !found.has(key));
    if (missing.length > 0) {
      const text = `${missing.length} keys not found: ${missing.slice(0, 3).join(" ")}`;
      this.#findings.push({ rule: "scan is complete", text });
    }
    return commands;
  }
}
