/**
 * What the oracle knows: the requests of users, and every version that each site ever had. All times are true times.
 * Nothing in this folder uses the production code that decides on locks, expiry, merges or lag.
 */

import type { Retention, Tags } from '../../../model/objects/attributes.ts'
import type { Count } from '../counts.ts'
import { objectKeys, peerOf, type SiteName, siteNames, type SitesPlan } from '../plan.ts'

export interface Attributes {
  readonly tags: Tags
  readonly legalHold: boolean
  readonly retention: Retention | undefined
}

export const fields = ['tags', 'legalHold', 'retention'] as const
export type Field = (typeof fields)[number]

export interface Version extends Attributes {
  /** Unique within its key, and the same at both sites. A put carries it as the content type. */
  readonly name: string
  readonly versionId: string
  /** Rises whenever the site rewrites the version's record. */
  readonly revision: number
  readonly modifiedMs: number
  readonly size: number
  readonly isMarker: boolean
  readonly isEncrypted: boolean
  /** A second retention, which a copy gets from its own bucket and which is not replicated. */
  readonly localRetention: Retention | undefined
}

/** Who made a change. The oracle checks that this actor was entitled to it. */
export type Actor = 'user' | 'lifecycle' | 'replication'

export interface KeyChange {
  readonly key: string
  readonly actor: Actor
  /** After the change, newest first. */
  readonly versions: readonly Version[]
}

/** A user's call. It permits one change, from when it is sent until it has a definite answer. */
export interface UserRequest {
  /** `delete` names a key, and `remove` a version. */
  readonly kind: 'put' | 'delete' | 'remove' | 'update'
  readonly site: SiteName
  readonly key: string
  readonly sentMs: number
  /** The name of a new version, or the id of an existing one. */
  readonly target?: string
  readonly attributes?: Partial<Attributes>
  readonly bypassGovernance?: boolean
}

/** A user's change of one field. */
export interface Update {
  readonly field: Field
  readonly before: Attributes
  readonly after: Attributes
  readonly atMs: number
  /** The user cannot have known of anything that happened at the other site after this time. */
  readonly importedMs: number
}

/** The life of one version at one site. */
export interface Life {
  readonly site: SiteName
  readonly key: string
  /** When its write was requested, at whichever site. */
  readonly bornMs: number
  /** For a delete marker that no user wrote: the version that it is meant to hide. */
  readonly hides: Version | undefined
  readonly updates: Update[]
  /** All its states, oldest first. */
  readonly states: Version[]
  version: Version
  /** When replication last wrote it. */
  importedMs: number
  /** Undefined while it is the latest version. */
  replacedMs?: number | undefined
  removedBy?: Actor | undefined
  /** Its earlier life at this site, if replication has copied it back after a delete. */
  readonly earlier?: Life | undefined
}

export class Ledger {
  readonly plan: SitesPlan
  readonly nowMs: () => number
  readonly count: Count
  readonly requests: Set<UserRequest> = new Set()
  /** How early something may end. It is above zero only after a clock error that is too small for a cluster to reject. */
  toleranceMs = 0
  /**
   * How far the date of a write may be behind true time. A leader with a wrong clock takes the time from the messages of
   * other machines, so it is behind by their delay.
   */
  readonly dateLagMaxMs: Record<SiteName, number> = { a: 0, b: 0 }
  readonly #lives = new Map<string, Life>()
  readonly #present = new Map<string, readonly Life[]>()

  constructor(plan: SitesPlan, nowMs: () => number, count: Count) {
    this.plan = plan
    this.nowMs = nowMs
    this.count = count
  }

  /** Newest first. */
  present(site: SiteName, key: string): readonly Life[] {
    return this.#present.get(`${site} ${key}`) ?? []
  }

  allPresent(): Life[] {
    return siteNames.flatMap((site) => objectKeys.flatMap((key) => this.present(site, key)))
  }

  setPresent(site: SiteName, key: string, lives: readonly Life[]): void {
    this.#present.set(`${site} ${key}`, lives)
    for (const life of lives) this.#lives.set(`${site} ${key} ${life.version.name}`, life)
  }

  /** Undefined if the site never had the version. */
  life(site: SiteName, key: string, name: string): Life | undefined {
    return this.#lives.get(`${site} ${key} ${name}`)
  }

  atPeer({ site, key, version }: Pick<Life, 'site' | 'key' | 'version'>): Life | undefined {
    return this.life(peerOf(site), key, version.name)
  }
}

export function nameOf({ site, key, version }: Pick<Life, 'site' | 'key' | 'version'>): string {
  return `${version.name} of ${key} at site ${site}`
}

/** True if a user or a lifecycle rule has ever removed the version at this site. */
export function wasDeleted(life: Life | undefined): boolean {
  return life !== undefined && ((life.removedBy ?? 'replication') !== 'replication' || wasDeleted(life.earlier))
}

/** Equal values give equal texts. */
export function show(attributes: Partial<Attributes>, field: Field): string {
  const { tags = {}, legalHold, retention } = attributes
  if (field === 'tags') return `tags ${JSON.stringify(tags, Object.keys(tags).sort())}`
  if (field === 'legalHold') return legalHold === true ? 'a legal hold' : 'no legal hold'
  return retention === undefined ? 'no retention' : `${retention.mode} until ${retention.untilMs}`
}
