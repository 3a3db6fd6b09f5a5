// What a long run says as it goes, and what it leaves behind for who looks into a finding.
import { appendFileSync, mkdirSync, mkdtempSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { nowMs } from "../clients.ts";
import type { Life } from "../stage.ts";

/** More are only counted, and stand in the story. */
const SHOWN_MAX = 50;

/** The story, the findings, and the output of nodes. */
export class Journal {
  readonly folder: string = mkdtempSync(join(tmpdir(), "kvorum-nemesis-"));
  findings = 0;
  undecided = 0;
  lives: readonly Life[] = [];
  readonly #startMs = nowMs();
  readonly #print: (text: string) => void;

  constructor(print: (text: string) => void) {
    this.#print = print;
    mkdirSync(join(this.folder, "logs"));
  }

  /** Into the story, with the time that histories have. */
  tell(text: string): void {
    appendFileSync(join(this.folder, "story.txt"), `${nowMs().toFixed(0)} ${text}\n`);
  }

  /** Also to who watches. */
  say(text: string): void {
    this.tell(text);
    this.#print(`${new Date(nowMs() - this.#startMs).toISOString().slice(11, 19)} ${text}`);
  }

  /** Takes note of what must not be. */
  found(text: string): void {
    if (++this.findings > SHOWN_MAX) this.tell(`FOUND: ${text}`);
    else this.say(`FOUND: ${text}`);
    if (this.findings === 1) this.writeLogs();
  }

  /** Takes note of what could not be judged: not to be counted as fine. */
  gaveUp(text: string): void {
    this.undecided++;
    this.say(`UNDECIDED: ${text}`);
    if (this.undecided === 1) this.writeLogs();
  }

  /** What all processes have printed up to now. */
  writeLogs(): void {
    for (const [number, { place, program }] of this.lives.entries()) {
      writeFileSync(join(this.folder, "logs", `node-${place}-life-${number}.txt`), program.output);
    }
  }
}
