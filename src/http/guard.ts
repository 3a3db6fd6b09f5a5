// Rejects unsafe HTTP requests (cross-site writes, DNS rebinding and compressed bodies), and
// defines the security headers for browsers.
import type { IncomingHttpHeaders } from "node:http";
import { isIP, type Socket } from "node:net";
import { isLoopback } from "../server/loopback.ts";
import { Problem } from "./problem.ts";

const OTHER_HOST = "other hosts can use HTTP only if the node has a password: set --requirepass";

/** Headers of every API response. They keep browsers from rendering stored data as a page. */
export const apiHeaders: Readonly<Record<string, string>> = {
  "cache-control": "no-store",
  "content-security-policy": "default-src 'none'; frame-ancestors 'none'; sandbox",
  "cross-origin-resource-policy": "same-origin",
  "x-content-type-options": "nosniff",
};

/** Security headers for the dashboard's files. */
export const pageHeaders: Readonly<Record<string, string>> = {
  "content-security-policy":
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; " +
    "font-src 'self'; connect-src 'self'; manifest-src 'self'; base-uri 'none'; " +
    "form-action 'self'; frame-ancestors 'none'",
  "cross-origin-opener-policy": "same-origin",
  "cross-origin-resource-policy": "same-origin",
  "referrer-policy": "no-referrer",
  "x-content-type-options": "nosniff",
};

/**
 * Checks the method and headers of a request before it is routed.
 *
 * @param isPasswordless Whether requests need no authentication. Another site could then point its
 *   own host name at this node (DNS rebinding), so only localhost and IP addresses are accepted. If
 *   a password is set, that site cannot log in.
 * @throws Problem if the request is rejected.
 */
export function guard(method: string, headers: IncomingHttpHeaders, isPasswordless: boolean): void {
  const { host } = headers;
  // Load balancer probes may omit the Host header, but browsers always send it.
  if (isPasswordless && host !== undefined && !isLocalhostOrIp(host)) {
    const detail =
      `the host name ${host} is not allowed because no password is set. Use localhost or an ` +
      "IP address, or set a password";
    throw new Problem("BAD_HOST", detail);
  }
  if (headers["content-encoding"] !== undefined && headers["content-encoding"] !== "identity") {
    throw new Problem(
      "BAD_ENCODING",
      "compressed request bodies are not supported: send the body without Content-Encoding",
    );
  }
  if (method !== "GET" && method !== "HEAD") requireSameSite(headers);
}

/**
 * Checks a request to a node without a password. `protected-mode no` does not apply here, because
 * an operator who has only the Redis port in mind may not have put a firewall in front of this one.
 *
 * @throws Problem if the request comes from another host.
 */
export function requireSameHost({ remoteAddress = "", localAddress }: Socket): void {
  if (remoteAddress === localAddress || isLoopback(remoteAddress)) return;
  throw new Problem("DENIED", OTHER_HOST);
}

/**
 * Checks a request that may write.
 * @throws Problem if a browser sent it on behalf of another site.
 */
export function requireSameSite(headers: IncomingHttpHeaders): void {
  const { host, origin, "sec-fetch-site": site } = headers;
  const isCrossSite =
    (origin !== undefined && originHost(origin) !== host) ||
    (site !== undefined && site !== "same-origin" && site !== "none");
  if (!isCrossSite) return;
  const detail =
    site === "same-origin"
      ? "a proxy has replaced the Host header: configure it to pass on the browser's"
      : "cross-site requests are not allowed to change data";
  throw new Problem("CROSS_SITE", detail);
}

/**
 * Checks a request to a node without a password, which a proxy on the node's host may have sent.
 * @throws Problem if a proxy reports a client on another host.
 */
export function requireLocalClient(headers: IncomingHttpHeaders): void {
  const { forwarded, "x-forwarded-for": forwardedFor, "x-real-ip": realIp } = headers;
  if ((forwarded ?? forwardedFor ?? realIp) === undefined) return;
  const listed = [forwardedFor ?? [], realIp ?? []].flat().flatMap((list) => list.split(","));
  const clients = [...listed, ...(forwarded?.match(/(?<=\bfor="?)[^";,]+/gi) ?? [])];
  const isLocal = (client: string): boolean =>
    isLoopback(client) || isLoopback(client.replace(/:\d+$/, ""));
  if (!clients.every((client) => isLocal(client.trim()))) throw new Problem("DENIED", OTHER_HOST);
}

function isLocalhostOrIp(host: string): boolean {
  if (/^(127\.0\.0\.1|localhost)(:\d+)?$/.test(host)) return true;
  const name = host.replace(/:\d*$/, "").replace(/^\[(.*)\]$/, "$1");
  return name === "localhost" || name.endsWith(".localhost") || isIP(name) !== 0;
}

function originHost(origin: string): string {
  const at = origin.indexOf("://");
  return at < 0 ? "" : origin.slice(at + 3);
}
