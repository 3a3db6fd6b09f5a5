// Tests that `restore` rejects a directory without data.
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, expect, test } from "vitest";
import { IDENTITY_FILE } from "../../cluster/data-dir/identity.ts";
import { JOIN_STATE_FILE } from "../../cluster/membership/join-state.ts";
import { openSource } from "./restore-source.ts";

const root = mkdtempSync(join(tmpdir(), "kvorum-restore-source-"));
afterAll(() => rmSync(root, { recursive: true }));

function directory(name: string, ...files: string[]): string {
  const path = join(root, name);
  mkdirSync(path);
  for (const file of files) writeFileSync(join(path, file), "");
  return path;
}

test("rejects the directory of a node that was still waiting to join", async () => {
  const waiting = directory("waiting", "LOCK", JOIN_STATE_FILE);
  const survivor = directory("survivor", IDENTITY_FILE);
  for (const paths of [[survivor, waiting], [waiting]]) {
    await expect(openSource(paths, {})).rejects.toMatchObject({
      code: "NOT_A_DATA_DIRECTORY",
      facts: { directory: waiting },
      message: expect.stringMatching(/\bjoin\b/),
    });
  }
  await expect(openSource([survivor, directory("empty")], {})).rejects.toMatchObject({
    code: "NOT_A_DATA_DIRECTORY",
    facts: { directory: expect.stringMatching(/empty$/) },
    message: expect.stringMatching(/ lost /),
  });
});
