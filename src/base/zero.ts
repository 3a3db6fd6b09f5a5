// How a field begins that later holds fractions, times or other numbers beyond 31 bits.

/**
 * V8 keeps 0 as a small integer and -0 as a double. A field that changes from the one kind to the
 * other gives its object a second shape, and all code that was compiled for the first is dropped.
 */
export const WIDE_ZERO: number = -0;
