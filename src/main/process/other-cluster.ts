/** The warning for a HOLDFAST_META that overrides a --dir of another cluster, because a delete would hit the wrong one. */

import { readClusterFile } from '../local/cluster-file.ts'

/** `used` are the addresses that a command without --meta has found. */
export function otherClusterWarning(used: readonly string[], dir: string | undefined): string | undefined {
  const named = dir === undefined ? [] : (readClusterFile(dir)?.meta ?? [])
  if (named.length === 0 || named.some(({ address }) => used.includes(address))) return undefined
  return `HOLDFAST_META overrides --dir: using the cluster at ${used.join(',')}, not the one in ${dir}`
}
