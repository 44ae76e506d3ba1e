/**
 * The cluster version selects the active commands and formats (docs/RULES.md, rule 15). Version N is that of Holdfast 0.N.
 * An operator raises it once every node supports it. It cannot be lowered.
 */

/** Newest version that this binary supports. */
export const newestVersion = 7
