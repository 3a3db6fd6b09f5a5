// The connection and authentication flags that all client subcommands share. They follow redis-cli.
import { readFileSync } from "node:fs";
import { type Command, Option } from "commander";
import { DbError } from "../base/errors.ts";
import type { ClientTls } from "../platform/system/client-socket.ts";
import { type ClientAddress, type RespClient, withAddress } from "../client/resp-client.ts";
import { infoFieldsOf } from "../client/replies.ts";
import { HTTP_PORT_OFFSET, derivedPort } from "../bootstrap/node-config.ts";
import { CONNECT_GROUP, type NumberParser, numberParser } from "./arguments.ts";

/** The parsed connection flags. */
export interface ConnectFlags {
  readonly host: string;
  readonly port: number;
  readonly pass: string;
  readonly user: string;
  readonly tls: boolean;
  readonly cacert?: string;
  readonly cert?: string;
  readonly key?: string;
  readonly insecure: boolean;
}

/** The parsed connection flags of a subcommand that uses the HTTP API. */
export interface HttpFlags extends ConnectFlags {
  readonly httpPort?: number;
}

/** The flags that `addConnectFlags` adds. */
export const CONNECT_FLAGS: readonly string[] =
  "--host --port --pass --user --tls --cacert --cert --key --insecure".split(" ");

/** Adds the connection flags. Help is available only as `--help`, because `-h` sets the host. */
export function addConnectFlags(command: Command): Command {
  const password = new Option(
    "-a, --pass <password>",
    "password; prefer the environment variable, which is not visible in the process list",
  );
  return command
    .helpOption("--help", "display help for command")
    .optionsGroup(CONNECT_GROUP)
    .option("-h, --host <host>", "server host", "127.0.0.1")
    .option("-p, --port <port>", "server port", readPort, 6379)
    .addOption(password.env("KVORUM_CLI_AUTH").default("", "none"))
    .addOption(
      new Option("--user <name>", "user to authenticate as").default("", "the default user"),
    )
    .option("--tls", "use TLS; implied by --cacert, --cert and --insecure", false)
    .option("--cacert <file>", "CA certificate to verify the server (default: the system's CAs)")
    .option("--cert <file>", "client certificate for mutual TLS")
    .option("--key <file>", "private key for --cert")
    .option("--insecure", "do not verify the server's certificate (for testing only)", false)
    .optionsGroup("");
}

/**
 * Returns the server's address, credentials and TLS options.
 *
 * @param advice Is appended to the error for a user without a password.
 * @throws DbError `BAD_CONFIG` if a TLS file cannot be read, or a user has no password.
 */
export function addressOf(flags: ConnectFlags, advice = ""): ClientAddress {
  const { host, port, pass: password, user } = flags;
  if (password === "" && user !== "" && user !== "default") {
    const why = "so the command would run as the default user. A nopass user accepts any password";
    // The name is omitted, because it may be a password in the wrong place.
    throw new DbError("BAD_CONFIG", `a user was given without a password, ${why}${advice}`);
  }
  return { host, port, password, user, tls: tlsOf(flags) };
}

/** Adds the connection flags and `--http-port`. */
export function addHttpFlags(command: Command): Command {
  const port = new Option(
    "--http-port <port>",
    "server HTTP port (default: the port that the server reports)",
  );
  return addConnectFlags(command).addOption(port.argParser(readPort).helpGroup(CONNECT_GROUP));
}

/**
 * Returns the server's HTTP address. Without `--http-port`, it queries the server for the port.
 *
 * @throws DbError `NO_HTTP` if the server runs without HTTP.
 */
export async function httpAddressOf(flags: HttpFlags): Promise<ClientAddress> {
  return { ...addressOf(flags), port: flags.httpPort ?? (await queryHttpPort(flags)) };
}

async function queryHttpPort(flags: ConnectFlags): Promise<number> {
  const info = await withClient(flags, (client) => client.call("INFO", "server"));
  const fields = infoFieldsOf(info);
  // A command that reached the client port through a port mapping needs the mapped HTTP port too.
  const isMapped =
    fields.get("announced_port") === `${flags.port}` &&
    (fields.get("tcp_port") !== `${flags.port}` || fields.get("announced_host") === flags.host);
  const reported = fields.get(isMapped ? "announced_http_port" : "http_port");
  if (reported === "0") {
    throw new DbError(
      "NO_HTTP",
      "this command requires the HTTP API, but the server was started without HTTP",
    );
  }
  // The server does not report the port to every user.
  return reported === undefined ? derivedPort(flags.port, HTTP_PORT_OFFSET) : Number(reported);
}

/** Runs `use` with a dedicated connection, and closes the connection afterward. */
export async function withClient<T>(
  flags: ConnectFlags,
  use: (client: RespClient) => Promise<T>,
): Promise<T> {
  return withAddress(addressOf(flags), use);
}

function tlsOf({ tls, cacert, cert, key, insecure }: ConnectFlags): ClientTls | null {
  if ((cert === undefined) !== (key === undefined)) {
    throw new DbError("BAD_CONFIG", "--cert and --key must be used together");
  }
  const isWanted = tls || insecure || cacert !== undefined || cert !== undefined;
  if (!isWanted) return null;
  const files = { ca: readPem("cacert", cacert), cert: readPem("cert", cert) };
  return { ...files, key: readPem("key", key), rejectUnauthorized: !insecure };
}

/** Reads the PEM file given with a flag, if any. @throws DbError `BAD_CONFIG`. */
export function readPem(flag: string, path: string | undefined): Buffer | undefined {
  if (path === undefined) return undefined;
  try {
    return readFileSync(path);
  } catch (error) {
    throw new DbError("BAD_CONFIG", `cannot read --${flag} ${path}: ${String(error)}`);
  }
}

/** Parses a port to connect to, so 0 is rejected. */
export const readPort: NumberParser = numberParser(
  "Expected a port number from 1 to 65535.",
  /^\d+$/,
  1,
  65_535,
);
