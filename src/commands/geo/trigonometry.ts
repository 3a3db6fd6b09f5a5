// Sine, cosine and arcsine in basic IEEE 754 arithmetic. Unlike `Math.sin`, they return the same
// bits on every platform, which is required because all replicas must store the same results.

const HALF_PI: number = Math.PI / 2;
const QUARTER_PI: number = Math.PI / 4;
/** The difference between pi / 2 and its nearest double, which is also twice that of pi / 4. */
const HALF_PI_REST = 6.123233995736766e-17;
/** pi / 2 in two parts: the first 33 bits, whose small multiples are exact, and the remainder. */
const HALF_PI_HEAD = 1.5707963267341256;
const HALF_PI_TAIL = 6.077100506506192e-11;

// The polynomial coefficients come from fdlibm (Sun Microsystems, 1993), lowest power first.
/** (sin(x) - x) / x^3 in powers of x^2, for |x| <= pi / 4. The first coefficient is separate. */
const SINE_FIRST = -1.66666666666666324348e-1;
const SINE: readonly number[] = [
  8.33333333332248946124e-3, -1.98412698298579493134e-4, 2.75573137070700676789e-6,
  -2.50507602534068634195e-8, 1.58969099521155010221e-10,
];
/** (cos(x) - 1 + x^2 / 2) / x^4 in powers of x^2, for |x| <= pi / 4. */
const COSINE: readonly number[] = [
  4.16666666666666019037e-2, -1.38888888888741095749e-3, 2.48015872894767294178e-5,
  -2.75573143513906633035e-7, 2.0875723212981748279e-9, -1.13596475577881948265e-11,
];
/** (asin(x) - x) / x^3 as a quotient of polynomials in x^2, for |x| <= 1 / 2. */
const ARCSINE_NUMERATOR: readonly number[] = [
  1.66666666666666657415e-1, -3.25565818622400915405e-1, 2.01212532134862925881e-1,
  -4.00555345006794114027e-2, 7.91534994289814532176e-4, 3.4793310759602116757e-5,
];
const ARCSINE_DENOMINATOR: readonly number[] = [
  1, -2.40339491173441421878, 2.02094576023350569471, -6.8828397160545329303e-1,
  7.70381505559019352791e-2,
];

/** Returns the sine of an angle in radians, within 3e-16 for angles up to a few thousand. */
export function sine(angle: number): number {
  return shiftedSine(angle, 0);
}

/** Returns the cosine of an angle in radians, with the same accuracy as {@link sine}. */
export function cosine(angle: number): number {
  return shiftedSine(angle, 1);
}

/** Returns the arcsine of a value from 0 to 1, as an angle from 0 to pi / 2. */
export function arcsine(value: number): number {
  if (value < 0.5) return value + value * arcsineRest(value * value);
  // Uses asin(x) = pi / 2 - 2 asin(sqrt((1 - x) / 2)). The root is split to preserve its precision.
  const square = (1 - value) / 2;
  const root = Math.sqrt(square);
  const head = Math.fround(root);
  const tail = root === 0 ? 0 : (square - head * head) / (root + head);
  const rest = 2 * root * arcsineRest(square) - (HALF_PI_REST - 2 * tail);
  return QUARTER_PI - (rest - (QUARTER_PI - 2 * head));
}

function arcsineRest(square: number): number {
  return (square * polynomial(ARCSINE_NUMERATOR, square)) / polynomial(ARCSINE_DENOMINATOR, square);
}

/** Returns sin(angle + quarters * pi / 2). */
function shiftedSine(angle: number, quarters: 0 | 1): number {
  if (Math.abs(angle) < 0.75)
    return quarters === 0 ? sineNearZero(angle, 0) : cosineNearZero(angle, 0);
  const quarter = Math.round(angle / HALF_PI);
  const head = angle - quarter * HALF_PI_HEAD;
  const correction = quarter * HALF_PI_TAIL;
  const rest = head - correction;
  const lost = head - rest - correction;
  const quadrant = (quarter + quarters) & 3;
  const value = (quadrant & 1) === 0 ? sineNearZero(rest, lost) : cosineNearZero(rest, lost);
  return quadrant < 2 ? value : -value;
}

/** Returns sin(angle + lost), where |angle| <= pi / 4 and `lost` is its rounding error. */
function sineNearZero(angle: number, lost: number): number {
  const square = angle * angle;
  const cube = square * angle;
  const rest = polynomial(SINE, square);
  return angle - (square * (0.5 * lost - cube * rest) - lost - cube * SINE_FIRST);
}

function cosineNearZero(angle: number, lost: number): number {
  const square = angle * angle;
  const half = 0.5 * square;
  const head = 1 - half;
  const rest = square * square * polynomial(COSINE, square) - angle * lost;
  return head + (1 - head - half + rest);
}

/** Evaluates a polynomial with five or six coefficients. */
function polynomial(terms: readonly number[], x: number): number {
  const top = (terms.length > 5 ? terms[5]! : 0) * x + terms[4]!;
  return (((top * x + terms[3]!) * x + terms[2]!) * x + terms[1]!) * x + terms[0]!;
}
