// Turns an `s3://bucket/prefix` URL and the standard AWS environment variables into the URLs of the
// S3 and STS services. Nothing here accesses the network.
import { DbError } from "../base/errors.ts";
import { limits } from "../base/limits/limits.ts";
import { awsHostOf, isAmazonS3Host } from "./aws-hosts.ts";
import { choiceOf } from "./settings.ts";

/** Environment variables. An empty one counts as not set. */
export type Environment = Readonly<Record<string, string | undefined>>;

/** Where the objects of one backup are. */
export interface BucketAddress {
  /** The normalized `s3://` URL, without a final slash. */
  readonly location: string;
  readonly bucket: string;
  /** The start of all keys. It is empty or ends with a slash. */
  readonly prefix: string;
  readonly region: string;
  /** The HTTP URL of the bucket, without a final slash. */
  readonly bucketUrl: string;
}

const BUCKET_NAME = /^[a-z\d][\w.-]{1,253}[a-z\d]$/i;
/** Other names are not valid host names, or do not match the wildcard certificate of AWS. */
const HOST_LABEL = /^[a-z\d-]{3,63}$/;

/** Parses the URL of a backup. @throws DbError `BAD_CONFIG`. */
export function bucketAddressOf(url: string, environment: Environment): BucketAddress {
  const [bucket = "", ...segments] = url.slice("s3://".length).replace(/\/$/, "").split("/");
  if (!BUCKET_NAME.test(bucket)) {
    // The URL is not repeated, because it may contain a password.
    throw new DbError("BAD_CONFIG", "the S3 URL has no valid bucket name: use s3://BUCKET/PREFIX");
  }
  const prefix = segments.map((segment) => `${segment}/`).join("");
  if (segments.some((segment) => /^\.{0,2}$|[\p{Cc}\p{Cs}]/u.test(segment))) {
    const text = 'an S3 prefix must not contain control characters, "//", or the names . and ..';
    throw new DbError("BAD_CONFIG", text);
  }
  if (Buffer.byteLength(prefix) > limits.s3PrefixBytesMax) {
    throw new DbError("BAD_CONFIG", `an S3 prefix has at most ${limits.s3PrefixBytesMax} bytes`);
  }
  const region = regionOf(environment);
  const bucketUrl = bucketUrlOf(bucket, region, environment);
  return { location: ["s3:/", bucket, ...segments].join("/"), bucket, prefix, region, bucketUrl };
}

function bucketUrlOf(bucket: string, region: string, environment: Environment): string {
  const custom = endpointOf(environment, "AWS_ENDPOINT_URL_S3");
  const endpoint = custom ?? `https://${awsHostOf("s3", region, environment)}`;
  const style =
    choiceOf(environment, "KVORUM_S3_ADDRESSING", ["path", "virtual"]) ??
    (custom === null && HOST_LABEL.test(bucket) ? "virtual" : "path");
  if (style === "path") return `${endpoint}/${bucket}`;
  const url = endpoint.replace("://", `://${bucket}.`);
  // A name in front of an IP address is not a valid host.
  if (URL.canParse(url) && bucket === bucket.toLowerCase()) return url;
  throw new DbError(
    "BAD_CONFIG",
    "KVORUM_S3_ADDRESSING=virtual requires an endpoint with a host name, and a lowercase bucket",
  );
}

/** Returns the URL of the service that exchanges web identity tokens for credentials. */
export function stsUrlOf(environment: Environment): string {
  const endpoint = endpointOf(environment, "AWS_ENDPOINT_URL_STS");
  // Unlike a compatible server, an endpoint of Amazon S3 never serves STS.
  if (endpoint !== null && !isAmazonS3Host(new URL(endpoint).hostname)) return `${endpoint}/`;
  return `https://${awsHostOf("sts", regionOf(environment), environment)}/`;
}

/** Returns the URL of a request for an object, or for the bucket if `name` is null. */
export function requestUrlOf(
  { bucketUrl, prefix }: BucketAddress,
  name: string | null,
  query: Readonly<Record<string, string>> = {},
): URL {
  const path = name === null ? "" : `/${(prefix + name).split("/").map(encode).join("/")}`;
  const pairs = Object.entries(query).map(([key, value]) => `${key}=${encode(value)}`);
  return new URL(`${bucketUrl}${path}${pairs.length === 0 ? "" : "?"}${pairs.join("&")}`);
}

/** Encodes all but the unreserved characters of RFC 3986, as the signature does. */
function encode(text: string): string {
  const escape = (character: string): string =>
    `%${character.charCodeAt(0).toString(16).toUpperCase()}`;
  return encodeURIComponent(text).replaceAll(/[!'()*]/g, escape);
}

/** Returns the region of the bucket. @throws DbError `BAD_CONFIG`. */
export function regionOf(environment: Environment): string {
  const region = environment["AWS_REGION"] || environment["AWS_DEFAULT_REGION"] || "us-east-1";
  if (/^[\w-]{1,63}$/.test(region)) return region;
  throw new DbError("BAD_CONFIG", "AWS_REGION must be the name of a region, such as eu-west-1");
}

/**
 * Returns the endpoint in a service's own variable or the general one, or null if there is none.
 */
function endpointOf(environment: Environment, ownVariable: string): string | null {
  const variable = environment[ownVariable] ? ownVariable : "AWS_ENDPOINT_URL";
  const text = environment[variable];
  if (!text) return null;
  const url = URL.canParse(text) ? new URL(text) : null;
  if (url !== null && /^https?:$/.test(url.protocol) && url.href === url.origin + url.pathname) {
    return url.href.replace(/\/+$/, "");
  }
  throw new DbError(
    "BAD_CONFIG",
    `${variable} must be an http:// or https:// URL without a user name or query`,
  );
}
