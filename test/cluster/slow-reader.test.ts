// Tests the memory of the nodes when a client requests large replies and reads none of them.
import { setTimeout as pause } from "node:timers/promises";
import { expect, test } from "vitest";
import { residentBytes } from "../../bench/proc.ts";
import { KvorumServer, SINGLE_NODE } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import { encode } from "../support/resp-connection.ts";

const MIB = 1024 * 1024;
const COUNT = 500;
const GROWTH_MIB_MAX = 400;

test("memory stays bounded when a follower's client leaves gigabytes unread", async () => {
  const lab = new Lab();
  try {
    const leader = await KvorumServer.start(lab, { ...SINGLE_NODE, fsync: "no" });
    // A read replica cannot win an election, so it forwards the reads even on a busy machine.
    const flags = ["--join", `127.0.0.1:${leader.peerPort}`, "--replica", "yes"];
    const follower = await KvorumServer.start(lab, { ...SINGLE_NODE, fsync: "no", flags });
    const memory = (): number[] =>
      [leader, follower].map(({ program }) => residentBytes([program.pid]) / MIB);
    const value = Buffer.alloc(4 * MIB, "v");
    const connection = await follower.connect();
    await connection.call("SET", "big", value);
    const before = memory();
    connection.socket.pause();
    connection.write(Buffer.concat(Array.from({ length: COUNT }, () => encode(["GET", "big"]))));
    let peak = 0;
    for (let look = 0; look < 60; look++) {
      await pause(50);
      peak = Math.max(peak, ...memory().map((now, at) => now - before[at]!));
    }
    expect(peak).toBeLessThan(GROWTH_MIB_MAX);
    connection.reset();
  } finally {
    await lab.close();
  }
});
