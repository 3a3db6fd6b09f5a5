// Tests continuous backup as a service: its systemd unit, and how `kvorum status`, metrics, alerts
// and the dashboard show the age of the latest backup.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, expect, it } from "vitest";
import { chromiumPath, openBrowser, openTab } from "../dashboard/browser.ts";
import { type Scrape, scrape, checkAlerts } from "../telemetry/alert-rules.ts";
import { SINGLE_NODE, kvorumPath, KvorumServer } from "../support/kvorum-server.ts";
import { Lab, repository } from "../support/lab.ts";
import { isInstalled } from "../support/redis-server.ts";
import { backUp, runCommands, runOk } from "./helpers.ts";

const HTTP_PORT_DISTANCE = 2_000;
const MINUTE_MS = 60_000;

const lab = new Lab();
afterAll(() => lab.close());

const start = (): Promise<KvorumServer> => KvorumServer.start(lab, { fsync: "no", http: true });
const urlOf = ({ port }: KvorumServer): string => `http://127.0.0.1:${port + HTTP_PORT_DISTANCE}`;
const statusOf = ({ port }: KvorumServer, ...flags: string[]): Promise<string> =>
  runOk(lab, "status", "-p", port, ...flags);

/** Reports a backup to the cluster as if it had been taken `minutes` ago. */
function reportBackup(server: KvorumServer, minutes: number, rest = ""): Promise<void> {
  const timeMs = Date.now() - minutes * MINUTE_MS;
  return server.with((client) =>
    runCommands(client, `KV.BACKUP NOTE b ${timeMs} vault:/prod${rest}`),
  );
}

it("the unit's command needs only +kv.backup, and its backup shows in the status", async () => {
  const server = await start();
  expect(await statusOf(server)).toContain("no backup yet");
  expect([...(await scrape([urlOf(server)])).keys()].join()).not.toContain("backup");
  await server.with((client) =>
    runCommands(client, "ACL SETUSER backup on >secret +kv.backup", "SET a 1"),
  );
  const [credentials, directory] = [lab.freshDirectory("credentials"), lab.freshDirectory("säfe")];
  await runOk(lab, "backup", "--new-key", join(credentials, "backup.key"));
  const unit = readFileSync(join(repository, "deploy", "kvorum-backup.service"), "utf8");
  const words = /^ExecStart=\/usr\/bin\/env kvorum (.*)$/m
    .exec(unit)![1]!
    .replace("/var/lib/kvorum-backup", directory)
    .replace(/\$\{CREDENTIALS_DIRECTORY\}/, credentials)
    .replace("$BACKUP_FLAGS", `-p ${server.port} --user backup --keep 14d`)
    .split(" ");
  const service = lab.start(process.execPath, [kvorumPath, ...words], {
    KVORUM_CLI_AUTH: "secret",
  });
  await service.waitFor(/continuous backup is running: every second/);
  await expect
    .poll(() => statusOf(server), { timeout: MINUTE_MS })
    .toMatch(/backup: up to \S+Z \(\d+ s ago\) in \S+:\S+säfe-\d+, continuous\n/);
  expect((await service.terminate()).code).toBe(0);
  const timeMs = await backUp(lab, server, lab.freshDirectory("other"));
  expect(JSON.parse(await statusOf(server, "--json"))).toMatchObject({
    backups: [{ timeMs, follows: false, isOld: false }, { follows: true }],
  });
  await reportBackup(server, 60, " FOLLOWS");
  expect(await statusOf(server)).not.toContain("is stale");
});

it.skipIf(!isInstalled("promtool"))("the alert and the status report a stale backup", async () => {
  const server = await KvorumServer.start(lab, { ...SINGLE_NODE, fsync: "no", http: true });
  const scrapes: Scrape[] = [await scrape([urlOf(server)])];
  const said: string[] = [];
  for (const [minutes, rest] of [
    [2, " FOLLOWS"],
    [11, " FOLLOWS"],
    [25 * 60, ""],
    [27 * 60, ""],
  ] as const) {
    await reportBackup(server, minutes, rest);
    scrapes.push(await scrape([urlOf(server)]));
    said.push(await statusOf(server));
  }
  expect(said.map((line) => line.includes("is stale"))).toEqual([false, true, false, true]);
  expect(said[1]).toContain(
    "(11 min ago) in vault:/prod. The continuous backup (--follow) has stopped",
  );
  // A partitioned node has a record only of an older backup, which must not fire the alert.
  const behind = [
    'kvorum_problems{code="backup-stale",view="follower",job="kvorum"}',
    "1",
  ] as const;
  scrapes.push(new Map([...scrapes[3]!, behind]));
  const phases = scrapes.map((each) => ({ scrape: each, minutes: 3 }));
  const old = ["KvorumBackupOld"];
  const expected = { 170: [], 350: [], 530: old, 710: [], 890: old, 1070: [] };
  expect(await checkAlerts(lab.freshDirectory("rules"), phases, expected)).toContain("SUCCESS");
});

it.skipIf(chromiumPath === undefined)(
  "the dashboard lists backups and warns about a stale one",
  async () => {
    // In tests, the disk engine has no cache, which causes a warning of its own.
    const options = { fsync: "no", http: true, engine: "memory" } as const;
    const [server, browser] = await Promise.all([KvorumServer.start(lab, options), openBrowser()]);
    try {
      const { page, problems } = await openTab(browser, urlOf(server));
      const panel = page.getByRole("region", { name: "Backups" });
      await panel.getByText("none yet").waitFor();
      // The node can be saturated for a second while the browser starts on the same cores.
      await expect.poll(() => page.locator(".health.warning").allInnerTexts()).toEqual([]);
      await reportBackup(server, 11, " FOLLOWS");
      await panel.getByRole("row", { name: /^11 min.* Stopped vault:\/prod/ }).waitFor();
      await page.getByText(/The latest backup is stale: .*11 min ago/).waitFor();
      expect(problems).toEqual([]);
    } finally {
      await browser.close();
    }
  },
);
