// A minimal client for a node's HTTP API, used by the CLI subcommands.
import { request as requestClear } from "node:http";
import { request as requestTls } from "node:https";
import { buffer } from "node:stream/consumers";
import { DbError } from "../base/errors.ts";
import { missingCertificateError } from "../platform/system/client-socket.ts";
import type { ClientAddress } from "../client/resp-client.ts";

/** The default timeout. It is long enough for slow requests, such as the removal of a node. */
const RESPONSE_MS_MAX = 60_000;

/** An HTTP response with its body still unparsed. */
interface RawHttpResponse {
  readonly status: number;
  readonly text: string;
}

/** The fields of a JSON response. */
type JsonResponseBody = Readonly<Record<string, unknown>>;

/**
 * Sends a request to a node and returns the parsed JSON response.
 *
 * @param address The node's address, with its HTTP port.
 * @param idleMsMax The request fails if the socket is idle for this long.
 * @throws DbError `CONNECT_FAILED`, or the error code in the response (`REFUSED` if it has none).
 */
export async function callApi(
  address: ClientAddress,
  method: string,
  path: string,
  idleMsMax: number = RESPONSE_MS_MAX,
): Promise<JsonResponseBody> {
  const { status, text } = await send(address, method, path, idleMsMax);
  const body = readJson(text);
  if (status < 300) return body;
  const { code = "REFUSED", detail = `HTTP status ${status}` } = body;
  throw new DbError(String(code), String(detail));
}

/** Fetches a plain-text resource. @throws DbError `CONNECT_FAILED` or `REFUSED`. */
export async function readText(
  address: ClientAddress,
  path: string,
  idleMsMax: number,
): Promise<string> {
  const { status, text } = await send(address, "GET", path, idleMsMax);
  if (status < 300) return text;
  throw new DbError("REFUSED", `${path}: HTTP status ${status}`);
}

/**
 * Returns the status text of `/readyz`, whether or not the node is ready.
 *
 * @throws DbError `CONNECT_FAILED`.
 */
export async function readReadiness(address: ClientAddress, idleMsMax: number): Promise<string> {
  const { text } = await send(address, "GET", "/readyz", idleMsMax);
  return String(readJson(text)["status"]);
}

function send(
  address: ClientAddress,
  method: string,
  path: string,
  idleMsMax: number,
): Promise<RawHttpResponse> {
  const { host, port, user, password, tls } = address;
  const login = Buffer.from(`${user || "default"}:${password}`).toString("base64");
  // A named user without a password must not become the default user.
  const headers =
    password === "" && ["", "default"].includes(user) ? {} : { authorization: `Basic ${login}` };
  const options = { host, port, method, path, headers, timeout: idleMsMax };
  return new Promise((resolve, reject) => {
    const fail = (error: Error): void => {
      const message = `cannot reach the HTTP port of ${host}:${port}: ${error.message}`;
      reject(missingCertificateError(error, tls) ?? new DbError("CONNECT_FAILED", message));
    };
    const request =
      tls === null ? requestClear(options) : requestTls({ ...options, ...definedTlsOptions(tls) });
    request.on("error", fail);
    request.on("timeout", () => request.destroy(new Error("the request timed out")));
    request.on("response", (response) => {
      const status = response.statusCode ?? 0;
      buffer(response).then((body) => resolve({ status, text: body.toString() }), fail);
    });
    request.end();
  });
}

/** Omits unset TLS options, because with an empty list of CAs no certificate would be trusted. */
function definedTlsOptions(
  tls: NonNullable<ClientAddress["tls"]>,
): Record<string, Buffer | boolean> {
  const given = Object.entries(tls).filter(([, value]) => value !== undefined);
  return Object.fromEntries(given);
}

/** Returns `{}` if the text is not a JSON object, so that the HTTP status alone decides. */
function readJson(text: string): JsonResponseBody {
  try {
    const value: unknown = JSON.parse(text);
    return typeof value === "object" && value !== null ? (value as JsonResponseBody) : {};
  } catch {
    return {};
  }
}
