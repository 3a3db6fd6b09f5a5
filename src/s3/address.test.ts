// Tests the parsing of S3 URLs and the choice of endpoints. No request is sent.
import { expect, test } from "vitest";
import { bucketAddressOf, requestUrlOf, stsUrlOf } from "./address.ts";
import { ignoredVariantsOf } from "./aws-hosts.ts";

const LOCAL = "http://127.0.0.1:9000";

test.each([
  ["s3://data/a/b/", {}, "https://data.s3.us-east-1.amazonaws.com"],
  ["s3://data", { AWS_REGION: "eu-west-1" }, "https://data.s3.eu-west-1.amazonaws.com"],
  [
    "s3://data",
    { AWS_DEFAULT_REGION: "cn-north-1" },
    "https://data.s3.cn-north-1.amazonaws.com.cn",
  ],
  ["s3://my.data", { AWS_ENDPOINT_URL: "" }, "https://s3.us-east-1.amazonaws.com/my.data"],
  ["s3://data", { AWS_ENDPOINT_URL: `${LOCAL}/` }, `${LOCAL}/data`],
  [
    "s3://data",
    { AWS_ENDPOINT_URL: LOCAL, AWS_ENDPOINT_URL_S3: `${LOCAL}/s3` },
    `${LOCAL}/s3/data`,
  ],
  ["s3://data", { KVORUM_S3_ADDRESSING: "path" }, "https://s3.us-east-1.amazonaws.com/data"],
  [
    "s3://data",
    { AWS_ENDPOINT_URL: "https://s3.test:9000", KVORUM_S3_ADDRESSING: "virtual" },
    "https://data.s3.test:9000",
  ],
])("%s with %o is at %s", (url, environment, bucketUrl) => {
  expect(bucketAddressOf(url, environment)).toMatchObject({
    bucketUrl,
    location: url.replace(/\/$/, ""),
  });
});

test("STS is at its own endpoint, the general one, or that of the region", () => {
  expect(stsUrlOf({ AWS_REGION: "eu-west-1" })).toBe("https://sts.eu-west-1.amazonaws.com/");
  expect(stsUrlOf({ AWS_ENDPOINT_URL: LOCAL })).toBe(`${LOCAL}/`);
  const both = { AWS_ENDPOINT_URL: LOCAL, AWS_ENDPOINT_URL_STS: `${LOCAL}/sts` };
  expect(stsUrlOf(both)).toBe(`${LOCAL}/sts/`);
});

test.each([
  { AWS_ENDPOINT_URL_S3: LOCAL },
  { AWS_ENDPOINT_URL: "https://bucket.vpce-1.s3.us-east-1.vpce.amazonaws.com" },
  { AWS_ENDPOINT_URL: "https://s3.eusc-de-east-1.amazonaws.eu" },
  { AWS_ENDPOINT_URL: "https://s3-fips.us-iso-east-1.c2s.ic.gov" },
])("STS is not at the S3 endpoint %o", (environment) => {
  expect(stsUrlOf(environment)).toBe("https://sts.us-east-1.amazonaws.com/");
});

const FIPS = { AWS_USE_FIPS_ENDPOINT: "true" };
const DUAL = { AWS_USE_DUALSTACK_ENDPOINT: "TRUE" };

test.each([
  ["eusc-de-east-1", {}, "s3.*.amazonaws.eu", "sts.*.amazonaws.eu"],
  ["us-isob-east-1", {}, "s3.*.sc2s.sgov.gov", "sts.*.sc2s.sgov.gov"],
  ["us-east-2", FIPS, "s3-fips.*.amazonaws.com", "sts-fips.*.amazonaws.com"],
  ["us-east-2", DUAL, "s3.dualstack.*.amazonaws.com", "sts.*.api.aws"],
  ["us-east-2", { ...FIPS, ...DUAL }, "s3-fips.dualstack.*.amazonaws.com", "sts-fips.*.api.aws"],
  ["us-gov-west-1", FIPS, "s3-fips.*.amazonaws.com", "sts.*.amazonaws.com"],
  ["cn-north-1", DUAL, "s3.dualstack.*.amazonaws.com.cn", "sts.*.api.amazonwebservices.com.cn"],
])("%s with %o has the hosts %s and %s", (region, variables, s3, sts) => {
  const environment = { AWS_REGION: region, ...variables };
  const { bucketUrl } = bucketAddressOf("s3://data", environment);
  expect(bucketUrl).toBe(`https://data.${s3.replace("*", region)}`);
  expect(stsUrlOf(environment)).toBe(`https://${sts.replace("*", region)}/`);
  expect(ignoredVariantsOf(region, environment)).toEqual([]);
});

test.each([
  ["cn-north-1", FIPS, "https://data.s3.cn-north-1.amazonaws.com.cn"],
  ["us-east-2", { AWS_USE_FIPS_ENDPOINT: "1" }, "https://data.s3.us-east-2.amazonaws.com"],
  ["us-east-2", { ...DUAL, AWS_ENDPOINT_URL: LOCAL }, `${LOCAL}/data`],
])("%s ignores %o with a warning", (region, variables, bucketUrl) => {
  const environment = { AWS_REGION: region, ...variables };
  expect(bucketAddressOf("s3://data", environment)).toMatchObject({ bucketUrl });
  expect(ignoredVariantsOf(region, environment)).toEqual([expect.stringContaining("is ignored")]);
});

test("keys and queries are percent-encoded", () => {
  const address = bucketAddressOf("s3://data/a b+(é)?#", { AWS_ENDPOINT_URL: LOCAL });
  expect(requestUrlOf(address, "x/y", { uploads: "", id: "a/b= " }).href).toBe(
    `${LOCAL}/data/a%20b%2B%28%C3%A9%29%3F%23/x/y?uploads=&id=a%2Fb%3D%20`,
  );
});

test.each([
  ["s3://", {}],
  ["s3://key:secret@data/a", {}],
  ["s3://data/a//b", {}],
  ["s3://data/../other", {}],
  ["s3://data/a\nb", {}],
  [`s3://data/${"a".repeat(512)}`, {}],
  ["s3://data", { AWS_REGION: "a.b/" }],
  ["s3://data", { AWS_ENDPOINT_URL: "127.0.0.1:9000" }],
  ["s3://data", { AWS_ENDPOINT_URL: "http://key:secret@127.0.0.1" }],
  ["s3://data", { AWS_ENDPOINT_URL: LOCAL, KVORUM_S3_ADDRESSING: "virtual" }],
  ["s3://data", { KVORUM_S3_ADDRESSING: "host" }],
])("invalid address %# is rejected without showing a secret", (url, environment) => {
  expect(() => bucketAddressOf(url, environment)).toThrow(
    expect.objectContaining({ code: "BAD_CONFIG", message: expect.not.stringContaining("secret") }),
  );
});
