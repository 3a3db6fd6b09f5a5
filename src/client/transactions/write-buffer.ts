// The buffered writes of one attempt of a transaction. It tells which of them a read depends on,
// and builds the commands of the commit.
import type { ReplyOrError, Word } from "../../resp/values.ts";
import { accessOf, nameOf, traitsOf } from "../command-keys.ts";
import type { Command } from "../link.ts";

/** One buffered write. */
export interface BufferedWrite {
  command: Command;
  /** The keys that it reads or writes, or null if they are not known in advance. */
  readonly keys: readonly string[] | null;
  /** Whether it has the same effect whenever its keys have the same values. */
  isRepeatable: boolean;
}

/** The options of XADD that also work with an explicit ID. */
const XADD_OPTION = /^(NOMKSTREAM|KEEPREF|DELREF|ACKED|MAXLEN|MINID|LIMIT)$/;

export class WriteBuffer {
  readonly #writes: BufferedWrite[] = [];
  readonly #keys = new Set<string>();
  #hasUnknownKeys = false;
  /** The reads that the commit repeats and compares, by the number of writes before them. */
  readonly #checks = new Map<number, Command[]>();

  get length(): number {
    return this.#writes.length;
  }

  get hasChecks(): boolean {
    return this.#checks.size > 0;
  }

  add(command: Command): BufferedWrite {
    const traits = traitsOf(command);
    const keys = traits?.includes("w") === true ? knownKeysOf(command) : [];
    // Stream commands store and compare the time. MOVE and COPY can use other databases.
    const isRepeatable =
      keys !== null &&
      traits?.includes("v") === false &&
      !/^(X|MOVE$|COPY$)/.test(nameOf(command[0]));
    const write = { command, keys, isRepeatable };
    this.#writes.push(write);
    if (keys === null) this.#hasUnknownKeys = true;
    else for (const key of keys) this.#keys.add(key);
    return write;
  }

  /** Returns those of the first `count` writes that can affect `keys`. Null stands for any key. */
  affecting(keys: readonly string[] | null, count: number): BufferedWrite[] {
    if (!this.#hasUnknownKeys && keys?.some((key) => this.#keys.has(key)) === false) return [];
    let needed = keys && new Set(keys);
    const found: BufferedWrite[] = [];
    for (let at = count - 1; at >= 0; at--) {
      const write = this.#writes[at]!;
      if (write.keys === null) needed = null;
      else if (write.keys.some((key) => needed?.has(key) ?? true))
        for (const key of write.keys) needed?.add(key);
      else continue;
      found.push(write);
    }
    return found.toReversed();
  }

  /** Makes the commit fail unless a read after `count` writes has a reply with this digest. */
  addCheck(count: number, read: Command, digest: Word): void {
    if (!this.#checks.has(count)) this.#checks.set(count, []);
    this.#checks.get(count)!.push(read, ["KV.EXPECT", digest]);
  }

  /** Returns the writes with the checks between them. */
  toCommit(): Command[] {
    return this.#withChecks(this.length, () => true);
  }

  /** Returns the checks with the writes that they can depend on. */
  toValidate(): Command[] {
    return this.#withChecks(Math.max(...this.#checks.keys()), ({ keys }) => keys?.length !== 0);
  }

  #withChecks(count: number, isWanted: (write: BufferedWrite) => boolean): Command[] {
    const commands: Command[] = [];
    for (let at = 0; at <= count; at++) {
      for (const check of this.#checks.get(at) ?? []) commands.push(check);
      if (at < count && isWanted(this.#writes[at]!)) commands.push(this.#writes[at]!.command);
    }
    return commands;
  }
}

/** Returns the keys of a data command, or null if it can use others than its arguments name. */
export function knownKeysOf(command: Command): readonly string[] | null {
  const { keys } = accessOf(command);
  return keys === "all" || /[sd]/.test(traitsOf(command)!) ? null : keys;
}

/**
 * Makes a write repeat the choice that it has made in a preview: the ID of a stream entry, or the
 * members to pop. The choice stays valid, because the key is watched.
 */
export function pinChoice(write: BufferedWrite, reply: ReplyOrError): void {
  const { command } = write;
  const name = nameOf(command[0]);
  const chosen = [reply ?? []].flat() as Word[];
  if (chosen.length === 0) return;
  if (name === "SPOP") write.command = ["SREM", command[1]!, ...chosen];
  else if (name === "XADD") {
    let at = 2;
    for (let option = nameOf(command[at]); XADD_OPTION.test(option); option = nameOf(command[at])) {
      const hasValue = /^(MAXLEN|MINID|LIMIT)$/.test(option);
      at += hasValue ? 2 + Number(/^[~=]$/.test(nameOf(command[at + 1]))) : 1;
    }
    if (!nameOf(command[at]).endsWith("*")) return;
    write.command = command.with(at, chosen[0]!);
  } else return;
  write.isRepeatable = true;
}
