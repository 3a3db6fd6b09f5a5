// Reports the names of the keys that commands change, so that client-side caches can be
// invalidated.
import type {
  CommandContext,
  CommandObserver,
  DataCommand,
  WriteOrigin,
} from "../../commands/command.ts";
import { isValidDatabaseChange } from "../../commands/keys/databases.ts";
import { CommandId } from "../../commands/ids.ts";
import { readTxnHeader } from "../../commands/internal/txn-format.ts";
import { preparedTxn } from "../../commands/internal/txn-records.ts";
import { changesFor } from "../../commands/internal/txn-steps.ts";
import { isTxnLock } from "../../storage/ownership.ts";
import { DATABASE_COUNT } from "../../storage/keyspace.ts";
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { WrittenKey, writtenKeys } from "./written-keys.ts";

/**
 * Is notified of changes while an entry is being applied, so it must do no more than record them.
 */
export interface ChangeListener {
  /**
   * Reports that a key was written or removed, in any database.
   *
   * @param key It is valid only during the call.
   */
  changed(key: Uint8Array, writer: WriteOrigin): void;
  /** Reports that any key may have changed. */
  changedAll(): void;
  /** Whether clients may have cached the result of a stale read. */
  readonly hasStaleReads?: boolean;
}

const NO_WRITER: WriteOrigin = { session: 0, sequence: null };

/** Detects changes by comparing the versions of a write's keys before and after it runs. */
export class KeyChangeObserver implements CommandObserver {
  /** The next observer in the chain, which sees the same commands. */
  next: CommandObserver | null = null;
  readonly #listener: ChangeListener;

  constructor(listener: ChangeListener) {
    this.#listener = listener;
  }

  run(command: DataCommand, context: CommandContext, args: Args, reply: ReplyWriter): void {
    const { id, events } = command;
    if (id === CommandId.finalizeTxn && this.#listener.hasStaleReads === true)
      this.#reportAgain(context, args);
    const isStored = context.database < DATABASE_COUNT;
    const keys = isStored ? [...writtenKeys(command, context, args).values()] : [];
    if (isStored && events === "invalidatesKey")
      keys.push(new WrittenKey(context, args, 1, context.database));
    const before = keys.map(({ version }) => version);
    if (this.next === null) command.apply(context, args, reply);
    else this.next.run(command, context, args, reply);
    for (const [place, key] of keys.entries()) {
      if (key.version !== before[place])
        this.#listener.changed(key.name, context.writer ?? NO_WRITER);
    }
    if (isStored && events === "invalidatesAll" && isValidDatabaseChange(command, args))
      this.#listener.changedAll();
  }

  /**
   * A commit with values reports the keys of all shards. Until a participant has stored its own, a
   * stale read can still return their old values.
   */
  #reportAgain({ keyspace }: CommandContext, args: Args): void {
    const prepared = preparedTxn(keyspace, readTxnHeader(args, 8));
    if (prepared === null || !isTxnLock(prepared.lock)) return;
    const changes = changesFor(prepared, args.bytesAt(2));
    const keys = changes === null ? [] : keyspace.txnKeys.keysIn(changes);
    if (keys === null) return this.#listener.changedAll();
    for (const { database, key } of keys)
      if (database < DATABASE_COUNT) this.#listener.changed(key, NO_WRITER);
  }

  onMiss(context: CommandContext, view: DataView, offset: number, length: number): void {
    this.next?.onMiss(context, view, offset, length);
  }

  onReplaced(index: number): void {
    this.#listener.changedAll();
    this.next?.onReplaced(index);
  }
}
