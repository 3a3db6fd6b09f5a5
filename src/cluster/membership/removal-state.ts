// Tracks whether this node has been removed from its cluster. A removal is logged once, and the
// node then rejects the commands of its clients.
import { writeRemovalMarker } from "./rejoin.ts";

import type { Identity } from "../data-dir/identity.ts";
import type { NodeEnvironment, NodeOptions } from "../node-environment.ts";

export class RemovalState {
  /**
   * The error for all operations, including reads, once this node has been removed from the
   * cluster. Null while it is a member.
   */
  error: string | null = null;
  /** The message for health probes, or null while the node is a member. */
  message: string | null = null;
  /** Called when the state changes. The server sets it, so that it can reject commands. */
  onChange: () => void = () => {};
  /**
   * Called with `--rejoin` once the removal marker is on disk, so that a restart creates a new
   * node.
   */
  onMarkerWritten: () => void = () => {};
  readonly #environment: NodeEnvironment;
  readonly #identity: Identity;
  readonly #options: NodeOptions;
  #mustWriteMarker: boolean;

  constructor(
    environment: NodeEnvironment,
    identity: Identity,
    options: NodeOptions,
    rejoins: boolean,
  ) {
    this.#environment = environment;
    this.#identity = identity;
    this.#options = options;
    this.#mustWriteMarker = rejoins;
  }

  /**
   * Records that the removal is committed, and so is final. With `--rejoin`, this writes the
   * marker.
   */
  confirm(): void {
    if (!this.#mustWriteMarker) return;
    this.#mustWriteMarker = false;
    writeRemovalMarker(this.#environment.disk, this.#options.directory, this.#identity).then(
      () => this.onMarkerWritten(),
      this.#environment.onFatal,
    );
  }

  /**
   * Sets whether the node counts as removed. This is reversible, because a partitioned leader may
   * reject a node that joined after the partition began.
   */
  set(isRemoved: boolean): void {
    if (isRemoved === (this.message !== null)) return;
    const node = this.#identity.nodeId;
    const summary = `node ${node} was removed from this cluster`;
    this.message = isRemoved ? `${summary} and should be stopped` : null;
    this.error = isRemoved ? `CLUSTERDOWN ${summary}: connect to another node` : null;
    if (isRemoved) {
      this.#environment.report("error", "this node was removed from its cluster: stop it", {
        node,
      });
    }
    this.onChange();
  }
}
