/** Limits the log of a counted failure to its 1st, 2nd, 4th, 8th, … occurrence. */
export function isWorthALine(count: number): boolean {
  return (count & (count - 1)) === 0
}
