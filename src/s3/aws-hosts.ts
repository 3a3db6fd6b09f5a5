// Computes the host names of Amazon S3 and STS, which depend on the partition of the region and on
// the variables that select FIPS and dual-stack (IPv4 and IPv6) endpoints.
import type { Environment } from "./address.ts";

/** The start of a partition's region names, its domain, and its dual-stack domain. */
const PARTITIONS = [
  ["cn-", "amazonaws.com.cn", "api.amazonwebservices.com.cn"],
  ["eusc-", "amazonaws.eu", "api.amazonwebservices.eu"],
  ["us-iso-", "c2s.ic.gov", "api.aws.ic.gov"],
  ["us-isob-", "sc2s.sgov.gov", "api.aws.scloud"],
  ["eu-isoe-", "cloud.adc-e.uk", "api.cloud-aws.adc-e.uk"],
  ["us-isof-", "csp.hci.ic.gov", "api.aws.hci.ic.gov"],
  ["", "amazonaws.com", "api.aws"],
] as const;
const FIPS = "AWS_USE_FIPS_ENDPOINT";
const DUAL_STACK = "AWS_USE_DUALSTACK_ENDPOINT";

/** Returns the host name of a service of AWS in a region. */
export function awsHostOf(service: "s3" | "sts", region: string, environment: Environment): string {
  const [, domain, dualStackDomain] = PARTITIONS.find(([start]) => region.startsWith(start))!;
  const isDualStack = isOn(environment, DUAL_STACK);
  const name = isOn(environment, FIPS) && hasFips(region) ? `${service}-fips` : service;
  if (service === "s3") return `${name}${isDualStack ? ".dualstack" : ""}.${region}.${domain}`;
  if (isDualStack) return `${name}.${region}.${dualStackDomain}`;
  // In GovCloud, the ordinary endpoint of STS is the FIPS endpoint.
  return `${region.startsWith("us-gov-") ? service : name}.${region}.${domain}`;
}

/** Whether a host is an endpoint of Amazon S3, and not, for example, a customer's load balancer. */
export function isAmazonS3Host(host: string): boolean {
  return (
    /(^|\.)s3[.-](?!.*\belb\.)/.test(host) &&
    PARTITIONS.some(([, domain]) => host.endsWith(`.${domain}`))
  );
}

/** Returns a warning for each variable that selects a kind of endpoint, but has no effect on S3. */
export function ignoredVariantsOf(region: string, environment: Environment): string[] {
  const isCustom = Boolean(environment["AWS_ENDPOINT_URL_S3"] || environment["AWS_ENDPOINT_URL"]);
  return [FIPS, DUAL_STACK].flatMap((variable) => {
    if (/^(false)?$/i.test(environment[variable]?.trim() ?? "")) return [];
    if (!isOn(environment, variable)) return `${variable} is ignored: it must be true or false`;
    if (isCustom) return `${variable} is ignored for S3, because an endpoint URL is set`;
    if (variable !== FIPS || hasFips(region)) return [];
    return `${variable} is ignored, because ${region} has no FIPS endpoint`;
  });
}

function hasFips(region: string): boolean {
  return !region.startsWith("cn-");
}

function isOn(environment: Environment, variable: string): boolean {
  return environment[variable]?.trim().toLowerCase() === "true";
}
