// The command stream that a Redis replica receives after its RDB file. There is no backlog. For a
// partial resync, the same bytes are regenerated from the change feed, starting at a checkpoint.
import { viewOf } from "../../../base/bytes.ts";
import { limits } from "../../../base/limits/limits.ts";
import type { FeedEvent } from "../../../cluster/changefeed/feed-types.ts";
import { RespWriter } from "../../../resp/writer.ts";
import { fullResyncError, type ReplicationTranslator } from "./replication-translator.ts";

const WRITER_BYTES = 64 * 1024;

/** A position between transactions, at which a command that is not from the feed was inserted. */
interface HistoryCheckpoint {
  readonly offset: number;
  /** The ID of the last feed event before the checkpoint. */
  readonly id: string;
  /** The selected database, or -1 if there is none. */
  readonly database: number;
  /** The inserted command. It is empty at the start of the stream. */
  readonly command: readonly HistoryArgument[];
  next: HistoryCheckpoint | null;
}

type HistoryArgument = Uint8Array | string;

/** One replication stream. For a given replication ID, an offset always refers to the same byte. */
export class ReplicationHistory {
  readonly id: string;
  readonly translator: ReplicationTranslator;
  /** The offset after the last byte written so far. */
  end = 0;
  /** The version of the function libraries that the stream sent last. */
  librariesVersion: number;
  /** Whether the stream cannot continue, so that the replica needs a full resync. */
  hasEnded = false;
  readonly #checkpoints: HistoryCheckpoint[];

  /** @param from The feed ID that corresponds to the state in the RDB file. */
  constructor(
    id: string,
    translator: ReplicationTranslator,
    from: string,
    librariesVersion: number,
  ) {
    this.id = id;
    this.translator = translator;
    this.librariesVersion = librariesVersion;
    this.#checkpoints = [{ offset: 0, id: from, database: -1, command: [], next: null }];
  }

  /** Returns a writer for a replica that has `offset` bytes, or null if it cannot resume there. */
  writerAt(offset: number): HistoryWriter | null {
    const checkpoint = this.#checkpoints.findLast((each) => each.offset <= offset);
    if (checkpoint === undefined || offset > this.end || this.hasEnded) return null;
    return new HistoryWriter(this, checkpoint, offset);
  }

  /** Appends a checkpoint. */
  add(checkpoint: HistoryCheckpoint): void {
    const checkpoints = this.#checkpoints;
    // Function libraries can be large, so keep only the last two checkpoints that contain them.
    const isLong = ({ command }: HistoryCheckpoint): boolean => command.length > 1;
    if (isLong(checkpoint)) checkpoints.splice(0, Math.max(0, checkpoints.findLastIndex(isLong)));
    checkpoints.at(-1)!.next = checkpoint;
    if (checkpoints.push(checkpoint) > limits.redisReplicaOffsetsMax) checkpoints.shift();
  }
}

/** Generates or regenerates the bytes of a replication stream for one connection. */
export class HistoryWriter {
  readonly history: ReplicationHistory;
  /** The ID of the last event that was added. Reading the feed continues from here. */
  id: string;
  readonly #out = new RespWriter(WRITER_BYTES, Infinity);
  /** The last checkpoint that was written. */
  #checkpoint: HistoryCheckpoint;
  #database: number;
  #isInTransaction = false;
  /** The stream offset of the first byte in the buffer. */
  #start: number;
  /** The offset up to which the replica already has the stream. */
  readonly #replicaOffset: number;

  constructor(history: ReplicationHistory, checkpoint: HistoryCheckpoint, replicaOffset: number) {
    this.history = history;
    this.#checkpoint = checkpoint;
    this.id = checkpoint.id;
    this.#database = checkpoint.database;
    this.#start = checkpoint.offset;
    this.#replicaOffset = replicaOffset;
    if (checkpoint.command.length > 0) this.#write(checkpoint.command);
    this.#replayCheckpoints();
  }

  /** The stream offset after the last byte written. */
  get offset(): number {
    return this.#start + this.#out.length;
  }

  /**
   * Appends a feed event.
   *
   * @throws DbError `TOO_OLD` if the change cannot be sent to the replica.
   */
  add({ id, command, key, database, more }: FeedEvent): void {
    this.#replayCheckpoints();
    this.id = id;
    if (command === null && key === null) return;
    if (command === null)
      throw fullResyncError("a value was written that is too large for the change feed");
    const words = this.history.translator.translate(command);
    if (more && !this.#isInTransaction) this.#write(["MULTI"]);
    if (database !== this.#database) this.#write(["SELECT", String(database)]);
    this.#write(words);
    if (!more && this.#isInTransaction) this.#write(["EXEC"]);
    this.#database = database;
    this.#isInTransaction = more;
    this.#replayCheckpoints();
  }

  /** Whether {@link insert} is allowed: this is the end of the stream, outside a transaction. */
  get isAtEnd(): boolean {
    return !this.#isInTransaction && this.offset >= this.history.end;
  }

  /** Inserts a command that is not from the feed, and records a checkpoint. */
  insert(command: readonly HistoryArgument[]): void {
    const { offset, id } = this;
    this.history.add({ offset, id, database: this.#database, command, next: null });
    this.#replayCheckpoints();
  }

  /** Returns the bytes written since the last call, except those that the replica already has. */
  take(): Uint8Array {
    this.#replayCheckpoints();
    const skipped = Math.max(0, this.#replicaOffset - this.#start);
    this.#start = this.offset;
    return this.#out.take().subarray(skipped);
  }

  /**
   * Writes the commands of the checkpoints that have been reached. The writer of an earlier
   * connection, whose failure went unnoticed, may also have added some.
   */
  #replayCheckpoints(): void {
    for (let next; (next = this.#checkpoint.next) !== null && next.offset <= this.offset;) {
      if (next.offset < this.offset)
        throw fullResyncError(
          "the change feed no longer matches the replication stream that was already sent",
        );
      this.#checkpoint = next;
      this.#write(next.command);
    }
    this.history.end = Math.max(this.history.end, this.offset);
  }

  #write(command: readonly HistoryArgument[]): void {
    const out = this.#out;
    out.array(command.length);
    for (const word of command) {
      if (typeof word === "string") out.bulkText(word);
      else out.bulk(word, viewOf(word), 0, word.length);
    }
  }
}
