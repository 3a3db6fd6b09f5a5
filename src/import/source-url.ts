// Parses the URL of an import's source server: redis://user:password@host:port/database.
import { DbError } from "../base/errors.ts";

/** The components of a source URL. */
export interface SourceUrl {
  readonly host: string;
  readonly port: number;
  readonly user: string;
  readonly password: string;
  readonly isEncrypted: boolean;
  /** Null for all databases. */
  readonly database: number | null;
}

const FORM =
  /^redis(s?):\/\/(?:([^:@/]*)(?::([^@/]*))?@)?(\[[^\]]+\]|[^:@/[\]]+)(?::(\d+))?\/?(\d*)$/;
const DEFAULT_PORT = 6379;

/**
 * Parses a URL. @throws DbError `BAD_URL`, which omits the URL because it may contain a password.
 */
export function parseSource(url: string): SourceUrl {
  const match = FORM.exec(url);
  const port = Number(match?.[5] ?? DEFAULT_PORT);
  if (match === null || port < 1 || port > 65_535) throw badUrl();
  const [, encrypted, user = "", password = "", host = "", , database = ""] = match;
  return {
    host: host.replace(/^\[|\]$/g, ""),
    port,
    user: decoded(user),
    password: decoded(password),
    isEncrypted: encrypted === "s",
    database: database === "" ? null : Number(database),
  };
}

function decoded(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    throw badUrl();
  }
}

function badUrl(): DbError {
  const form = "redis://USER:PASSWORD@HOST:PORT/DATABASE, or rediss:// for TLS";
  return new DbError(
    "BAD_URL",
    `invalid source URL: use ${form}. In a password, write % as %25 and @ as %40`,
  );
}
