// The output of `kvorum export`: standard output, or a temporary file that is renamed once it is
// complete. Writes are synchronous, because a large value is serialized without yielding.
import {
  closeSync,
  existsSync,
  fsyncSync,
  openSync,
  realpathSync,
  renameSync,
  rmSync,
  statSync,
  writeSync,
} from "node:fs";
import { basename, dirname, join, resolve } from "node:path";
import { isatty } from "node:tty";
import { codeOf, DbError } from "../../base/errors.ts";
import { IDENTITY_FILE } from "../../cluster/data-dir/identity.ts";
import { DEFAULT_REDIS_FILES } from "../../daemon/config/redis/data-files.ts";

/** The file name that selects standard output. */
export const STANDARD_OUTPUT = "-";
const OUTPUT_DESCRIPTOR = 1;
const SLEEP_CELL = new Int32Array(new SharedArrayBuffer(4));
const SLEEP_MS = 1;

export class ExportFile {
  /** The name to show in messages. */
  readonly name: string;
  /** Null if the export goes to standard output. */
  readonly #paths: { readonly temporary: string; readonly final: string } | null = null;
  readonly #descriptor: number = OUTPUT_DESCRIPTOR;

  /** Opens the output. An unfinished file is deleted on exit. @throws DbError `NOT_WRITABLE`. */
  constructor(name: string) {
    this.name = name === STANDARD_OUTPUT ? "standard output" : name;
    if (name === STANDARD_OUTPUT) {
      if (!isatty(OUTPUT_DESCRIPTOR)) return;
      throw new DbError(
        "NOT_WRITABLE",
        "standard output is a terminal: specify a file, or pipe the output to another command",
      );
    }
    try {
      const found = statSync(name, { throwIfNoEntry: false });
      // The final rename would replace a device or a named pipe with a regular file.
      if (found?.isFile() === false) {
        throw new DbError(
          "NOT_WRITABLE",
          `${name} is not a regular file: specify a regular file, or use - to write to a pipe`,
        );
      }
      const final = found === undefined ? resolve(name) : realpathSync(name);
      const isRedisFile = [DEFAULT_REDIS_FILES.rdb, DEFAULT_REDIS_FILES.aof].includes(
        basename(final),
      );
      if (isRedisFile && existsSync(join(dirname(final), IDENTITY_FILE))) {
        throw new DbError(
          "NOT_WRITABLE",
          `${dirname(final)} is the data directory of a node, which does not start beside files ` +
            "of Redis: choose another directory or file name",
        );
      }
      const temporary = `${final}.${process.pid}.part`;
      this.#descriptor = openSync(temporary, "wx", 0o600);
      this.#paths = { temporary, final };
      process.once("exit", () => rmSync(temporary, { force: true }));
    } catch (error) {
      throw this.#failure(error);
    }
  }

  /** Blocks until all bytes are written. @throws DbError `NOT_WRITABLE`. */
  write(bytes: Uint8Array): void {
    for (let at = 0; at < bytes.length;) {
      try {
        at += writeSync(this.#descriptor, bytes, at);
      } catch (error) {
        if (codeOf(error) !== "EAGAIN") throw this.#failure(error);
        // The output is a pipe that is full, so sleep until its reader catches up.
        Atomics.wait(SLEEP_CELL, 0, 0, SLEEP_MS);
      }
    }
  }

  /** Syncs the file and renames it to its final name. @throws DbError `NOT_WRITABLE`. */
  finish(): void {
    if (this.#paths === null) return;
    const { temporary, final } = this.#paths;
    try {
      syncAndClose(this.#descriptor);
      renameSync(temporary, final);
      // Windows cannot sync a directory that is open for reading.
      if (process.platform === "win32") syncAndClose(openSync(final, "r+"));
      else syncAndClose(openSync(dirname(final), "r"));
    } catch (error) {
      throw this.#failure(error);
    }
  }

  #failure(error: unknown): unknown {
    if (error instanceof DbError || codeOf(error) === null) return error;
    return new DbError("NOT_WRITABLE", `cannot write ${this.name}`, { file: this.name }, error);
  }
}

function syncAndClose(descriptor: number): void {
  fsyncSync(descriptor);
  closeSync(descriptor);
}
