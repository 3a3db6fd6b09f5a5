// Reads that a connection was sent elsewhere with. Some clients hold a node for a leader or for a
// replica of everything, and never send READONLY to one that is both: who comes again after a
// redirection means to read here.
import { SLOT_COUNT } from "../../base/slot.ts";

export class RedirectedReads {
  /** A bit for each slot. */
  #slots: Uint8Array | null = null;

  /** Notes a redirection; false: this connection has had it before. */
  note(slot: number): boolean {
    this.#slots ??= new Uint8Array(SLOT_COUNT / 8);
    const bit = 1 << (slot & 7);
    if ((this.#slots[slot >>> 3]! & bit) !== 0) return false;
    this.#slots[slot >>> 3]! |= bit;
    return true;
  }
}
