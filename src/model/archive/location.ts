/** Whether an archive would be lost together with the cluster's data (docs/RULES.md, archive rule 20). */

import type { Medium } from '../drives/medium.ts'

export interface ArchiveLocation {
  /**
   * `same-drive`: it shares a drive with data of the cluster. `same-machine`: a machine of the cluster serves its store or
   * share. `unknown`: the machine hides its drives. `separate`: none of these, which does not prove that it is off site.
   */
  readonly kind: 'separate' | 'same-drive' | 'memory' | 'same-machine' | 'unknown'
  /** With `same-drive`: the directory of the cluster on that drive. */
  readonly sharedWith?: string
  /** The directory is a mounted object store, which may charge for reads. */
  readonly isMetered?: true
}

/** `data`: the directories of the cluster on the same machine. The caller judges the server of a share. */
export function locationOf(
  own: Medium,
  data: readonly { readonly path: string; readonly medium: Medium }[],
): ArchiveLocation {
  if (own.isInMemory) return { kind: 'memory' }
  const shared = data.find(({ medium }) => medium.parts.some((part) => own.parts.includes(part)))
  if (shared !== undefined) return { kind: 'same-drive', sharedWith: shared.path }
  if (own.isObjectStore) return { kind: 'separate', isMetered: true }
  const isKnown = own.server !== undefined || data.every(({ medium }) => own.isComplete && medium.isComplete)
  return { kind: isKnown ? 'separate' : 'unknown' }
}

/** Why the archive is certain to be lost with the cluster's data, if it is. It completes a sentence about the archive. */
export function sharedFateOf(location: ArchiveLocation | undefined): string | undefined {
  if (location?.kind === 'memory') return 'is in memory'
  return location?.kind === 'same-drive' ? `is on the same drive as ${location.sharedWith}` : undefined
}
