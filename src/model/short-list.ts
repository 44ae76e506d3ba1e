/** Lists in one-line messages, which must stay short in a cluster of any size. */

/** `a, b, c and 4 more`. */
export function shortList(items: readonly string[], separator = ', ', max = 8): string {
  const more = items.length > max ? ` and ${items.length - max} more` : ''
  return items.slice(0, max).join(separator) + more
}
