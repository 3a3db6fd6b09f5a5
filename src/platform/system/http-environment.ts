// Reads the proxies and the certificate authorities for outgoing requests from the environment.
// Other programs share these variables, so a value that is unusable here causes only a warning.
import { readFileSync } from "node:fs";
import { BlockList, isIP } from "node:net";
import tls from "node:tls";
import { codeOf } from "../../base/errors.ts";

type Environment = Readonly<Record<string, string | undefined>>;
type Warn = (text: string) => void;

/** A proxy would connect to its own host for these. */
const LOOPBACK = ["localhost", "127.0.0.0/8", "::1", "0.0.0.0", "::"];
const PRIVATE_DOMAINS = ["svc", "local", "internal", "lan", "home.arpa"];
const PRIVATE_RANGES = [
  "10.0.0.0/8",
  "100.64.0.0/10",
  "172.16.0.0/12",
  "192.168.0.0/16",
  "fc00::/7",
];

/** Returns the proxy for a URL, or null for a direct connection. */
export function proxyOf(url: URL, environment: Environment, warn: Warn): URL | null {
  const read = (name: string): string =>
    (environment[name.toLowerCase()] || environment[name] || "").trim();
  const isRequested =
    read("NODE_USE_ENV_PROXY") === "1" || read("NODE_OPTIONS").includes("--use-env-proxy");
  // Docker and many hosts set a proxy for every process. It could read the data and tokens of a
  // request without TLS, and usually cannot reach a private host.
  if (!isRequested && (url.protocol === "http:" || isPrivate(url))) return null;
  const variable = url.protocol === "https:" ? "HTTPS_PROXY" : "HTTP_PROXY";
  const text = read(variable);
  const exceptions = [...LOOPBACK, ...(read("NO_PROXY").match(/[^\s,]+/g) ?? [])];
  if (text === "" || exceptions.some((entry) => covers(entry.toLowerCase(), url))) return null;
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

function isPrivate(url: URL): boolean {
  const isShortName = !/[.:]/.test(hostOf(url));
  return isShortName || [...PRIVATE_DOMAINS, ...PRIVATE_RANGES].some((entry) => covers(entry, url));
}

/** An entry is `*`, a CIDR range, or an address or domain with an optional port. */
function covers(entry: string, url: URL): boolean {
  const [, name = entry, port] =
    /^\[(.+)\](?::(\d+))?$/.exec(entry) ?? /^([^:]+):(\d+)$/.exec(entry) ?? [];
  const ownPort = url.port || (url.protocol === "https:" ? "443" : "80");
  if (port !== undefined && port !== ownPort) return false;
  if (name === "*") return true;
  const host = hostOf(url);
  if (isIP(host) === 0) return `.${host}`.endsWith(`.${name.replaceAll(/^\*?\.|\.$/g, "")}`);
  const [, address = name, length] = /^(.+)\/(\d+)$/.exec(name) ?? [];
  const bitsMax = isIP(address) === 4 ? 32 : 128;
  const bits = Number(length ?? bitsMax);
  if (isIP(address) === 0 || bits > bitsMax) return false;
  const range = new BlockList();
  range.addSubnet(address, bits, familyOf(address));
  return range.check(host, familyOf(host));
}

function familyOf(address: string): "ipv4" | "ipv6" {
  return isIP(address) === 4 ? "ipv4" : "ipv6";
}

/**
 * Returns the runtime's certificate authorities and those of `AWS_CA_BUNDLE`, or undefined if that
 * adds none.
 *
 * @param runtime Lacks `getCACertificates` before Node.js 22.15.
 */
export function authoritiesOf(
  environment: Environment,
  warn: Warn,
  runtime: { rootCertificates: readonly string[]; getCACertificates?: () => string[] } = tls,
): string[] | undefined {
  const read = (variable: string): string[] => {
    const file = environment[variable];
    if (!file) return [];
    try {
      const text = readFileSync(file, "utf8");
      if (text.includes("CERTIFICATE-----")) return [text];
      warn(`${variable} is ignored, because ${file} contains no PEM certificate`);
    } catch (error) {
      warn(`${variable} is ignored, because ${file} cannot be read (${String(codeOf(error))})`);
    }
    return [];
  };
  const bundle = read("AWS_CA_BUNDLE");
  if (bundle.length === 0) return undefined;
  return bundle.concat(
    runtime.getCACertificates?.() ?? runtime.rootCertificates.concat(read("NODE_EXTRA_CA_CERTS")),
  );
}
