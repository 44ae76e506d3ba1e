/**
 * What the clients of a bucket with versioning and object lock were told (docs/RULES.md, rules 19 and 20).
 *
 * - An acknowledged version stays until someone tries to remove it, and a locked one stays for good.
 * - A version whose removal was acknowledged never returns.
 * - A put makes at most one version, however often it was retried.
 */

export interface AckedVersion {
  readonly key: string
  readonly version: number
  readonly versionId: string
  readonly etag: string
  /** Its lock outlasts the run. */
  readonly isLocked: boolean
  state: 'kept' | 'removing' | 'removed'
}

export interface ListedVersion {
  readonly key: string
  readonly versionId: string
  readonly etag: string
  readonly isLatest: boolean
  readonly isDeleteMarker: boolean
}

export class VersionLedger {
  readonly versions: AckedVersion[] = []

  mustBeThere(): AckedVersion[] {
    return this.versions.filter(({ state }) => state === 'kept')
  }

  /** Call before a listing of all versions is requested. The result checks the listing. */
  beginListing(): (listed: readonly ListedVersion[]) => void {
    const before = this.versions.map((version) => ({ version, wasRemoved: version.state === 'removed' }))
    return (listed) => {
      const etags = listed.filter(({ isDeleteMarker }) => !isDeleteMarker).map(({ etag }) => etag)
      if (new Set(etags).size !== etags.length) throw new Error('one put made two versions')
      for (const [i, { key, versionId, isLatest }] of listed.entries()) {
        if (isLatest !== (listed[i - 1]?.key !== key)) throw new Error(`${key} ${versionId}: isLatest is ${isLatest}`)
      }
      for (const { version, wasRemoved } of before) {
        const isListed = listed.some(({ key, versionId }) => key === version.key && versionId === version.versionId)
        checkPresence(version, wasRemoved, isListed)
      }
    }
  }
}

/** `wasRemoved`: the removal was acknowledged before the read began. */
export function checkPresence({ key, versionId, state }: AckedVersion, wasRemoved: boolean, isFound: boolean): void {
  if (isFound && wasRemoved) throw new Error(`the removed version ${versionId} of ${key} is back`)
  if (!isFound && state === 'kept') throw new Error(`the acknowledged version ${versionId} of ${key} is gone`)
}
