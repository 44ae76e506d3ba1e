/**
 * The cluster version selects the active commands and formats (docs/RULES.md, rule 15). 1 is Holdfast 0.1, 2 is 0.2, and 3
 * adds security. An operator raises it once every node supports it. It cannot be lowered.
 */

/** Newest version that this binary supports. */
export const newestVersion = 3
