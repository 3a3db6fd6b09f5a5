// Reports the names of the keys that commands change, so that client-side caches can be
// invalidated.
import type {
  CommandContext,
  CommandObserver,
  DataCommand,
  WriteOrigin,
} from "../../commands/command.ts";
import { isValidDatabaseChange } from "../../commands/keys/databases.ts";
import { DATABASE_COUNT } from "../../storage/keyspace.ts";
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { eventRules } from "./event-rules.ts";
import { at } from "./rule-kinds.ts";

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
}

const NO_WRITER: WriteOrigin = { session: 0, sequence: null };
const firstKey = at(1);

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
    const isStored = context.database < DATABASE_COUNT;
    const find = events === "invalidatesKey" ? firstKey : eventRules.get(id)?.keys;
    const keys = isStored && find !== undefined ? find(context, args) : [];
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

  onMiss(context: CommandContext, view: DataView, offset: number, length: number): void {
    this.next?.onMiss(context, view, offset, length);
  }

  onReplaced(index: number): void {
    this.#listener.changedAll();
    this.next?.onReplaced(index);
  }
}
