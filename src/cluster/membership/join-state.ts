// The durable state of a node that is not a member yet: its join token, and its promise in a
// bootstrap. It survives crashes, so that a node neither gets two IDs nor helps to create two
// clusters.
import { crc32OfText } from "../../base/checksum.ts";
import { DbError } from "../../base/errors.ts";
import { failpoints } from "../../base/failpoints.ts";
import type { Disk } from "../../platform/disk.ts";
import type { Random } from "../../platform/random.ts";
import { newClusterId } from "../data-dir/identity.ts";
import { readWholeFile, replaceFile } from "../data-dir/small-file.ts";

/** The file in the data directory. It is deleted once the node is a member. */
export const JOIN_STATE_FILE = "joining.json";
const FORMAT = 1;

interface StoredJoinState {
  /**
   * The join token, generated once. The leader assigns the same node ID to all requests with it.
   */
  readonly token: string;
  /** A random candidate ID. The node with the lowest one creates the cluster. */
  readonly candidate: number;
  /** The ID of the cluster that this node would create. */
  readonly bootstrapId: string;
  /**
   * The ID of the only bootstrap that this node may take part in. Empty if it has not promised yet.
   */
  readonly promisedTo: string;
}

/** The state of a node that is not a member yet. Every change is synced before it is acted on. */
export class JoinState {
  readonly path: string;
  readonly token: string;
  readonly candidate: number;
  readonly bootstrapId: string;
  readonly #disk: Disk;
  readonly #directory: string;
  #stored: StoredJoinState;
  #writing: Promise<void> = Promise.resolve();

  private constructor(disk: Disk, directory: string, stored: StoredJoinState) {
    this.#disk = disk;
    this.#directory = directory;
    this.#stored = stored;
    this.token = stored.token;
    this.candidate = stored.candidate;
    this.bootstrapId = stored.bootstrapId;
    this.path = `${directory}/${JOIN_STATE_FILE}`;
  }

  /**
   * Reads the state, or generates and saves it if there is none.
   *
   * @throws DbError `JOIN_STATE_CORRUPT` if the file is corrupt or has a newer format.
   */
  static async open(disk: Disk, directory: string, random: Random): Promise<JoinState> {
    const bytes = await readWholeFile(disk, directory, JOIN_STATE_FILE);
    if (bytes !== null) return new JoinState(disk, directory, decode(bytes, directory));
    const state = new JoinState(disk, directory, {
      token: newClusterId(random),
      candidate: (random.uint32() % 2 ** 20) * 2 ** 32 + random.uint32() + 1,
      bootstrapId: newClusterId(random),
      promisedTo: "",
    });
    await state.#save();
    return state;
  }

  get promisedTo(): string {
    return this.#stored.promisedTo;
  }

  /**
   * Promises permanently to take part in this bootstrap and no other.
   *
   * @returns Resolves once the promise is on disk. False if the node had already promised another
   *   bootstrap.
   */
  async promise(bootstrapId: string): Promise<boolean> {
    if (this.#stored.promisedTo === "") {
      this.#stored = { ...this.#stored, promisedTo: bootstrapId };
      this.#writing = this.#save();
      failpoints.reached?.("bootstrap.promise.writing");
    }
    await this.#writing;
    failpoints.reached?.("bootstrap.promise.written");
    return this.#stored.promisedTo === bootstrapId;
  }

  /** Deletes the file. Called once the node is a member. */
  async remove(): Promise<void> {
    await this.#disk.remove(this.path);
    failpoints.reached?.("joinState.removed");
    await this.#disk.syncDirectory(this.#directory);
  }

  async #save(): Promise<void> {
    const file = { format: FORMAT, checksum: checksumOf(this.#stored), state: this.#stored };
    const bytes = Buffer.from(`${JSON.stringify(file, null, 2)}\n`);
    await replaceFile(this.#disk, this.#directory, JOIN_STATE_FILE, bytes);
    failpoints.reached?.("joinState.saved");
  }
}

function decode(bytes: Uint8Array, directory: string): StoredJoinState {
  const path = `${directory}/${JOIN_STATE_FILE}`;
  let cause: unknown;
  try {
    const text = Buffer.from(bytes).toString("utf8");
    const file = JSON.parse(text) as { format: number; checksum: number; state: StoredJoinState };
    if (file.format === FORMAT && file.checksum === checksumOf(file.state)) return file.state;
  } catch (error) {
    cause = error;
  }
  throw new DbError(
    "JOIN_STATE_CORRUPT",
    `${path} is corrupt or was written by a newer release. This node is not a cluster member ` +
      "yet, so you can empty its data directory and restart it",
    { file: path },
    cause,
  );
}

function checksumOf(stored: StoredJoinState): number {
  const { token, candidate, bootstrapId, promisedTo } = stored;
  return crc32OfText(JSON.stringify([token, candidate, bootstrapId, promisedTo]));
}
