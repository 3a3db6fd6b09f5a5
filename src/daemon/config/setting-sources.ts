// Collects a node's settings from all sources. Flags override the environment, which overrides the
// configuration file, which overrides the defaults.
import { buffer } from "node:stream/consumers";
import { type Command, InvalidArgumentError, Option } from "commander";
import { DbError } from "../../base/errors.ts";
import { helpLayout } from "../../terminal/help-layout.ts";
import {
  type GivenValue,
  closestName,
  type ServerSetting,
  type SettingValue,
  variableOf,
  badConfig,
} from "./setting.ts";
import { serverSettings } from "./settings.ts";
import { reconcileDefaults } from "./defaults.ts";
import { separateRedisFlags } from "./redis/flags.ts";
import type { RedisConfig } from "./redis/setup.ts";
import { type Directive, isRedisFormat } from "./redis/syntax.ts";

const PREFIX = "KVORUM_";
/** The option under which the flags of `redis-server` are stored. */
const REDIS_FLAGS = "redisFlags";
/** The option that is set by the argument `-`. */
const READS_STDIN = "readsStdin";
const FILE_VARIABLE = "KVORUM_CONFIG";
/** Names a file into which the server writes the path of its data directory. */
export const HEALTH_VARIABLE = "KVORUM_HEALTH_FILE";
/** Marks the process that `daemonize yes` has started. */
export const BACKGROUND_VARIABLE = "KVORUM_IN_BACKGROUND";
/** The prefix of the variables with which a container image replaces the built-in defaults. */
const DEFAULT_PREFIX = "KVORUM_DEFAULT_";
/** The defaults of `kvorum redis-server`, by setting name. */
const REDIS_SERVER_DEFAULTS: Readonly<Record<string, string>> = { "cluster-enabled": "no" };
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
  /** Null without a file or flags of Redis. */
  readonly redis: RedisConfig | null;
  /** What the operator should know about how the sources were combined. */
  readonly warnings: readonly string[];
}

/** Adds a flag for each setting, `--config`, and the arguments of `redis-server`. */
export function addServerFlags(command: Command): void {
  command.configureHelp({ ...helpLayout, optionDescription: (option) => option.description });
  for (const { name, value, text, group, defaultValue, parse, hidden } of serverSettings) {
    const suffix = defaultValue === undefined ? "" : ` (default: ${defaultValue})`;
    const option = new Option(`--${name} <${value}>`, text + suffix)
      .helpGroup(`${group}:`)
      .argParser(parse);
    command.addOption(hidden === true ? option.hideHelp() : option);
  }
  command.option("--config <file>", "read settings from this TOML file or redis.conf");
  acceptRedisArguments(command);
}

function acceptRedisArguments(command: Command): void {
  const ownFlags = new Set(command.options.map((option) => option.name()));
  const parseOptions = command.parseOptions.bind(command);
  command.usage("[file] [options]");
  command.parseOptions = (args) => {
    const { directives, rest, readsStdin } = separateRedisFlags(args, ownFlags);
    if (readsStdin) command.setOptionValue(READS_STDIN, true);
    if (directives.length > 0) command.setOptionValue(REDIS_FLAGS, directives);
    const parsed = parseOptions(rest);
    if (parsed.operands.length === 1 && command.getOptionValue("config") === undefined) {
      command.setOptionValue("config", parsed.operands.pop());
    }
    return parsed;
  };
}

/**
 * Merges the settings of all sources.
 *
 * @param flags The options as parsed by commander.
 * @param isRedisServer Whether the command stands in for `redis-server`.
 * @throws DbError `BAD_CONFIG` with the source of the invalid value and a hint.
 */
export async function gatherSettings(
  flags: Readonly<Record<string, unknown>>,
  environment: Readonly<Record<string, string | undefined>>,
  isRedisServer = false,
): Promise<GivenSettings> {
  const configFile = textOf(flags["config"]) || (environment[FILE_VARIABLE] ?? "");
  const directives = (flags[REDIS_FLAGS] ?? []) as readonly Directive[];
  const file = configFile === "" ? null : await readConfigFile(configFile);
  const input = flags[READS_STDIN] === true ? await readStandardInput() : null;
  const values = new Map(typeof file === "string" ? [] : file);
  const usesRedis =
    isRedisServer || typeof file === "string" || input !== null || directives.length > 0;
  const setup = usesRedis ? new (await import("./redis/setup.ts")).RedisSetup(values) : null;
  if (typeof file === "string") setup?.applyFile(file, configFile);
  if (input !== null) setup?.applyFile(input, "standard input");
  const fromFiles = new Map(values);
  for (const [name, given] of environmentValues(environment, PREFIX)) values.set(name, given);
  for (const directive of directives) setup?.apply(directive);
  for (const [name, given] of flagValues(flags)) values.set(name, given);
  const warnings = reconcileDefaults(values, fromFiles, defaultValues(environment, isRedisServer));
  return { values, configFile, redis: setup?.finish(isRedisServer) ?? null, warnings };
}

function defaultValues(
  environment: Readonly<Record<string, string | undefined>>,
  isRedisServer: boolean,
): Map<string, GivenValue> {
  const values = environmentValues(environment, DEFAULT_PREFIX);
  for (const { name, parse } of isRedisServer ? serverSettings : []) {
    const text = REDIS_SERVER_DEFAULTS[name];
    if (text === undefined || values.has(name)) continue;
    values.set(name, { value: parse(text), source: "default of redis-server" });
  }
  return values;
}

async function readStandardInput(): Promise<string> {
  const { textFrom } = await import("./config-file.ts");
  return textFrom(await buffer(process.stdin));
}

/** Returns the values without their sources. */
export function plainValues(given: GivenSettings["values"]): Map<string, SettingValue> {
  return new Map([...given].map(([name, { value }]) => [name, value]));
}

/** Returns the values of a TOML file, or the text of a redis.conf. The parser is loaded lazily. */
async function readConfigFile(path: string): Promise<Map<string, GivenValue> | string> {
  const { parseConfig, readText } = await import("./config-file.ts");
  const text = readText(path);
  return isRedisFormat(text, path) ? text : parseConfig(text, path, serverSettings);
}

function flagValues(flags: Readonly<Record<string, unknown>>): Map<string, GivenValue> {
  const values = new Map<string, GivenValue>();
  for (const { name } of serverSettings) {
    const source = `--${name}`;
    const value = flags[new Option(source).attributeName()] as SettingValue | undefined;
    if (value !== undefined) values.set(name, { value, source });
  }
  return values;
}

function environmentValues(
  environment: Readonly<Record<string, string | undefined>>,
  prefix: typeof PREFIX | typeof DEFAULT_PREFIX,
): Map<string, GivenValue> {
  const values = new Map<string, GivenValue>();
  for (const [variable, text] of Object.entries(environment)) {
    if (text === undefined || !variable.startsWith(prefix)) continue;
    if (prefix === PREFIX && variable.startsWith(DEFAULT_PREFIX)) continue;
    if (variable === FILE_VARIABLE || variable === HEALTH_VARIABLE) continue;
    if (CLIENT_VARIABLE.test(variable) || SERVICE_NAME.test(variable) || SERVICE_VALUE.test(text))
      continue;
    const plain = PREFIX + variable.slice(prefix.length);
    const setting = serverSettings.find(({ name }) => variableOf(name) === plain);
    if (setting === undefined) throw unknownVariable(variable, prefix);
    values.set(setting.name, { value: readVariable(setting, variable, text), source: variable });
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

function unknownVariable(variable: string, prefix: string): DbError {
  const near = closestName(variable.slice(prefix.length), serverSettings);
  const hint =
    near === ""
      ? "`kvorum server --help` lists the settings. For example, --peer-port is KVORUM_PEER_PORT"
      : `did you mean ${variableOf(near).replace(PREFIX, prefix)}?`;
  return badConfig(`the environment variable ${variable} does not match any setting: ${hint}`);
}

function textOf(value: unknown): string {
  return typeof value === "string" ? value : "";
}
