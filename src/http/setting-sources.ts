// Describes each setting and where its value was set, for GET /v1/settings/described.
import { createHmac, randomBytes } from "node:crypto";
import { findParameter } from "../server/config/parameters.ts";
import { ignoredParameters } from "../server/config/ignored-parameters.ts";
import { SharedSettings } from "../server/config/shared-settings.ts";
import { singleValueParameters } from "../server/config/single-value.ts";
import type { RespServer } from "../server/core/resp-server.ts";
import { parameters } from "../server/server.ts";

/**
 * One setting in the response, so the field names are fixed. `isLive` means that it can be changed
 * at run time, and `isForeign` that it exists only for Redis compatibility.
 */
export interface DescribedSetting {
  readonly name: string;
  readonly value: string;
  readonly version: string;
  readonly summary: string;
  readonly source: string;
  readonly scope: "node" | "cluster";
  readonly isLive: boolean;
  readonly isSecret: boolean;
  readonly isSize: boolean;
  readonly isForeign: boolean;
  readonly choices: readonly string[];
  readonly isOldName: boolean;
}

/** Remembers the values at startup, so that a different value can be attributed to CONFIG SET. */
export class SettingSources {
  readonly #server: RespServer;
  readonly #startupSources: ReadonlyMap<string, string>;
  readonly #startupValues: ReadonlyMap<string, string>;
  /** Keeps the version of a secret from confirming a guess. */
  readonly #secretKey = randomBytes(16);

  constructor(server: RespServer, startupSources: ReadonlyMap<string, string>) {
    this.#server = server;
    this.#startupSources = startupSources;
    this.#startupValues = new Map(parameters.map(({ name, get }) => [name, get(server)]));
  }

  /** Returns all settings, sorted by name. */
  describe(): DescribedSetting[] {
    const foreign = new Set([...singleValueParameters, ...ignoredParameters]);
    return parameters
      .map((parameter): DescribedSetting => {
        const { name, summary, prepare } = parameter;
        const value = parameter.get(this.#server);
        const isSecret = parameter.show !== undefined;
        const isForeign = foreign.has(parameter);
        return {
          name,
          value: isSecret ? "" : value,
          version: this.versionOf(name, value),
          summary,
          source: this.#sourceOf(name, value),
          scope: parameter.isShared === true ? "cluster" : "node",
          isLive: prepare !== null && parameter.ignoresChanges !== true,
          isSecret,
          // `maxmemory` is the only size whose flag is not derived from its parameter.
          isSize: parameter.startup?.value.startsWith("bytes") ?? name === "maxmemory",
          isForeign,
          choices: parameter.choices ?? [],
          isOldName: parameter.newName !== undefined,
        };
      })
      .toSorted((left, right) => (left.name < right.name ? -1 : 1));
  }

  /** Returns the version that a setting has with this value. */
  versionOf(name: string, value: string): string {
    const key = findParameter(this.#server, name)?.show === undefined ? name : this.#secretKey;
    return createHmac("sha256", key).update(value).digest("hex").slice(0, 32);
  }

  #sourceOf(name: string, value: string): string {
    const origin = this.#server.get(SharedSettings).originOf(name);
    if (origin === "command") return "CONFIG SET, for all nodes";
    if (origin === "configuration") return "a node's configuration, for all nodes";
    if (value !== this.#startupValues.get(name)) return "CONFIG SET";
    return this.#startupSources.get(name) ?? "default";
  }
}
