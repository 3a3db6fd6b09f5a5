// How a write declares its keyspace notification in its row, and emits it while it runs.
import type { Args } from "../resp/args.ts";

/** The letter of an event's class in `notify-keyspace-events`. */
export type ClassLetter = "g" | "$" | "l" | "s" | "h" | "z" | "x" | "e" | "t" | "d";

/** The main event of a write. The change feed uses its name too. */
export interface RowEvent {
  /** A function is called only after the command has accepted its arguments. */
  readonly class: ClassLetter | ((args: Args) => ClassLetter);
  readonly name: string | ((args: Args) => string);
  /**
   * The keys that the command may change, unless it is only the first: all of them, the one that an
   * option such as `STORE` names, or those of `COPY` or `MOVE`, which may be in another database.
   */
  readonly keys?: "all" | "destination" | "copied" | "moved";
}

/** A write without events may still make client-side caches drop its first key, or all keys. */
export type EventSpec = RowEvent | "none" | "invalidatesKey" | "invalidatesAll";

/**
 * Emits the events of the running write, by default the one in its row. `index` is the argument
 * that names the key. Events such as `expired` and `new` are added where they apply. These methods
 * look up keys, so call them after the change, when the command no longer uses the open value.
 */
export interface CommandEvents {
  /** Emits exactly this event. */
  emit(index: number, eventClass: ClassLetter, name: string): void;
  /**
   * A value was created or edited, which includes removing its last element. It emits nothing if
   * the command has changed nothing.
   *
   * @param nextName A second event, which precedes `del`.
   */
  modified(index: number, name?: string, nextName?: string): void;
  /** A string was set, with a new TTL if `isTimed`. */
  set(index: number, isTimed: boolean): void;
  /** A computed result has replaced the value, or an empty one has removed the key. */
  stored(index: number): void;
  /** The key has received the value of another key or of a payload. */
  received(index: number): void;
  /** `RENAME` or `MOVE` has moved a value. `name` is the event of the source. */
  moved(name: string): void;
  /** The key was removed, if it existed. By default, the event is `del`. */
  removed(index: number, eventClass?: ClassLetter, name?: string): void;
  /** The key was removed if it had expired. Otherwise, `count` expired elements were. */
  expired(index: number, count: number): void;
  /** Adds the argument to the fields that hash events list. This may precede the change. */
  addField(index: number): void;
}
