// `kvorum config print`: lists each setting with its value, its source and how it can be changed.
import { hideSecrets } from "../base/hide-secrets.ts";
import { HTTP_PORT_OFFSET, derivedPort, PEER_PORT_OFFSET } from "../bootstrap/node-config.ts";
import type { GivenValue } from "../daemon/config/setting.ts";
import { serverSettings } from "../daemon/config/settings.ts";
import { textTable } from "../terminal/text-table.ts";

/** The effective value of one setting. */
export interface ExplainedSetting {
  readonly name: string;
  /** Empty if the setting has no value. */
  readonly value: string;
  /** Where the value was set, or `default`. */
  readonly source: string;
  /** The name for CONFIG SET. Null if changing the setting requires a restart. */
  readonly parameter: string | null;
}

/** Returns all settings in the order of the help text, with secrets masked. */
export function explainSettings(given: ReadonlyMap<string, GivenValue>): ExplainedSetting[] {
  const port = Number(given.get("port")?.value ?? 6379);
  const derivedPorts: Readonly<Record<string, number>> = {
    "peer-port": derivedPort(port, PEER_PORT_OFFSET),
    "http-port": derivedPort(port, HTTP_PORT_OFFSET),
  };
  return serverSettings
    .filter(({ name, hidden }) => hidden !== true || given.has(name))
    .map(({ name, defaultValue, parameter = null, isSecret }) => {
      const found = given.get(name);
      if (found === undefined) {
        const value = defaultValue ?? String(derivedPorts[name] ?? "");
        return { name, value, source: "default", parameter };
      }
      const value = isSecret === true ? "(secret)" : hideSecrets(String(found.value));
      return { name, value, source: found.source, parameter };
    });
}

/** Maps the CONFIG name of each explicitly set setting to the source of its value. */
export function sourcesByParameter(
  given: ReadonlyMap<string, GivenValue>,
): ReadonlyMap<string, string> {
  const sources = new Map<string, string>();
  for (const { name, parameter } of serverSettings) {
    const source = given.get(name)?.source;
    if (source !== undefined) sources.set(parameter ?? name, source);
  }
  return sources;
}

/** Formats the settings as a table. */
export function settingsText(settings: readonly ExplainedSetting[]): string {
  const rows = settings.map(({ name, value, source, parameter }) => {
    return [
      name,
      value || "-",
      source,
      parameter === null ? "at start" : `CONFIG SET ${parameter}`,
    ];
  });
  const headings = ["SETTING", "VALUE", "FROM", "CHANGED BY"].map((heading) => ({ heading }));
  return textTable(headings, rows).join("\n");
}
