// The area of a geo search (a circle, box or polygon), and the geohash cells that cover it.
import {
  distanceMeters,
  EARTH_RADIUS_METERS,
  latitudeMeters,
  toDegrees,
  toRadians,
} from "./distance.ts";
import { type Cell, cellOf, type GeoPosition, southOf, STEP_MAX, westOf } from "./geohash.ts";
import { isInPolygon } from "./polygon.ts";
import { cosine } from "./trigonometry.ts";

/** Half the width of the map at the equator, in meters. */
const MAP_RADIUS_METERS = 20_037_726.37;

/** The result of {@link distanceIfInside} for a position outside the shape. */
export const OUTSIDE = -1;

/** A search area around a center. Sizes are in the unit that the client gave. */
export interface SearchShape {
  readonly center: GeoPosition;
  kind: "circle" | "box" | "polygon";
  /** The vertices, if the shape is a polygon. */
  readonly corners: GeoPosition[];
  radius: number;
  width: number;
  height: number;
  unitMeters: number;
}

/** A bounding box in degrees. It can extend beyond the map. */
interface BoundingBox {
  readonly west: number;
  readonly east: number;
  readonly south: number;
  readonly north: number;
}

/**
 * Returns a position's distance from the center in meters, or `OUTSIDE` if it is not in the shape.
 */
export function distanceIfInside(shape: SearchShape, position: GeoPosition): number {
  const { center, unitMeters } = shape;
  const { longitude, latitude } = position;
  if (shape.kind === "polygon" && !isInPolygon(shape.corners, position)) return OUTSIDE;
  // No distance is less than its north-south part. The margin exceeds any rounding error.
  if (
    shape.kind === "circle" &&
    latitudeMeters(latitude, center.latitude) > shape.radius * unitMeters + 1
  )
    return OUTSIDE;
  if (shape.kind === "box") {
    const fromNorthToSouth = latitudeMeters(latitude, center.latitude);
    if (fromNorthToSouth > (shape.height * unitMeters) / 2) return OUTSIDE;
    const fromWestToEast = distanceMeters(longitude, latitude, center.longitude, latitude);
    if (fromWestToEast > (shape.width * unitMeters) / 2) return OUTSIDE;
  }
  const meters = distanceMeters(center.longitude, center.latitude, longitude, latitude);
  return shape.kind === "circle" && meters > shape.radius * unitMeters ? OUTSIDE : meters;
}

/**
 * Returns the cells to scan for a shape: the center's cell and any of its eight neighbors that are
 * needed, in the order in which Redis scans them.
 *
 * @remarks To give the same replies, circles and boxes use Redis's estimates even where those miss
 *   members: in very large areas, at the poles and at the date line.
 */
export function cellsOf(shape: SearchShape): Cell[] {
  const { longitude, latitude } = shape.center;
  const isPolygon = shape.kind === "polygon";
  const bounds = isPolygon ? boundsAround(shape.corners) : boundsOf(shape);
  let step = isPolygon ? coveringStep(shape.center, bounds) : estimateStep(shape);
  let center = cellOf(longitude, latitude, step);
  if (step > 1 && !isCovered(center, bounds)) {
    step--;
    center = cellOf(longitude, latitude, step);
  }
  const cells = [center];
  for (const [columns, rows] of NEIGHBORS) {
    if (step >= 2 && canSkipNeighbor(center, columns, rows, bounds)) continue;
    const cell = neighbor(center, columns, rows);
    // On a grid with few cells, the neighbors on opposite sides are the same cell.
    const previous = cells.length > 1 ? cells.at(-1)! : undefined;
    if (previous?.column !== cell.column || previous.row !== cell.row) cells.push(cell);
  }
  return cells;
}

/** The neighbors as (columns east, rows north), in the order N, S, E, W, then the corners. */
const NEIGHBORS: readonly (readonly [number, number])[] = [
  [0, 1],
  [0, -1],
  [1, 0],
  [-1, 0],
  [1, 1],
  [-1, 1],
  [1, -1],
  [-1, -1],
];

/**
 * Estimates the precision (`step`, in bits per coordinate) at which 3 x 3 cells cover the shape.
 */
function estimateStep(shape: SearchShape): number {
  const { kind, radius, width, height, unitMeters } = shape;
  const halfDiagonal = Math.sqrt((width / 2) * (width / 2) + (height / 2) * (height / 2));
  let meters = (kind === "circle" ? radius : halfDiagonal) * unitMeters;
  if (meters === 0) return STEP_MAX;
  let step = -1;
  for (; meters < MAP_RADIUS_METERS; meters *= 2) step++;
  // A degree of longitude gets shorter toward the poles.
  const latitude = Math.abs(shape.center.latitude);
  if (latitude > 66) step--;
  if (latitude > 80) step--;
  return Math.max(1, Math.min(STEP_MAX, step));
}

/** Returns the finest precision at which a block of 3 x 3 cells is certain to cover `bounds`. */
function coveringStep({ longitude, latitude }: GeoPosition, bounds: BoundingBox): number {
  let step = STEP_MAX;
  while (step > 1 && !isCovered(cellOf(longitude, latitude, step), bounds)) step--;
  return step;
}

function boundsAround(corners: readonly GeoPosition[]): BoundingBox {
  let [west, east, south, north] = [Infinity, -Infinity, Infinity, -Infinity];
  for (const { longitude, latitude } of corners) {
    [west, east] = [Math.min(west, longitude), Math.max(east, longitude)];
    [south, north] = [Math.min(south, latitude), Math.max(north, latitude)];
  }
  return { west, east, south, north };
}

function boundsOf(shape: SearchShape): BoundingBox {
  const { kind, radius, width, height, unitMeters } = shape;
  const { longitude, latitude } = shape.center;
  const north = unitMeters * (kind === "circle" ? radius : height / 2);
  const east = unitMeters * (kind === "circle" ? radius : width / 2);
  const rows = toDegrees(north / EARTH_RADIUS_METERS);
  // The shape spans the most degrees of longitude on the side that is nearer to the pole.
  const widest = latitude < 0 ? latitude - rows : latitude + rows;
  const columns = toDegrees(east / EARTH_RADIUS_METERS / cosine(toRadians(widest)));
  return {
    west: longitude - columns,
    east: longitude + columns,
    south: latitude - rows,
    north: latitude + rows,
  };
}

/** Whether a cell and its neighbors cover `bounds`. */
function isCovered(cell: Cell, bounds: BoundingBox): boolean {
  const { step } = cell;
  return !(
    southOf(neighbor(cell, 0, 1).row + 1, step) < bounds.north ||
    southOf(neighbor(cell, 0, -1).row, step) > bounds.south ||
    westOf(neighbor(cell, 1, 0).column + 1, step) < bounds.east ||
    westOf(neighbor(cell, -1, 0).column, step) > bounds.west
  );
}

/**
 * Whether a neighbor can be skipped because the cell already extends past `bounds` on that side.
 */
function canSkipNeighbor(cell: Cell, columns: number, rows: number, bounds: BoundingBox): boolean {
  const { step, column, row } = cell;
  return (
    (rows < 0 && southOf(row, step) < bounds.south) ||
    (rows > 0 && southOf(row + 1, step) > bounds.north) ||
    (columns < 0 && westOf(column, step) < bounds.west) ||
    (columns > 0 && westOf(column + 1, step) > bounds.east)
  );
}

/**
 * Returns the cell `columns` to the east and `rows` to the north, wrapping around the map's edges.
 */
function neighbor(cell: Cell, columns: number, rows: number): Cell {
  const { step, column, row } = cell;
  const wrap = (place: number): number => place & ((1 << step) - 1);
  return {
    step,
    column: columns === 0 ? column : wrap(column + columns),
    row: rows === 0 ? row : wrap(row + rows),
  };
}
