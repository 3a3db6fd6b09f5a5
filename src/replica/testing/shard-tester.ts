// A test shard without Raft: the state machines of a leader and a follower, which apply the same
// entries.
import { invariant } from "../../base/invariant.ts";
import type { DataCommand } from "../../commands/command.ts";
import { appliedCommands } from "../../commands/internal/applied-commands.ts";
import { type OperationOrigin, OperationBuffer } from "../../commands/internal/operation.ts";
import { encodeOperation, encodeWithOrigin } from "../../commands/internal/operation.ts";
import { LATEST_SEMANTICS } from "../../base/features.ts";
import { argsOf, type TestArgument } from "../../commands/testing/command-tester.ts";
import { checkStore } from "../../storage/testing/check-store.ts";
import { ShardKeyspace } from "../../storage/shard-keyspace.ts";
import type { Args } from "../../resp/args.ts";
import { RespWriter } from "../../resp/writer.ts";
import { scriptEngine } from "../../lua/loaded-engine.ts";
import { Applier } from "../apply/applier.ts";
import { Batch, LOGGED } from "../operations/batch.ts";
import { emptyHeader, type EntryHeader } from "../apply/entry-header.ts";
import type { ReplyTarget } from "../reply-target.ts";
import { ScriptRunner } from "../scripts/script-runner.ts";
import { noServices } from "../scripts/script-services.ts";
import { SnapshotInstaller } from "../snapshots/snapshot-manager.ts";
import { ReplicaSnapshotStream } from "../snapshots/snapshot-stream.ts";
import type { Failure } from "../outcome.ts";

/** A reply target that collects all replies in one buffer. */
export class TesterTarget implements ReplyTarget {
  readonly protocol = 2;
  readonly sessionId = 1;
  readonly acknowledged = 0;
  readonly writer: RespWriter = new RespWriter(256);
  openReply(): RespWriter {
    return this.writer;
  }
  closeReply(): void {}
  failReply(_sequence: number, { error }: Failure): void {
    this.writer.error(error);
  }
  rawReply(): void {}
}

/** The two state machines of a test shard, with its log index and clock. */
export class ShardTester {
  readonly shard: number;
  leader: Applier;
  follower: Applier;
  index: number;
  timeMs = 1_700_000_000_000;
  /** The random seed of the next entry. */
  seed = 1;
  /** If true, the follower applies entries only in {@link catchUp}. */
  isFollowerLagging = false;
  readonly #backlog: (() => void)[] = [];
  #pinned: { readonly stream: ReplicaSnapshotStream; readonly digest: string } | null = null;

  constructor(shard: number, index = 0) {
    this.shard = shard;
    this.index = index;
    this.leader = this.#newApplier();
    this.follower = this.#newApplier();
  }

  #newApplier(): Applier {
    const keyspace = new ShardKeyspace({ seed0: 1, seed1: 2, shard: this.shard });
    return new Applier(keyspace, appliedCommands);
  }

  /** Runs a command by name, and returns its RESP reply. */
  run(database: number, name: string, ...words: TestArgument[]): string {
    const command = appliedCommands.byName(name);
    invariant(command !== undefined, `the command ${name} exists`);
    return this.apply(command, argsOf(words), database);
  }

  /** Applies an entry with one operation. */
  apply(
    command: DataCommand,
    args: Args,
    database = 0,
    origin: OperationOrigin | null = null,
  ): string {
    return this.applyAll([{ command, args }], database, origin);
  }

  /** Applies an entry with several operations, and returns their concatenated replies. */
  applyAll(
    operations: readonly { readonly command: DataCommand; readonly args: Args }[],
    database = 0,
    origin: OperationOrigin | null = null,
  ): string {
    const [batch, target] = [new Batch(), new TesterTarget()];
    for (const { command, args } of operations) {
      const plain = new OperationBuffer();
      encodeOperation(plain, command.id, database, 0, args);
      const made = new OperationBuffer();
      encodeWithOrigin(made, plain.bytes, plain.view, 0, plain.length, origin);
      batch.addEncoded(LOGGED, made.bytes, made.view, 0, made.length, target, 0);
    }
    const seed1 = this.seed++;
    const header = {
      ...emptyHeader(),
      semantics: LATEST_SEMANTICS,
      timeMs: this.timeMs,
      seed1,
    };
    const entry = batch.scripts > 0 ? this.#runScripts(batch, header) : batch.seal(header);
    this.index++;
    this.leader.apply(this.index, 1, entry, batch);
    const [index, copy] = [this.index, Buffer.from(entry)];
    this.#backlog.push(() => this.follower.apply(index, 1, copy, null));
    if (!this.isFollowerLagging) this.catchUp();
    return target.writer.take().toString("latin1");
  }

  /** Has the follower apply up to `count` of the entries that it is missing. */
  catchUp(count: number = Infinity): void {
    for (const apply of this.#backlog.splice(0, count)) apply();
  }

  /** Builds the entry for a batch with scripts, as a leader does. Call `loadScripts` first. */
  #runScripts(batch: Batch, header: EntryHeader): Uint8Array {
    const engine = scriptEngine();
    invariant(engine !== null, "the script engine is loaded");
    const clock = { monotonicMs: () => 0, wallMs: () => 0 };
    // The same seed gives the same numbers in every shard.
    let number = header.seed1;
    const random = { uint32: () => number++, fill: () => {} };
    const runner = new ScriptRunner(
      { clock, random, threads: null, scriptServices: noServices },
      () => Infinity,
    );
    const rules = { engine, random, killed: null, limitMs: 1_000, callsMsMax: Infinity };
    const sealed = runner.seal(batch, header, this.leader, [], this.index + 1, rules);
    invariant(
      sealed !== null && "data" in sealed,
      "test scripts are short enough for the event loop",
    );
    return sealed.data;
  }

  /**
   * Replaces the follower with one that is loaded from the leader's snapshot, and swaps their
   * roles.
   */
  restart(): void {
    this.catchUp();
    const made = this.#load(this.#stream());
    this.follower = this.leader;
    this.leader = made;
  }

  /**
   * Starts a snapshot, or loads the one that was started and checks that it has the state of that
   * time.
   */
  pinOrLoad(): void {
    const { keyspace } = this.leader;
    if (this.#pinned === null) {
      this.#pinned = { stream: this.#stream(), digest: keyspace.digest(true) };
      return;
    }
    const { stream, digest } = this.#pinned;
    this.#pinned = null;
    const isSame = this.#load(stream).keyspace.digest(true) === digest;
    invariant(isSame, "a snapshot has the state at its start");
  }

  #stream(): ReplicaSnapshotStream {
    const { appliedIndex: index, timeMs } = this.leader;
    const none = { votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false };
    const conf = { voters: [1], ...none };
    const meta = { shard: this.shard, index, term: 1, timeMs, ceilingMs: 0, conf, members: "" };
    return new ReplicaSnapshotStream(this.leader, meta);
  }

  #load(stream: ReplicaSnapshotStream): Applier {
    const made = this.#newApplier();
    const installer = new SnapshotInstaller(made);
    for (let piece = stream.next(); piece !== null; piece = stream.next()) installer.add(piece);
    installer.finish();
    return made;
  }

  /** Throws if the leader and the follower differ, or if either is internally inconsistent. */
  check(): void {
    this.catchUp();
    const states = [this.leader, this.follower].map(({ keyspace, sessions, timeMs }) => {
      checkStore(keyspace.store);
      const replies = Buffer.from(sessions.encode()[0]!).toString("hex");
      return `${keyspace.digest(true)} ${replies} ${timeMs}`;
    });
    invariant(states[0] === states[1], "the leader and the follower have the same state");
  }
}
