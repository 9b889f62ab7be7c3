// The margins that all verdicts on the sites' accounts share, so that they draw their lines in the same places.
// docs/internals/thresholds.md tells the rules.

/** A share of a site's time, work or loss below this is negligible. */
export const NEGLIGIBLE = 0.1

/** Beyond this share of its time or work, a site has mostly waited, or its work is mostly lacking. */
export const MOSTLY = 0.5

/** One figure is clearly above another if it exceeds it by this factor. */
export const CLEARLY = 2

/** A site can stand out only among this many. Between two, nobody can tell whose link or data is the odd one. */
export const FEWEST_COMPARED = 3
