// Collects a node's settings from all sources. Flags override the environment, which overrides the
// configuration file.
import { type Command, InvalidArgumentError, Option } from "commander";
import { DbError } from "../../base/errors.ts";
import { helpLayout } from "../../terminal/help-layout.ts";
import {
  addValue,
  type GivenValue,
  closestName,
  namesOf,
  type ServerSetting,
  type SettingValue,
  variableOf,
  badConfig,
} from "./setting.ts";
import { serverSettings } from "./settings.ts";

const PREFIX = "KVORUM_";
const FILE_VARIABLE = "KVORUM_CONFIG";
/** Variables of the client tools, which a node ignores. */
const CLIENT_VARIABLE = /^KVORUM_(CLI_|S3_|SOURCE_AUTH$)/;
/** Variables that Kubernetes and Docker set for a service whose name starts with `kvorum`. */
const SERVICE_NAME = /_SERVICE_(HOST|PORT)(_|$)|_PORT_\d+_(TCP|UDP)/;
const SERVICE_VALUE = /^(tcp|udp):\/\//;

/** All explicitly set values, with their sources. */
export interface GivenSettings {
  readonly values: ReadonlyMap<string, GivenValue>;
  /** The path of the configuration file. Empty if there is none. */
  readonly configFile: string;
}

/** Adds a flag for each setting, and `--config`. */
export function addServerFlags(command: Command): void {
  command.configureHelp({ ...helpLayout, optionDescription: (option) => option.description });
  for (const {
    name,
    formerName,
    value,
    text,
    group,
    defaultValue,
    parse,
    hidden,
  } of serverSettings) {
    const suffix = defaultValue === undefined ? "" : ` (default: ${defaultValue})`;
    const option = new Option(`--${name} <${value}>`, text + suffix)
      .helpGroup(`${group}:`)
      .argParser(parse);
    command.addOption(hidden === true ? option.hideHelp() : option);
    if (formerName === undefined) continue;
    command.addOption(new Option(`--${formerName} <${value}>`).argParser(parse).hideHelp());
  }
  command.option("--config <file>", "read settings from this TOML file");
}

/**
 * Merges the settings of all sources.
 *
 * @param flags The options as parsed by commander.
 * @throws DbError `BAD_CONFIG` with the source of the invalid value and a hint.
 */
export async function gatherSettings(
  flags: Readonly<Record<string, unknown>>,
  environment: Readonly<Record<string, string | undefined>>,
): Promise<GivenSettings> {
  const configFile = textOf(flags["config"]) || (environment[FILE_VARIABLE] ?? "");
  const values = new Map(configFile === "" ? [] : await fileValues(configFile));
  for (const [name, given] of environmentValues(environment)) values.set(name, given);
  for (const [name, given] of flagValues(flags)) values.set(name, given);
  return { values, configFile };
}

/** Returns the values without their sources. */
export function plainValues(given: GivenSettings["values"]): Map<string, SettingValue> {
  return new Map([...given].map(([name, { value }]) => [name, value]));
}

/** The TOML parser is imported lazily, so that it is loaded only if there is a file. */
async function fileValues(path: string): Promise<Map<string, GivenValue>> {
  const { parseConfig, readText } = await import("./config-file.ts");
  return parseConfig(readText(path), path, serverSettings);
}

function flagValues(flags: Readonly<Record<string, unknown>>): Map<string, GivenValue> {
  const values = new Map<string, GivenValue>();
  for (const setting of serverSettings) {
    for (const name of namesOf(setting)) {
      const source = `--${name}`;
      const value = flags[new Option(source).attributeName()] as SettingValue | undefined;
      if (value !== undefined) addValue(values, setting, { value, source });
    }
  }
  return values;
}

function environmentValues(
  environment: Readonly<Record<string, string | undefined>>,
): Map<string, GivenValue> {
  const values = new Map<string, GivenValue>();
  for (const [variable, text] of Object.entries(environment)) {
    if (text === undefined || !variable.startsWith(PREFIX) || variable === FILE_VARIABLE) continue;
    if (CLIENT_VARIABLE.test(variable) || SERVICE_NAME.test(variable) || SERVICE_VALUE.test(text))
      continue;
    const setting = serverSettings.find((each) => namesOf(each).map(variableOf).includes(variable));
    if (setting === undefined) throw unknownVariable(variable);
    addValue(values, setting, { value: readVariable(setting, variable, text), source: variable });
  }
  return values;
}

function readVariable(setting: ServerSetting, variable: string, text: string): SettingValue {
  try {
    return setting.parse(text);
  } catch (error) {
    if (!(error instanceof InvalidArgumentError)) throw error;
    const shown = setting.isSecret === true ? "" : ` "${text}"`;
    throw badConfig(`${variable}: invalid value${shown}. ${error.message}`);
  }
}

function unknownVariable(variable: string): DbError {
  const near = closestName(variable.slice(PREFIX.length), serverSettings);
  const hint =
    near === ""
      ? "`kvorum server --help` lists the settings. For example, --peer-port is KVORUM_PEER_PORT"
      : `did you mean ${variableOf(near)}?`;
  return badConfig(`the environment variable ${variable} does not match any setting: ${hint}`);
}

function textOf(value: unknown): string {
  return typeof value === "string" ? value : "";
}
