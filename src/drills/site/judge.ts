/** Turns the observations of the drill lose-site into its figures and its verdict. Pure. */

import type { VersionEntry } from '../../sdk/api/object-types.ts'
import type { DrillReport, SiteLoss } from '../types.ts'
import type { SiteName, Write } from './write-load.ts'

/** What one site holds of some writes. */
export interface Reading {
  /** All versions and delete markers of the bucket, by `nameOf`. */
  readonly versions: ReadonlyMap<string, Pick<VersionEntry, 'etag' | 'isLatest' | 'isDeleteMarker'>>
  readonly absent: readonly Write[]
  /** The site lists these, but has other content for them or cannot read it. */
  readonly damaged: readonly Write[]
}

/** Times are milliseconds since 1970 UTC. An observation is undefined if the drill did not get that far. */
export interface Observations {
  readonly writes: readonly Write[]
  readonly killedMs: number
  /** The promotion reported that site B has every change before this time. */
  completeToMs?: number
  /** Site B after the promotion, read for all writes of site A. */
  promoted?: Reading
  /** Site B after the rule reversed, read for the writes that it lacked. `listed` names the rule's stranded writes. */
  reversed?: Reading & { readonly listed: ReadonlySet<string> }
  /** The writes that were refused during the failback. */
  refused?: { readonly count: number; readonly firstMs: number | undefined }
  /** Both sites after the failback, read for all writes. `differences` is the result of `replication verify`. */
  final?: Readonly<Record<SiteName, Reading>> & { readonly differences: number }
  /** Why the drill ended early. */
  stopped?: string | undefined
}

export interface Judgement extends Pick<DrillReport, 'failures' | 'verified'> {
  readonly siteLoss: SiteLoss
}

export function nameOf({ key, versionId }: Pick<Write, 'key' | 'versionId'>): string {
  return `${key} (version ${versionId})`
}

/** The first write of site B, and the first write of site A after it. */
export function firstWrites(writes: readonly Write[]): { atB: Write | undefined; backAtA: Write | undefined } {
  const atB = writes.find(({ site }) => site === 'B')
  return { atB, backAtA: atB && writes.find(({ site, startedMs }) => site === 'A' && startedMs > atB.startedMs) }
}

function lostWrites({ promoted, reversed, final }: Observations): string[] {
  const lost = new Map<string, string>()
  const note = (writes: readonly Write[] = [], finding: string): void => {
    for (const name of writes.map(nameOf)) if (!lost.has(name)) lost.set(name, `${name} ${finding}`)
  }
  note(promoted?.damaged, 'differs from the acknowledged content at site B')
  note(reversed?.absent, 'had not arrived, and was not kept as a version at site B')
  note(reversed?.damaged, 'had not arrived, and was kept with other content at site B')
  for (const site of ['A', 'B'] as const) {
    note(final?.[site].absent, `was acknowledged but is missing at site ${site}`)
    note(final?.[site].damaged, `differs from the acknowledged content at site ${site}`)
  }
  return [...lost.values()]
}

function differingVersions({ versions: a }: Reading, { versions: b }: Reading): string[] {
  return [...new Set([...a.keys(), ...b.keys()])].filter((name) => {
    const [here, there] = [a.get(name), b.get(name)]
    return (['etag', 'isLatest', 'isDeleteMarker'] as const).some((field) => here?.[field] !== there?.[field])
  })
}

/** The lag at the kill depends on the load just before it. */
const rateWindowMs = 5000

function rateBefore(killedMs: number, writes: readonly Write[]): number {
  const fromMs = Math.max(killedMs - rateWindowMs, writes[0]?.startedMs ?? killedMs)
  const count = writes.filter(({ acknowledgedMs }) => acknowledgedMs > fromMs && acknowledgedMs <= killedMs).length
  return count === 0 ? 0 : Math.round((10_000 * count) / (killedMs - fromMs)) / 10
}

function figuresOf({ writes, killedMs, completeToMs, promoted, reversed, refused }: Observations): SiteLoss {
  const { atB, backAtA } = firstWrites(writes)
  // An acknowledgement that was on its way at the kill arrives after it.
  const ageOf = (atMs: number): number => Math.max(0, Math.round(killedMs - atMs))
  const oldestMs = promoted?.absent.reduce((least, write) => Math.min(least, write.acknowledgedMs), killedMs)
  const unkept = new Set([...(reversed?.absent ?? []), ...(reversed?.damaged ?? [])].map(nameOf))
  return {
    writesPerSecond: rateBefore(killedMs, writes),
    rtoMs: atB === undefined ? null : Math.round(atB.acknowledgedMs - killedMs),
    measuredRpoMs: oldestMs === undefined ? null : ageOf(oldestMs),
    reportedRpoMs: completeToMs === undefined ? null : ageOf(completeToMs),
    notArrived: (promoted?.absent ?? []).map((write) => ({
      key: write.key,
      versionId: write.versionId,
      kind: write.kind,
      bytes: write.bytes,
      atMs: Math.round(write.acknowledgedMs - killedMs),
      listed: reversed === undefined ? null : reversed.listed.has(nameOf(write)),
      kept: reversed === undefined ? null : !unkept.has(nameOf(write)),
    })),
    failbackRefusedMs:
      backAtA === undefined || refused?.firstMs === undefined
        ? null
        : Math.round(backAtA.acknowledgedMs - refused.firstMs),
    failbackRefusedWrites: refused?.count ?? 0,
  }
}

function violationsOf(seen: Observations, { measuredRpoMs, reportedRpoMs, notArrived }: SiteLoss): string[] {
  const { writes, reversed, final } = seen
  const violations: string[] = []
  const forbid = (what: string, names: readonly string[]): void => {
    if (names.length > 0)
      violations.push(`${what}: ${names[0]}${names.length > 1 ? ` and ${names.length - 1} more` : ''}`)
  }
  if (measuredRpoMs !== null && reportedRpoMs !== null && reportedRpoMs < measuredRpoMs) {
    violations.push(`the promotion reported an RPO of ${reportedRpoMs} ms, but the measured RPO is ${measuredRpoMs} ms`)
  }
  forbid('not listed as stranded', notArrived.filter(({ listed }) => listed === false).map(nameOf))
  const currentPuts = notArrived.filter(
    (write) => write.kind === 'put' && reversed?.versions.get(nameOf(write))?.isLatest === true,
  )
  forbid('stranded but current at site B', currentPuts.map(nameOf))
  const backMs = firstWrites(writes).backAtA?.acknowledgedMs ?? Infinity
  const late = writes.filter(({ site, startedMs }) => site === 'B' && startedMs > backMs)
  forbid('accepted by site B while site A was writable again', late.map(nameOf))
  if (final === undefined) return [...violations, `the drill did not finish: ${seen.stopped ?? 'no final comparison'}`]
  forbid('the sites differ after the failback', differingVersions(final.A, final.B))
  if (final.differences > 0) violations.push(`"replication verify" found differences: ${final.differences}`)
  return violations
}

export function judge(seen: Observations): Judgement {
  const { writes, final } = seen
  const siteLoss = figuresOf(seen)
  const lost = lostWrites(seen)
  const failures = violationsOf(seen, siteLoss)
  if (lost.length > 0) failures.unshift(`acknowledged writes are missing or differ: ${lost.length}`)
  const bad = new Set(final && [final.A, final.B].flatMap(({ absent, damaged }) => [...absent, ...damaged]))
  const intact = final === undefined ? [] : writes.filter((write) => !bad.has(write))
  const objects = intact.filter(({ kind }) => kind === 'put').length
  const bytes = intact.reduce((sum, write) => sum + write.bytes, 0)
  return { siteLoss, failures, verified: { objects, bytes, deleted: intact.length - objects, lost } }
}
