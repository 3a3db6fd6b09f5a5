// A batch of source commands that are sent to Kvorum together, with the position of each command in
// the source's stream.
import { CommandBuffer } from "../command-buffer.ts";
import type { ServerLink } from "../server-link.ts";

/** A position between two commands of a stream. */
export interface StreamPoint {
  /** The number of bytes before the position, as the source counts them. */
  readonly offset: number;
  /** The database that is selected at this position. */
  readonly database: number;
}

/** Stands in for the slots of a command that may access any key. */
export const ALL_SLOTS = -1;

/** A command that cannot be part of a transaction. It must be idempotent, as it may run twice. */
export interface StandaloneStep {
  /** The name of the command, for messages. */
  readonly name: string;
  /** @param link A connection to the command's database. */
  readonly run: (link: ServerLink) => Promise<void>;
}

/**
 * Parallel arrays with one item per command. `offsets` and `databases` also have one for the end.
 */
export class ReplayBatch {
  readonly commands: CommandBuffer = new CommandBuffer();
  /** With `databases`, the stream position before each command. */
  readonly offsets: number[] = [];
  readonly databases: number[] = [];
  /** The slots of all keys. `slotEnds` has the end of each command's range in this array. */
  readonly slots: number[] = [];
  readonly slotEnds: number[] = [];
  /** The sources of the EVAL commands, including those in excluded databases. */
  readonly scripts: Buffer[] = [];
  /** A step that runs after the commands, with the stream position that follows it. */
  standalone: (StandaloneStep & { readonly end: StreamPoint }) | null = null;

  get count(): number {
    return this.slotEnds.length;
  }

  pointAt(index: number): StreamPoint {
    return { offset: this.offsets[index]!, database: this.databases[index]! };
  }

  /** Records the position before the next command, or the end of the batch. */
  addPoint(offset: number, database: number): void {
    this.offsets.push(offset);
    this.databases.push(database);
  }

  slotStart(index: number): number {
    return index === 0 ? 0 : this.slotEnds[index - 1]!;
  }
}
