// Converts between geographic positions and sorted set scores. As in Redis, a score interleaves 26
// bits of latitude with 26 bits of longitude.

/** A longitude and a latitude in degrees. */
export interface GeoPosition {
  longitude: number;
  latitude: number;
}

export const LONGITUDE_MAX = 180;
/** The greatest latitude that the square Web Mercator map (EPSG:3857) covers. */
export const LATITUDE_MAX = 85.05112878;

/** The number of bits per coordinate in a score. */
export const STEP_MAX = 26;

const ALPHABET = "0123456789bcdefghjkmnpqrstuvwxyz";
/** Standard geohashes cover latitudes up to the poles. */
const POLE_LATITUDE = 90;
const WORD: number = 2 ** 32;
const TWO_63: number = 2 ** 63;

/** A cell of the grid that divides the map into 2^step columns and 2^step rows. */
export interface Cell {
  readonly step: number;
  /** The column, counted from the west. It is `2^step` for a point on the eastern edge. */
  readonly column: number;
  /** The row, counted from the south. It is `2^step` for a point on the northern edge. */
  readonly row: number;
}

/** Whether a longitude and a latitude are within the range that scores can encode. */
export function isOnMap(longitude: number, latitude: number): boolean {
  return Math.abs(longitude) <= LONGITUDE_MAX && Math.abs(latitude) <= LATITUDE_MAX;
}

/** Encodes a position, which must be on the map, as a score. */
export function scoreOf(longitude: number, latitude: number): number {
  return cellScore(cellOf(longitude, latitude, STEP_MAX), 0);
}

/** Sets `target` to the center of the smallest cell with this score. Any score is accepted. */
export function decodeScore(score: number, target: GeoPosition): void {
  const integer = toInteger(score);
  // For a negative number, these are the words of its two's complement.
  const high = Math.floor(integer / WORD);
  const low = integer - high * WORD;
  const row = compactBits(low) + compactBits(high) * 0x10000;
  const column = compactBits(low >>> 1) + compactBits(high >>> 1) * 0x10000;
  const longitude = (westOf(column, STEP_MAX) + westOf((column + 1) >>> 0, STEP_MAX)) / 2;
  const latitude = (southOf(row, STEP_MAX) + southOf((row + 1) >>> 0, STEP_MAX)) / 2;
  target.longitude = Math.max(-LONGITUDE_MAX, Math.min(LONGITUDE_MAX, longitude));
  target.latitude = Math.max(-LATITUDE_MAX, Math.min(LATITUDE_MAX, latitude));
}

/** Returns the cell at precision `step` that contains a position on the map. */
export function cellOf(longitude: number, latitude: number, step: number): Cell {
  const column = intervalIndex(longitude, LONGITUDE_MAX, step);
  const row = intervalIndex(latitude, LATITUDE_MAX, step);
  return { step, column, row };
}

/** Returns the longitude of a column's western edge. */
export function westOf(column: number, step: number): number {
  return -LONGITUDE_MAX + (column / (1 << step)) * (LONGITUDE_MAX * 2);
}

/** Returns the latitude of a row's southern edge. */
export function southOf(row: number, step: number): number {
  return -LATITUDE_MAX + (row / (1 << step)) * (LATITUDE_MAX * 2);
}

/**
 * Returns the lowest score in a cell if `cells` is 0. If it is 1, returns the lowest score of the
 * next cell in score order, which is the exclusive upper bound of this cell.
 */
export function cellScore(cell: Cell, cells: 0 | 1): number {
  const { step, column, row } = cell;
  const low = spreadBits(row) + spreadBits(column) * 2;
  const high = spreadBits(row >>> 16) + spreadBits(column >>> 16) * 2;
  // Only the sum is rounded. Beyond the edges of the map, it does not fit in 53 bits.
  const side = 1 << (STEP_MAX - step);
  return (high * WORD + (low + cells)) * side * side;
}

/** Returns the standard geohash of a position: 10 characters, followed by "0" as in Redis. */
export function geohashText(position: GeoPosition): string {
  const column = intervalIndex(position.longitude, LONGITUDE_MAX, STEP_MAX);
  const row = intervalIndex(position.latitude, POLE_LATITUDE, STEP_MAX);
  let text = "";
  // Each character encodes five of the 52 bits, which alternate starting with the longitude.
  for (let shift = STEP_MAX - 5; shift > 0; shift -= 5) {
    const ten = spreadBits((column >>> shift) & 31) * 2 + spreadBits((row >>> shift) & 31);
    text += ALPHABET[ten >>> 5]! + ALPHABET[ten & 31]!;
  }
  return `${text}0`;
}

/**
 * Returns which of 2^step equal intervals of [-max, max] contains `degrees`, or 2^step for `max`.
 */
function intervalIndex(degrees: number, max: number, step: number): number {
  return Math.floor(((degrees + max) / (max * 2)) * (1 << step));
}

/** Spreads 16 bits over the even bit positions of a 32-bit word. */
function spreadBits(bits: number): number {
  let word = bits & 0xffff;
  word = (word | (word << 8)) & 0x00ff00ff;
  word = (word | (word << 4)) & 0x0f0f0f0f;
  word = (word | (word << 2)) & 0x33333333;
  return (word | (word << 1)) & 0x55555555;
}

/** Collects the 16 bits at the even bit positions of a 32-bit word. */
function compactBits(word: number): number {
  let bits = word & 0x55555555;
  bits = (bits | (bits >>> 1)) & 0x33333333;
  bits = (bits | (bits >>> 2)) & 0x0f0f0f0f;
  bits = (bits | (bits >>> 4)) & 0x00ff00ff;
  return (bits | (bits >>> 8)) & 0xffff;
}

/** Converts a score to a 64-bit integer, as the CPUs that Redis usually runs on do. */
function toInteger(score: number): number {
  if (score >= TWO_63 * 2) return 0;
  return Math.max(-TWO_63, Math.trunc(score));
}
