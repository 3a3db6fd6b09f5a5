// Tests the encoding of positions as scores, and the decoding of both encoded and arbitrary scores.
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import {
  decodeScore,
  geohashText,
  LATITUDE_MAX,
  LONGITUDE_MAX,
  type GeoPosition,
  scoreOf,
} from "./geohash.ts";

function decoded(score: number): GeoPosition {
  const position = { longitude: 0, latitude: 0 };
  decodeScore(score, position);
  return position;
}

// The expected scores, positions and geohashes come from redis-server 7.0.15.
describe("encoding a position", () => {
  test.each([
    [13.361389, 38.115556, 3479099956230698, 13.361389338970184, 38.1155563954963, "sqc8b49rny0"],
    [0, 0, 3377699720527872, 2.682209014892578e-6, 1.2673605809254695e-6, "s0000000000"],
    [-180, -LATITUDE_MAX, 0, -179.99999731779099, -85.05112751263943, "00bh0hbj200"],
    [LONGITUDE_MAX, LATITUDE_MAX, 13510798882111488, 180, LATITUDE_MAX, "bp05b5048p0"],
  ])("matches Redis at %d, %d", (longitude, latitude, score, longitudeBack, latitudeBack, text) => {
    expect(scoreOf(longitude, latitude)).toBe(score);
    expect(decoded(score)).toEqual({ longitude: longitudeBack, latitude: latitudeBack });
    expect(geohashText(decoded(score))).toBe(text);
  });

  test("round-trips to within one cell", async () => {
    const longitudes = fc.double({ min: -LONGITUDE_MAX, max: LONGITUDE_MAX, noNaN: true });
    const latitudes = fc.double({ min: -LATITUDE_MAX, max: LATITUDE_MAX, noNaN: true });
    await fc.assert(
      fc.property(longitudes, latitudes, (longitude, latitude) => {
        // As in Redis, the column on the eastern edge needs one more bit. The next test covers it.
        fc.pre((longitude + LONGITUDE_MAX) / (LONGITUDE_MAX * 2) < 1);
        const position = decoded(scoreOf(longitude, latitude));
        expect(Math.abs(position.longitude - longitude)).toBeLessThan(6e-6);
        expect(Math.abs(position.latitude - latitude)).toBeLessThan(3e-6);
      }),
    );
  });

  test("loses the lowest latitude bits on the eastern edge", () => {
    const position = decoded(scoreOf(179.99999999999997, -7.105427357601003e-15));
    expect(position).toEqual({ longitude: 180, latitude: -0.0000038020817427764086 });
  });
});

describe("decoding an arbitrary score", () => {
  test.each([
    [3.7, -179.99999195337296, -85.05112497791825],
    [-5, 180, LATITUDE_MAX],
    [1e300, -179.99999731779099, -85.05112751263943],
    [Infinity, -179.99999731779099, -85.05112751263943],
  ])("decodes %d to the expected position", (score, longitude, latitude) => {
    expect(decoded(score)).toEqual({ longitude, latitude });
  });

  test("always returns a position on the map", async () => {
    await fc.assert(
      fc.property(fc.double({ noNaN: true }), (score) => {
        const { longitude, latitude } = decoded(score);
        expect(Math.abs(longitude)).toBeLessThanOrEqual(LONGITUDE_MAX);
        expect(Math.abs(latitude)).toBeLessThanOrEqual(LATITUDE_MAX);
      }),
    );
  });
});
