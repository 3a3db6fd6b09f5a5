// Tests when a recovered log is trusted, and the format of the run state file.
import { describe, expect, test } from "vitest";
import { makeDirectories } from "../../platform/disk-file.ts";
import { nodeRandom } from "../../platform/system/node-random.ts";
import { SimWorld } from "../../platform/simulated/sim-world.ts";
import { EMPTY_CONF } from "../../raft/conf-change.ts";
import { resolveRaftConfig } from "../../raft/raft-config.ts";
import { Raft } from "../../raft/raft-core.ts";
import type { WalReport } from "../../wal/wal-types.ts";
import { defaultNodeOptions, type NodeEnvironment, type NodeOptions } from "../node-environment.ts";
import {
  decodeRun,
  encodeRun,
  mayTrust,
  readLastRun,
  type RunState,
  RUN_FILE,
  LogTrust,
} from "./log-trust.ts";

const CLEAN: WalReport = {
  created: false,
  cleanShutdown: true,
  relaxed: true,
  segments: 1,
  frames: 9,
  lastSequence: 9,
  cut: null,
};
const CRASHED: WalReport = { ...CLEAN, cleanShutdown: false };
const NEW: WalReport = { ...CLEAN, created: true, relaxed: false };
const EVERYSEC: RunState = { bootId: "a", sync: "everysec", trusted: true };
const NO: RunState = { ...EVERYSEC, sync: "no" };
const ALWAYS: RunState = { bootId: "", sync: "always", trusted: true };

describe("a recovered log", () => {
  test.each([
    { name: "new node", last: null, report: NEW, trust: true },
    {
      name: "no note, every frame synced",
      last: null,
      report: { ...CRASHED, relaxed: false },
      trust: true,
    },
    { name: "no note, relaxed, crashed", last: null, report: CRASHED, trust: false },
    { name: "no note, relaxed, closed in order", last: null, report: CLEAN, trust: true },
    { name: "a damaged note", last: "damaged", report: CLEAN, trust: false },
    { name: "always, crashed", last: ALWAYS, report: CRASHED, trust: true },
    { name: "everysec, process killed", last: EVERYSEC, report: CRASHED, trust: true },
    { name: "everysec, machine down", last: EVERYSEC, report: CRASHED, boot: "b", trust: false },
    { name: "everysec, closed, then down", last: EVERYSEC, report: CLEAN, boot: "b", trust: true },
    {
      name: "everysec, start unknown",
      last: { ...EVERYSEC, bootId: "" },
      report: CRASHED,
      boot: "",
      trust: false,
    },
    { name: "no, process killed", last: NO, report: CRASHED, trust: false },
    { name: "no, closed in order", last: NO, report: CLEAN, trust: true },
    {
      name: "in doubt before, closed",
      last: { ...NO, trusted: false },
      report: CLEAN,
      trust: false,
    },
  ] as const)("is trusted or not: $name", ({ last, report, trust, ...rest }) => {
    expect(mayTrust(last, "boot" in rest ? rest.boot : "a", report)).toBe(trust);
  });
});

describe("the run state file", () => {
  test("has a fixed format", () => {
    expect(Buffer.from(encodeRun(EVERYSEC)).toString()).toBe(
      '{\n  "format": 1,\n  "checksum": 1836934645,\n  "run": {\n    "bootId": "a",\n' +
        '    "sync": "everysec",\n    "trusted": true\n  }\n}\n',
    );
    expect(decodeRun(encodeRun(EVERYSEC))).toEqual(EVERYSEC);
  });

  test.each(["", "{}", "null", '{"format":2,"checksum":0,"run":{}}'])(
    "is corrupt if it contains %j",
    (text) => {
      expect(decodeRun(Buffer.from(text))).toBe("damaged");
    },
  );

  test("is corrupt if a field was altered", () => {
    const text = Buffer.from(encodeRun({ ...NO, trusted: false })).toString();
    expect(decodeRun(Buffer.from(text.replace('"no"', '"on"')))).toBe("damaged");
  });
});

describe("trust in the log", () => {
  class Machine {
    readonly world = new SimWorld(1);
    readonly said: string[] = [];

    async open(given: Partial<NodeOptions>, report: WalReport): Promise<LogTrust> {
      const host = this.world.host("a");
      const { clock, scheduler, disk } = host.process ?? host.start();
      const environment: NodeEnvironment = {
        clock,
        scheduler,
        disk,
        random: nodeRandom,
        threads: null,
        bootId: host.bootId,
        report: (_level, message) => this.said.push(message),
        onFatal: () => {},
      };
      const options = { ...defaultNodeOptions, directory: "/data", ...given };
      await this.world.settle(makeDirectories(disk, "/data"));
      const last = await this.world.settle(readLastRun(environment.disk, options.directory));
      return this.world.settle(LogTrust.open(environment, options, last, report));
    }

    get note(): RunState | "damaged" {
      return decodeRun(this.world.host("a").storage.contents(`/data/${RUN_FILE}`));
    }
  }

  function loneVoter(): Raft {
    const initial = {
      hardState: { term: 0, vote: 0, commit: 0 },
      conf: { ...EMPTY_CONF, voters: [1] },
      entries: [],
      snapshotIndex: 0,
      snapshotTerm: 0,
      appliedIndex: 0,
    };
    return new Raft(resolveRaftConfig({ id: 1 }), initial, () => 7);
  }

  test("is recorded at startup, and again when it is regained", async () => {
    const machine = new Machine();
    await machine.open({ sync: "no" }, NEW);
    const trust = await machine.open({ sync: "everysec" }, CRASHED);
    expect(trust.trusted).toBe(false);
    expect(machine.note).toMatchObject({ sync: "everysec", trusted: false });
    const raft = loneVoter();
    raft.distrust();
    trust.watch({ log: raft, leader: raft.leader, conf: raft.conf, nodeId: 1 }, () => true);
    expect(trust.trusted).toBe(false);
    raft.campaign();
    raft.persisted(raft.ready().write);
    trust.watch({ log: raft, leader: raft.leader, conf: raft.conf, nodeId: 1 }, () => true);
    await machine.world.advance(100);
    expect(machine.note).toMatchObject({ trusted: true });
    expect(machine.said).toHaveLength(2);
  });

  test("is forced by --accept-loss", async () => {
    const machine = new Machine();
    await machine.open({ sync: "no" }, NEW);
    const trust = await machine.open({ sync: "no", acceptLoss: true }, CRASHED);
    expect([trust.trusted, machine.said.length]).toEqual([true, 1]);
  });

  test("needs no write at startup with fsync always, even after a power failure", async () => {
    const machine = new Machine();
    await machine.open({}, NEW);
    machine.world.host("a").powerCut();
    machine.world.host("a").storage.failNext("write", "ENOSPC");
    const trust = await machine.open({}, { ...CRASHED, relaxed: false });
    expect(trust.trusted).toBe(true);
  });

  test.each(["open", "write", "rename"] as const)(
    "is revoked even if the next %s on the disk fails too",
    async (operation) => {
      const machine = new Machine();
      const trust = await machine.open({ sync: "everysec" }, NEW);
      expect(machine.note).toMatchObject({ trusted: true });
      machine.world.host("a").storage.failNext(operation, "ENOSPC");
      await machine.world.settle(trust.markIncomplete());
      expect(machine.note).toBe("damaged");
      expect((await machine.open({ sync: "everysec" }, CRASHED)).trusted).toBe(false);
    },
  );
});
