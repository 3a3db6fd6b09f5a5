// Applies the defaults of a container image. Up to release 0.5.0, the image's values overrode the
// configuration file, so a file can have values that have never been in effect.
import { existsSync } from "node:fs";
import { resolve } from "node:path";
import { IDENTITY_FILE } from "../../cluster/data-dir/identity.ts";
import { isLoopback } from "../../server/loopback.ts";
import { badConfig, type GivenValue } from "./setting.ts";

type Values = ReadonlyMap<string, GivenValue>;

/**
 * Adds the defaults for the settings that `values` lacks.
 *
 * @returns Warnings for the operator.
 * @throws DbError `BAD_CONFIG` if a file names a directory without a node while the default
 *   directory has one.
 */
export function reconcileDefaults(
  values: Map<string, GivenValue>,
  fromFiles: Values,
  defaults: Values,
): string[] {
  const warnings: string[] = [];
  const setByFile = (name: string): GivenValue | undefined =>
    values.get(name) === fromFiles.get(name) ? values.get(name) : undefined;
  const [data, usualData] = [setByFile("data"), defaults.get("data")];
  // COMPAT(data 0.5.0)
  if (data !== undefined && usualData !== undefined && hasNode(usualData) && !hasNode(data)) {
    const [named, usual] = [String(data.value), String(usualData.value)];
    throw badConfig(
      `${data.source} selects the directory ${named}, but the node's data is in ${usual}. Remove ` +
        `that line, or move the contents of ${usual} to ${named}`,
    );
  }
  const [bind, usualBind] = [setByFile("bind"), defaults.get("bind")];
  if (bind !== undefined && usualBind !== undefined && isLocal(bind) && !isLocal(usualBind)) {
    warnings.push(
      `${bind.source} binds only to loopback, so nothing outside this container or host can ` +
        `connect. Remove that line to listen on ${String(usualBind.value)}`,
    );
  }
  for (const [name, given] of defaults) {
    if (!values.has(name)) values.set(name, { ...given, isDefault: true });
  }
  return warnings;
}

function hasNode({ value }: GivenValue): boolean {
  return existsSync(resolve(String(value), IDENTITY_FILE));
}

function isLocal({ value }: GivenValue): boolean {
  return String(value).split(",").every(isLoopback);
}
