/** Derives the machines, the bucket's settings, the replication rule and the faults of two sites from a seed. */

import type { BucketConfig, LifecycleRule, ObjectLockConfig } from '../../model/objects/bucket-config.ts'
import { type FaultKind, siteFaultKinds } from '../cluster/nemesis.ts'
import type { Seeded } from '../world/seed.ts'

/** The rule is added at `a`. */
export const siteNames = ['a', 'b'] as const
export type SiteName = (typeof siteNames)[number]

export const bucket = 'shared'
export const objectKeys: readonly string[] = ['r/one', 'r/two', 'r/three', 'x/four']
export const lifecycleDayMs = 1000

const processFaults = ['crash-leader', 'crash-client', 'power-loss', 'pause', 'isolate', 'split', 'reset'] as const
export const faultsOfSites: readonly FaultKind[] = [...siteFaultKinds, ...processFaults]

export interface SitePlan {
  /** For each machine, the number of disks of each of its storage nodes. */
  readonly machines: readonly (readonly number[])[]
  /** The machine of each meta node. */
  readonly metas: readonly number[]
  /** The last meta node is a witness. */
  readonly hasWitness: boolean
  readonly config: Pick<BucketConfig, 'versioning' | 'objectLock' | 'encryption'>
  readonly lifecycle: readonly LifecycleRule[]
  readonly hasStripes: boolean
  readonly hasVolume: boolean
  /** The operator sets and lifts quotas. */
  readonly hasQuotas: boolean
}

export interface SitesPlan extends Readonly<Record<SiteName, SitePlan>> {
  readonly rule: 'one-way' | 'two-way' | 'no-deletes'
  readonly prefix: string
  /** The rule's rate. 0 for no limit. */
  readonly bytesPerSecond: number
  /** The operator pauses and resumes the rule. */
  readonly hasPauses: boolean
  /** The operator enables and suspends versioning at the source. */
  readonly switchesVersioning: boolean
  /** The share of the users' calls that change tags and locks. */
  readonly updateShare: number
  readonly faults: readonly FaultKind[]
}

export function peerOf(site: SiteName): SiteName {
  return site === 'a' ? 'b' : 'a'
}

/** True if the rule sends the key's changes from this site to the other. */
export function sends({ rule, prefix }: SitesPlan, site: SiteName, key: string): boolean {
  return key.startsWith(prefix) && (site === 'a' || rule === 'two-way')
}

export function isWritable(plan: SitesPlan, site: SiteName, key: string): boolean {
  return sends(plan, site, key) || !sends(plan, peerOf(site), key)
}

function drawLifecycle(random: Seeded): LifecycleRule[] {
  return Array.from({ length: random.pick([0, 1, 1, 2]) }, (_, i) => {
    // No run lasts 400 days, so only a wrong clock makes such a rule due.
    const [expireDays, noncurrentDays] = [random.pick([1, 1, 3, 400]), random.pick([1, 1, 2, 400])]
    const filter = random.pick([{}, {}, {}, { prefix: 'r/t' }, { tags: { class: 'temp' } }, { sizeBelow: 500 }])
    const actions = random.pick([
      { filter, expireDays },
      { filter, expireDays, noncurrentDays },
      { filter, expireDays, noncurrentDays },
      { filter, noncurrentDays, noncurrentKept: 1 },
      { filter: {}, noncurrentDays, expireDeleteMarkers: true },
    ])
    return { id: `rule-${i}`, enabled: random.chance(0.9), ...actions }
  })
}

function drawLock(random: Seeded): ObjectLockConfig {
  if (random.chance(0.65)) return {}
  return { defaultRetention: { mode: random.pick(['GOVERNANCE', 'COMPLIANCE'] as const), days: random.pick([1, 30]) } }
}

function drawSite(random: Seeded, hasVersions: boolean, hasLock: boolean): SitePlan {
  const hasStripes = random.chance(0.2)
  const count = hasStripes ? random.pick([4, 4, 5]) : random.pick([1, 3, 3, 3, 3])
  // Only one machine is large, which keeps a run cheap. Placement that ignored machines would favour it.
  const large = random.pick(count === 1 ? [[3], [1, 2]] : [[1], [2], [1, 1], [1, 1, 1]])
  const machines = random.shuffle(Array.from({ length: count }, (_, i) => (i === 0 ? large : [1])))
  const metas = random.pick([[0], [0], [0], [0, 1, 2], [0, 1, 2], [0, 1, 2], [0, 1, 2], [0, 0, 1], [0, 1, 2, 3, 4]])
  return {
    machines,
    metas: metas.map((machine) => machine % count),
    hasWitness: metas.length === 3 && random.chance(0.35),
    config: {
      ...(hasVersions || hasLock ? { versioning: 'Enabled' } : {}),
      ...(hasLock ? { objectLock: drawLock(random) } : {}),
      ...(random.chance(0.3) ? { encryption: 'cluster' } : {}),
    },
    lifecycle: drawLifecycle(random),
    hasStripes,
    hasVolume: random.chance(0.1),
    hasQuotas: random.chance(0.35),
  }
}

export function drawSitesPlan(random: Seeded): SitesPlan {
  const rule = random.pick(['one-way', 'two-way', 'no-deletes'] as const)
  const isTwoWay = rule === 'two-way'
  const hasVersions = isTwoWay || random.chance(0.65)
  const hasLock = hasVersions && random.chance(0.6)
  const copyHasLock = hasLock || (!isTwoWay && random.chance(0.2))
  return {
    rule,
    a: drawSite(random.fork('a'), hasVersions, hasLock),
    b: drawSite(random.fork('b'), hasVersions, copyHasLock),
    prefix: random.pick(['', '', 'r/']),
    hasPauses: random.chance(0.5),
    switchesVersioning: !isTwoWay && !copyHasLock && random.chance(0.3),
    updateShare: random.pick(hasLock ? [0.2, 0.6] : [0.1, 0.3]),
    faults: [
      ...(random.chance(0.6) ? (['wrong-clock'] as const) : []),
      ...random.shuffle(['stop-machine', 'lose-machine', 'cut-sites'] as const).slice(random.below(3)),
      ...processFaults.filter(() => random.chance(0.15)),
    ],
    bytesPerSecond: 1024 * random.pick([0, 0, 64, 512]),
  }
}

export function describeSitesPlan(plan: SitesPlan): string {
  const sites = siteNames.map((name) => {
    const { machines, metas, hasWitness, config, lifecycle, hasStripes, hasVolume, hasQuotas } = plan[name]
    const features = {
      witness: hasWitness,
      ...config,
      lifecycle: lifecycle.length,
      stripes: hasStripes,
      volume: hasVolume,
      quotas: hasQuotas,
    }
    const drawn = Object.entries(features).flatMap(([feature, value]) => (value ? feature : []))
    return [`${name}: ${machines.length} machines`, `${metas.length} meta`, ...drawn].join(', ')
  })
  return [plan.rule, ...sites].join('; ')
}
