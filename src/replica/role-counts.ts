// For metrics, counts the elections that a replica has stood in, and the new leaders it has seen.
import type { Raft } from "../raft/raft-core.ts";
import { Role } from "../raft/types.ts";

export class RoleCounts {
  elections = 0;
  leaderChanges = 0;
  #electionTerm = 0;
  #lastLeader = 0;

  onRoleChanged({ role, term, leader }: Raft): void {
    const isCampaigning = role === Role.candidate || role === Role.leader;
    if (isCampaigning && term !== this.#electionTerm) {
      this.#electionTerm = term;
      this.elections++;
    }
    if (leader === 0 || leader === this.#lastLeader) return;
    this.#lastLeader = leader;
    this.leaderChanges++;
  }
}
