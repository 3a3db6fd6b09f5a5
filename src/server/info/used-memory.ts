// Tracks `used_memory` and its peak. Tools divide it by `maxmemory`, so it counts only the memory
// that `maxmemory` limits.
import type { FeaturePart } from "../core/feature.ts";
import type { RespServer } from "../core/resp-server.ts";
import type { KeyspaceView } from "../node-view.ts";

export class UsedMemory implements FeaturePart {
  readonly #server: RespServer;
  #peakBytes = 0;

  constructor(server: RespServer) {
    this.#server = server;
  }

  /** Returns the current size of the data in memory, and the highest size of any sample. */
  sample(keyspace: KeyspaceView = this.#server.node.keyspace()): {
    readonly usedBytes: number;
    readonly peakBytes: number;
  } {
    const usedBytes = keyspace.liveBytes;
    this.#peakBytes = Math.max(this.#peakBytes, usedBytes);
    return { usedBytes, peakBytes: this.#peakBytes };
  }

  onSecond(): void {
    this.sample();
  }

  resetStats(): void {
    this.#peakBytes = 0;
  }
}
