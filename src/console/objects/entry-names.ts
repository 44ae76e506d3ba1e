/**
 * Turns keys into the names of an archive's entries.
 *
 * Invariants: no name is absolute or leaves the directory into which it is extracted. No two entries have the same name,
 * and no file has the name of a directory. This also holds on a filesystem that ignores case and Unicode normalization.
 */

/** Windows reads a backslash as a separator, ignores trailing dots and spaces, and takes `C:` for a drive. */
function safeName(path: string, isEmpty: boolean): string {
  const isDirectory = isEmpty && path.endsWith('/')
  const segments = (isDirectory ? path.slice(0, -1) : path)
    .replace(/[\p{Cc}\\]/gu, '_')
    .replace(/^([a-z]):/i, '$1_')
    .split('/')
    .map((segment) => (/^[. ]*$/.test(segment) ? '_'.repeat(segment.length || 1) : segment))
  return segments.join('/') + (isDirectory ? '/' : '')
}

/** True if one of the sorted names starts with `prefix`. */
function hasPrefix(sorted: readonly string[], prefix: string): boolean {
  let [low, high] = [0, sorted.length]
  while (low < high) {
    const middle = (low + high) >> 1
    if ((sorted[middle] ?? '') < prefix) low = middle + 1
    else high = middle
  }
  return sorted[low]?.startsWith(prefix) === true
}

const folded = (name: string): string => name.normalize('NFD').toUpperCase().toLowerCase()

/** One name for each object, in order. A path that is safe keeps its name, unless a directory or an earlier path needs it. */
export function entryNames(objects: readonly { readonly path: string; readonly size: number }[]): string[] {
  const safe = objects.map(({ path, size }) => safeName(path, size === 0))
  const sorted = safe.map(folded).toSorted()
  const taken = new Set<string>()
  const take = (name: string): boolean => {
    const fold = folded(name)
    if (taken.has(fold) || hasPrefix(sorted, `${fold}/`)) return false
    taken.add(fold)
    return true
  }
  const isKept = safe.map((name, at) => name === objects[at]?.path && take(name))
  let copies = 0
  return safe.map((wanted, at) => {
    let name = wanted
    if (!isKept[at]) while (!take(name)) name = wanted.replace(/\/?$/, ` (${++copies})$&`)
    return name
  })
}
