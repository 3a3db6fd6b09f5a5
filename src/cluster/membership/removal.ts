// That this node is no member any more: said once in its log, and to all who bring commands.
import type { KvorumNode } from "../node.ts";

export class Removal {
  /** For probes; null: the node is a member. */
  text: string | null = null;
  /** Set by who has clients. */
  onChange: () => void = () => {};
  readonly #node: KvorumNode;

  constructor(node: KvorumNode) {
    this.#node = node;
  }

  /** It can be taken back: a leader that was cut off does not know who has joined since. */
  set(isRemoved: boolean): void {
    if (isRemoved === (this.text !== null)) return;
    const { identity, environment, router } = this.#node;
    const node = identity.nodeId;
    const fact = `node ${node} was removed from this cluster`;
    this.text = isRemoved ? `${fact}: stop it` : null;
    router.refusals.removal = isRemoved ? `CLUSTERDOWN ${fact}: ask another one` : null;
    if (isRemoved) {
      environment.report("error", "this node was removed from its cluster: stop it", { node });
    }
    this.onChange();
  }
}
