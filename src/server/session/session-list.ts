// The open sessions of a server by their ids, and how many of them `maxclients` counts.
import type { ClientIds } from "../client-ids.ts";
import type { Session } from "./session.ts";

export class SessionList extends Map<number, Session> {
  /** Of programs in this process, whose own clients are counted elsewhere. */
  readonly #shared = new Set<number>();
  /** All that ever came. */
  #count = 0;

  /** Clients, as `maxclients` means them. */
  get counted(): number {
    return this.size - this.#shared.size;
  }

  /**
   * Whether one more client may come. When all places are taken, the oldest one that has not logged
   * in goes: else those who never do could keep everybody out.
   */
  makeRoom(countMax: number): boolean {
    if (this.counted < countMax) return true;
    for (const session of this.values()) {
      if (session.state.authenticated || this.#shared.has(session.id)) continue;
      session.destroy();
      break;
    }
    return this.counted < countMax;
  }

  newId({ first, step }: ClientIds): number {
    return this.#count++ * step + first;
  }

  enter(session: Session, isShared: boolean): void {
    this.set(session.id, session);
    if (isShared) this.#shared.add(session.id);
  }

  override delete(id: number): boolean {
    this.#shared.delete(id);
    return super.delete(id);
  }
}
