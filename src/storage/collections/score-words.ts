// Converts between a score and two words that sort like scores.

const SIGN = 0x8000_0000;
const scoreView = new DataView(new ArrayBuffer(8));

/** Returns the first word of a score's sortable form. */
export function highWordOf(score: number): number {
  scoreView.setFloat64(0, score);
  const high = scoreView.getUint32(0);
  return high < SIGN ? high + SIGN : ~high >>> 0;
}

/** Returns the second word of a score's sortable form. */
export function lowWordOf(score: number): number {
  scoreView.setFloat64(0, score);
  return (scoreView.getInt32(4) ^ (scoreView.getInt32(0) >> 31)) >>> 0;
}

/** Returns the score whose sortable form is at an offset. */
export function scoreAt(view: DataView, at: number): number {
  // The form of a positive score differs only in its sign.
  if (view.getInt8(at) < 0) return -view.getFloat64(at);
  scoreView.setInt32(0, ~view.getInt32(at));
  scoreView.setInt32(4, ~view.getInt32(at + 4));
  return scoreView.getFloat64(0);
}
