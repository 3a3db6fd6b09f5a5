// How the parameters that hold for all nodes stand among the system's data.

/** Name of what holds them all, as JSON: so that some can change as one. */
export const SETTINGS_NAME = "settings";

/** By name their texts. */
export function decodeSettings(text: string | null): ReadonlyMap<string, string> {
  return new Map(text ? (JSON.parse(text) as [string, string][]) : []);
}

/** Of two with the same name the later one counts. */
export function encodeSettings(settings: readonly (readonly [string, string])[]): string {
  return JSON.stringify([...new Map(settings)]);
}
