// Reads the proxies and the certificate authorities for outgoing requests from the environment.
// Other programs share these variables, so a value that is unusable here causes only a warning.
import { readFileSync } from "node:fs";
import { isIP } from "node:net";
import tls from "node:tls";
import { codeOf } from "../../base/errors.ts";

type Environment = Readonly<Record<string, string | undefined>>;
type Warn = (text: string) => void;

/** Names without a dot, and the domains of private networks. */
const PRIVATE_NAME = /^[^.]*$|\.(?:svc|local|internal|lan|home\.arpa)$/;

/** Returns the proxy that this process's environment gives for a URL, or null if there is none. */
export async function proxyOf(url: URL, warn: Warn): Promise<URL | null> {
  const read = (name: string): string =>
    (process.env[name.toLowerCase()] || process.env[name] || "").trim();
  const host = hostOf(url);
  // A proxy would connect to its own host for loopback, and proxy-from-env knows no CIDR ranges.
  if (isIP(host) !== 0 || `.${host}`.endsWith(".localhost")) return null;
  const isRequested =
    read("NODE_USE_ENV_PROXY") === "1" || read("NODE_OPTIONS").includes("--use-env-proxy");
  // Docker and many hosts set a proxy for every process. It could read the data and tokens of a
  // request without TLS, and usually cannot reach a private host.
  if (!isRequested && (url.protocol === "http:" || PRIVATE_NAME.test(host))) return null;
  // The library's own result could be `ALL_PROXY`, and would assume TLS for a bare `HOST:PORT`.
  const variable = url.protocol === "https:" ? "HTTPS_PROXY" : "HTTP_PROXY";
  const text = read(variable);
  if (text === "") return null;
  const { getProxyForUrl } = await import("proxy-from-env");
  // The library matches a plain entry of `NO_PROXY` exactly, but it must also cover subdomains.
  const names = host.split(".").map((_, at, labels) => labels.slice(at).join("."));
  const isExempt = (name: string): boolean =>
    getProxyForUrl(`${url.protocol}//${name}:${url.port}`) === "";
  if ([`.${host}`, ...names].some(isExempt)) return null;
  const href = text.includes("://") ? text : `http://${text}`;
  if (/^https?:/i.test(href) && URL.canParse(href)) return new URL(href);
  // The value is not repeated, because it may contain a password.
  warn(`${variable} is ignored, because it is not an http:// or https:// URL`);
  return null;
}

/** Returns a URL's host name or address, without brackets. */
export function hostOf(url: URL): string {
  return url.hostname.replaceAll(/^\[|[\].]$/g, "");
}

/**
 * Returns the runtime's certificate authorities and those of `AWS_CA_BUNDLE`, or undefined if that
 * adds none.
 */
export function authoritiesOf(environment: Environment, warn: Warn): string[] | undefined {
  const file = environment["AWS_CA_BUNDLE"];
  if (!file) return undefined;
  try {
    const text = readFileSync(file, "utf8");
    if (text.includes("CERTIFICATE-----")) return [text, ...tls.getCACertificates()];
    warn(`AWS_CA_BUNDLE is ignored, because ${file} contains no PEM certificate`);
  } catch (error) {
    warn(`AWS_CA_BUNDLE is ignored, because ${file} cannot be read (${String(codeOf(error))})`);
  }
  return undefined;
}
