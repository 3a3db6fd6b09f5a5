// Parses positions and units in the arguments of geo commands, and formats positions and distances
// for their replies.
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { NOT_A_FLOAT } from "../errors.ts";
import { formatLongDouble } from "../long-double.ts";
import { scoreArgument } from "../sorted-sets/scores.ts";
import { isOnMap, type GeoPosition } from "./geohash.ts";

/** The supported units and their lengths in meters. */
const UNITS: readonly (readonly [name: string, meters: number])[] = [
  ["M", 1],
  ["KM", 1000],
  ["FT", 0.3048],
  ["MI", 1609.34],
];
const BAD_UNIT = "ERR unsupported unit provided. please use M, KM, FT, MI";

/** JavaScript formats numbers of this magnitude or more with an exponent. */
const EXPONENT_FROM = 1e21;
const COORDINATE_DECIMALS = 6;
const DISTANCE_DECIMALS = 4;

/**
 * Parses a longitude and a latitude from two arguments into `target`. Returns an error message, or
 * undefined on success.
 */
export function readPosition(args: Args, index: number, target: GeoPosition): string | undefined {
  const longitude = scoreArgument(args, index);
  const latitude = scoreArgument(args, index + 1);
  if (Number.isNaN(longitude) || Number.isNaN(latitude)) return NOT_A_FLOAT;
  if (!isOnMap(longitude, latitude)) {
    const pair = `${coordinateText(longitude)},${coordinateText(latitude)}`;
    return `ERR invalid longitude,latitude pair ${pair}`;
  }
  target.longitude = longitude;
  target.latitude = latitude;
  return undefined;
}

/** Returns the length in meters of the unit in an argument, or an error message. */
export function unitArgument(args: Args, index: number): number | string {
  return UNITS.find(([name]) => args.is(index, name))?.[1] ?? BAD_UNIT;
}

/** Replies with a distance, rounded to four decimals. */
export function replyDistance(distance: number, reply: ReplyWriter): void {
  const scale = 10 ** DISTANCE_DECIMALS;
  const scaled = Math.round(distance * scale);
  // `toFixed` is slow, and is needed only near a tie, which the product's rounding could decide.
  if (!(Math.abs(distance * scale - scaled) < 0.499))
    return reply.bulkText(distance.toFixed(DISTANCE_DECIMALS));
  const whole = Math.floor(scaled / scale);
  reply.bulkText(`${whole}.${String(scaled - whole * scale).padStart(DISTANCE_DECIMALS, "0")}`);
}

/** Replies with a longitude and a latitude, each with up to 17 decimals. */
export function replyPosition(position: GeoPosition, reply: ReplyWriter): void {
  reply.array(2);
  reply.double(degreesText(position.longitude));
  reply.double(degreesText(position.latitude));
}

/** Formats the exact value of a double, rounded to 17 decimals and without trailing zeros. */
function degreesText(degrees: number): string {
  // `toFixed` is exact and much faster, but rounds a tie up. A tie is a multiple of 2^-18.
  if (!Number.isInteger(degrees * 2 ** 18)) {
    const text = degrees.toFixed(17);
    return text.endsWith("0") ? text.replace(/\.?0+$/, "") : text;
  }
  let mantissa = degrees;
  let exponent = 0;
  for (; !Number.isInteger(mantissa); exponent--) mantissa *= 2;
  return formatLongDouble({ mantissa: BigInt(mantissa), exponent });
}

/** Formats a coordinate like `%f` in C. */
function coordinateText(degrees: number): string {
  if (!Number.isFinite(degrees)) return degrees > 0 ? "inf" : "-inf";
  if (Math.abs(degrees) < EXPONENT_FROM) return degrees.toFixed(COORDINATE_DECIMALS);
  return `${BigInt(degrees).toString()}.${"0".repeat(COORDINATE_DECIMALS)}`;
}
