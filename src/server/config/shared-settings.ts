// Cluster-wide parameters, such as the eviction policy. They are stored in the system shard (shard
// 1), so a change on one node applies to all nodes and survives restarts. Until a parameter is
// stored, each node uses its startup value.
import type { FeaturePart } from "../core/feature.ts";
import type { RespServer } from "../core/resp-server.ts";
import { decodeSettings, encodeSettings, SETTINGS_NAME } from "../core/settings-format.ts";
import { storedNameOf } from "./parameter.ts";
import { type Assignment, findParameter, setParameters } from "./parameters.ts";

/** Stores cluster-wide settings and applies the stored values on this node. */
export class SharedSettings implements FeaturePart {
  readonly #server: RespServer;
  #text = "";
  #values: ReadonlyMap<string, string> = new Map();

  constructor(server: RespServer) {
    this.#server = server;
  }

  /** Returns true if a cluster-wide value is stored for the parameter. */
  has(name: string): boolean {
    const parameter = findParameter(this.#server, name);
    return parameter !== undefined && this.#values.has(storedNameOf(parameter));
  }

  /**
   * Sets parameters on all nodes. Resolves when the change is durable and applied on this node.
   *
   * @param assignments Assignments whose values the caller has already validated.
   * @throws DbError with the text of an error reply.
   */
  async change(assignments: readonly Assignment[]): Promise<void> {
    const wanted = assignments.map(
      ({ parameter, text }) => [storedNameOf(parameter), text] as const,
    );
    const awaited = assignments.find(
      ({ parameter, text }) =>
        parameter.awaitsAllNodes === true && this.#values.get(storedNameOf(parameter)) !== text,
    );
    await this.#server.systemData.update(SETTINGS_NAME, (present) =>
      encodeSettings([...decodeSettings(present), ...wanted]),
    );
    if (awaited !== undefined) await this.#awaitAllNodes(awaited.parameter.name);
  }

  /**
   * Waits for the other nodes, unless they lag by more than `accessLeaseMs`. The version of the
   * scripts marks the position in the log, because a node that lags in it serves other commands.
   */
  async #awaitAllNodes(name: string): Promise<void> {
    const isConfirmed = await this.#server.access?.tryAnnounce("scripts", "applied");
    if (isConfirmed === false)
      this.#server.report("warn", "cluster setting not confirmed", { name });
  }

  /** Applies the stored settings that have changed. */
  onSystemData(): void {
    const server = this.#server;
    const text = server.systemData.get(SETTINGS_NAME) ?? "";
    if (text === this.#text) return;
    const before = this.#values;
    this.#text = text;
    this.#values = decodeSettings(text);
    for (const [storedName, value] of this.#values) {
      const parameter = server.parameters.find(
        (each) => each.newName === undefined && storedNameOf(each) === storedName,
      );
      // Skip unchanged values, and parameters of a later release that this one does not have.
      if (before.get(storedName) === value || parameter?.isShared !== true) continue;
      const failure = setParameters(server, [{ parameter, text: value }]);
      const { name } = parameter;
      if (failure === null) server.report("info", "cluster setting applied", { name, value });
      else server.report("warn", "cluster setting not applied", { ...failure, name });
    }
  }
}
