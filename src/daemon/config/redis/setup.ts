// Applies Redis directives to a node's settings in their order, and then resolves those that depend
// on each other. directives.ts decides what each one does.
import { randomUUID } from "node:crypto";
import { existsSync, realpathSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { InvalidArgumentError } from "commander";
import { closestOf } from "../../../base/closest-name.ts";
import { IDENTITY_FILE } from "../../../cluster/data-dir/identity.ts";
import type { ConfiguredUser } from "../../../server/core/users.ts";
import { isLoopback } from "../../../server/loopback.ts";
import { CommandTable, dataCommands } from "../../../commands/table.ts";
import { CommandEntry } from "../../../server/core/command-entry.ts";
import { features, serverCommands } from "../../../server/server.ts";
import { splitAddress } from "../addresses.ts";
import { readText } from "../config-file.ts";
import { badConfig, type GivenValue, type ServerSetting } from "../setting.ts";
import { DEFAULT_DATA_DIRECTORY, serverSettings } from "../settings.ts";
import { DEFAULT_REDIS_FILES, type RedisFiles } from "./data-files.ts";
import { ANNOUNCE_DIRECTIVES, directiveNames, ruleOf } from "./directives.ts";
import { type Directive, includedFiles, parseAclFile, parseDirectives } from "./syntax.ts";

const TLS_FILES = ["tls-cert-file", "tls-key-file", "tls-ca-cert-file"];
/** An operator who gives one of these settings expects the node to keep its data. */
const LASTING_SETTINGS = ["data", "import-redis-data", "join", "bootstrap-expect"];

/** The files of a server that runs in the background. Each is null if it is not configured. */
export interface Background {
  readonly logFile: string | null;
  readonly pidFile: string | null;
}

/** What Redis directives configure in addition to settings. */
export interface RedisConfig {
  /** Null if neither a file nor a flag could define users. */
  readonly users: readonly ConfiguredUser[] | null;
  readonly files: RedisFiles;
  /** Null if the server stays in the foreground. */
  readonly background: Background | null;
  /** Whether the data directory is deleted when the server exits. */
  readonly isTemporary: boolean;
  /** The names of the directives that have no effect. */
  readonly ignored: readonly string[];
  /** The ways in which the node will behave differently than its operator may expect. */
  readonly differences: readonly string[];
}

/** The state of a translation. It collects errors, so that one attempt shows all of them. */
export class RedisSetup {
  /** The settings so far. The caller adds those of other sources in the order of precedence. */
  readonly values: Map<string, GivenValue>;
  readonly differences: Set<string> = new Set();
  readonly #ignored = new Set<string>();
  readonly #errors: string[] = [];
  /** The last accepted directive of each name. */
  readonly #last = new Map<string, Directive>();
  readonly #users: Directive[] = [];
  /** The files that are being read, to detect a cycle of `include` lines. */
  readonly #reading = new Set<string>();
  /** Redis's working directory, which `dir` changes. */
  #directory = resolve();
  #tlsPort: (GivenValue & Pick<Directive, "isFlag">) | null = null;
  #hasFile = false;

  constructor(values: Map<string, GivenValue>) {
    this.values = values;
  }

  /** Applies the directives of a file. @throws DbError `BAD_CONFIG` for invalid syntax. */
  applyFile(text: string, path: string): void {
    this.#hasFile = true;
    for (const directive of parseDirectives(text, path)) this.apply(directive);
  }

  apply(directive: Directive): void {
    try {
      this.#decide(directive);
      this.#last.set(directive.name, directive);
    } catch (error) {
      if (!(error instanceof InvalidArgumentError)) throw error;
      this.#reject(directive, error.message);
    }
  }

  /** Call it after all sources were applied. @throws DbError `BAD_CONFIG` with all errors. */
  finish(isRedisServer: boolean): RedisConfig {
    this.#resolvePort();
    this.#resolveTls();
    this.#resolveAnnouncement();
    const users = this.#resolveUsers();
    if (this.#errors.length > 0) throw badConfig(this.#errors.join("\n"));
    const background = this.#resolveBackground(isRedisServer);
    const isTemporary = this.#resolvePersistence(isRedisServer);
    this.#noteDifferences();
    const files = {
      rdb: this.#textOf("dbfilename") || DEFAULT_REDIS_FILES.rdb,
      aof: this.#textOf("appendfilename") || DEFAULT_REDIS_FILES.aof,
      aofDirectory: this.#textOf("appenddirname") || DEFAULT_REDIS_FILES.aofDirectory,
      prefersAof: this.#has("appendonly", "yes"),
      directory: this.#directory,
      isOverridden: this.#isGiven("data") && !isTemporary,
    };
    const [ignored, differences] = [[...this.#ignored], [...this.differences]];
    return { users, files, background, isTemporary, ignored, differences };
  }

  // ---- for translations

  /** Sets one of Kvorum's settings. @throws InvalidArgumentError for an invalid value. */
  set(name: string, text: string, { source }: Directive): void {
    const setting = settingOf(name)!;
    this.values.set(setting.name, { value: setting.parse(text), source });
  }

  ignore({ name }: Pick<Directive, "name">): void {
    this.#ignored.add(name);
  }

  include(pattern: string): void {
    for (const path of includedFiles(resolve(this.#directory, pattern))) {
      const text = readText(path);
      const real = realpathSync(path);
      if (this.#reading.has(real)) throw badConfig(`${path} includes itself`);
      this.#reading.add(real);
      this.applyFile(text, path);
      this.#reading.delete(real);
    }
  }

  changeDirectory(path: string, directive: Directive): void {
    if (path === "") throw new InvalidArgumentError("The value must not be empty.");
    this.#directory = resolve(this.#directory, path);
    this.set("data", this.#directory, directive);
  }

  addUser(directive: Directive): void {
    const [first = "", ...more] = directive.words;
    // A flag can have the name and all rules in one argument.
    this.#users.push({ ...directive, words: more.length > 0 ? directive.words : first.split(" ") });
  }

  useTlsPort(port: number, { source, isFlag }: Directive): void {
    this.#tlsPort = port === 0 ? null : { value: port, source, isFlag };
  }

  #decide(directive: Directive): void {
    const { name, words } = directive;
    const rule = ruleOf(name);
    const text = words.join(" ");
    if (rule === undefined && settingOf(name) === undefined) {
      const near = closestOf(name, [...directiveNames, ...serverSettings.map((each) => each.name)]);
      const hint = near === "" ? "See docs/reference/redis-conf.md." : `Did you mean "${near}"?`;
      throw new InvalidArgumentError(`Unknown directive. ${hint}`);
    }
    if (rule?.isList !== true && words.length !== 1) {
      throw new InvalidArgumentError("Expected exactly one value.");
    }
    if (rule === undefined) this.set(name, text, directive);
    else if (rule.format?.test(text) === false) throw new InvalidArgumentError("Invalid value.");
    else if (rule.rejectedUnless?.test(text) === false) throw new InvalidArgumentError(rule.text);
    else if (rule.translate === undefined) this.ignore(directive);
    else rule.translate(this, directive, text);
  }

  #resolvePort(): void {
    const [tls, port, line] = [this.#tlsPort, this.values.get("port"), this.#effective("port")];
    if (tls === null) {
      if (line === undefined || port?.value !== 0) return;
      this.#reject(line, "Kvorum cannot run without a TCP port. Set `port` or `tls-port`.");
      return;
    }
    const isOverridden =
      !tls.isFlag && line === undefined && this.#isGiven("port") && port?.value !== 0;
    if (!isOverridden) this.values.set("port", tls);
    if (port?.value !== 0) this.differences.add("clients cannot connect without TLS");
  }

  #resolveTls(): void {
    for (const name of TLS_FILES) {
      const line = this.#effective(name);
      if (line !== undefined) this.set(name, resolve(this.#directory, line.words[0]!), line);
    }
    const hasCertificate = this.values.has("tls-cert-file");
    const certificate = this.#effective("tls-cert-file");
    if (this.#tlsPort !== null) {
      const line = this.#last.get("tls-port")!;
      if (!hasCertificate) this.#reject(line, "Also set `tls-cert-file` and `tls-key-file`.");
      if (!this.values.has("tls-auth-clients")) this.set("tls-auth-clients", "yes", line);
    } else if (certificate !== undefined) {
      this.#reject(certificate, "A certificate enables TLS on all ports, so also set `tls-port`.");
    } else if (!hasCertificate && this.#effective("tls-auth-clients") !== undefined) {
      // `yes` is Redis's default, and has no effect there without a TLS port.
      this.values.delete("tls-auth-clients");
      this.ignore({ name: "tls-auth-clients" });
    }
    for (const name of ["tls-cluster", "tls-replication"]) {
      if (!this.#has(name, "yes") || this.values.has("tls-ca-cert-file")) continue;
      this.#reject(this.#last.get(name)!, "Also set `tls-cert-file` and `tls-ca-cert-file`.");
    }
  }

  #resolveAnnouncement(): void {
    const hasTls = this.values.has("tls-cert-file");
    const hasPort = splitAddress(String(this.values.get("announce")?.value))?.port !== undefined;
    for (const [setting, names] of Object.entries(ANNOUNCE_DIRECTIVES)) {
      const lines = names.split(" ").flatMap((name) => this.#last.get(name) ?? []);
      for (const line of lines.toSorted((a, b) => Number(b.isFlag) - Number(a.isFlag))) {
        const isSet = this.#isGiven(setting) || (setting === "announce-port" && hasPort);
        const lacksTls = line.name === "cluster-announce-tls-port" && !hasTls;
        if (isSet || lacksTls || /^0?$/.test(this.#textOf(line.name))) this.ignore(line);
        else this.apply({ ...line, name: setting });
      }
    }
  }

  #resolveUsers(): ConfiguredUser[] | null {
    const lines = [...this.#users];
    if (this.#textOf("aclfile") !== "") {
      const path = resolve(this.#directory, this.#textOf("aclfile"));
      lines.push(...parseAclFile(readText(path), path));
    } else if (lines.length === 0) return this.#hasFile ? [] : null;
    const channels = this.#has("acl-pubsub-default", "allchannels") ? ["allchannels"] : [];
    const users = lines.map(({ words, source }) => {
      const [name = "", ...rules] = words.map((word) => Buffer.from(word).toString("latin1"));
      return { name, rules: [...channels, ...rules], source };
    });
    const commands = new CommandTable(
      [...dataCommands, ...serverCommands].map((each, at) => new CommandEntry(each, at)),
    );
    const password = String(this.values.get("requirepass")?.value ?? "");
    for (const { checkUsers } of features)
      this.#errors.push(...(checkUsers?.(users, commands, password) ?? []));
    return users;
  }

  /** Debian's stock file has `daemonize yes`, which must not detach a service's `kvorum server`. */
  #resolveBackground(isRedisServer: boolean): Background | null {
    const isAsked = this.#has("daemonize", "yes");
    const isMeant = isAsked && (isRedisServer || this.#last.get("daemonize")!.isFlag);
    // A container ends with its first process.
    const isSupervised =
      process.pid === 1 || /^(systemd|upstart)$/i.test(this.#textOf("supervised"));
    if (isMeant && !isSupervised) {
      const pathOf = (name: string): string | null =>
        this.#textOf(name) === "" ? null : resolve(this.#directory, this.#textOf(name));
      return { logFile: pathOf("logfile"), pidFile: pathOf("pidfile") };
    }
    for (const name of ["daemonize", "logfile", "pidfile"]) {
      if (this.#last.has(name)) this.ignore({ name });
    }
    if (isAsked) this.differences.add("the node stays in the foreground");
    if (this.#textOf("logfile") !== "")
      this.differences.add("the server log goes to standard error");
    return null;
  }

  /**
   * Test launchers turn persistence off and name no directory. They expect each server to start
   * empty, and run several in one working directory. Returns whether the data is temporary.
   */
  #resolvePersistence(isRedisServer: boolean): boolean {
    if (!this.#last.has("save") || this.#textOf("save") !== "" || this.#has("appendonly", "yes"))
      return false;
    if (!isRedisServer || LASTING_SETTINGS.some((name) => this.values.has(name))) {
      this.differences.add("all data is stored on disk and survives a restart");
      return false;
    }
    if (existsSync(join(DEFAULT_DATA_DIRECTORY, IDENTITY_FILE))) {
      throw badConfig(
        `save "" starts an empty, temporary database, but ${resolve(DEFAULT_DATA_DIRECTORY)} has ` +
          `the data of a node. Add --data ${DEFAULT_DATA_DIRECTORY} to use it, or start the ` +
          "server in another working directory",
      );
    }
    const value = join(tmpdir(), `kvorum-${randomUUID()}`);
    this.values.set("data", { value, source: this.#last.get("save")!.source });
    this.differences.add(`the data is in ${value}, which is deleted when the server exits`);
    return true;
  }

  #noteDifferences(): void {
    const note = (text: string): void => void this.differences.add(text);
    const fsync = this.values.get("fsync");
    if (fsync === undefined && this.#ignored.has("appendfsync")) {
      note("every write is synced to disk (see --fsync)");
    } else if (fsync?.source === "--appendfsync" && fsync.value !== "always") {
      note("a crash can lose acknowledged writes, because --appendfsync sets --fsync");
    }
    if (!/^(16)?$/.test(this.#textOf("databases"))) note("there are always 16 databases");
    if (this.#has("supervised", "systemd")) note("the systemd unit must not have Type=notify");
    const bind = this.values.get("bind")?.value;
    if (bind === undefined) note("only this host can connect (see --bind)");
    else if (this.#isGiven("bind") && !String(bind).split(",").every(isLoopback)) {
      note("your firewall must also cover --peer-port and --http-port");
    }
  }

  /** Returns the directive that set the setting of the same name, unless it was overridden. */
  #effective(name: string): Directive | undefined {
    const last = this.#last.get(name);
    return last?.isFlag === false && last.source === this.values.get(name)?.source
      ? last
      : undefined;
  }

  #isGiven(name: string): boolean {
    return this.values.has(name) && this.values.get(name)!.isDefault !== true;
  }

  #textOf(name: string): string {
    return this.#last.get(name)?.words[0] ?? "";
  }

  #has(name: string, word: string): boolean {
    return this.#textOf(name).toLowerCase() === word;
  }

  /** The message omits the value, which may be a secret. */
  #reject({ name, source, isFlag }: Directive, why: string): void {
    this.#errors.push(isFlag ? `${source}: ${why}` : `${source}: ${name}: ${why}`);
  }
}

function settingOf(name: string): ServerSetting | undefined {
  return serverSettings.find((setting) => setting.name === name);
}
