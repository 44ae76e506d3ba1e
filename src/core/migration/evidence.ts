/** Judges whether the source's listings were complete, by its own count and by what is known of its kind. */

import { quote } from '../../model/names.ts'
import type { CountCheck, EndedPass, Evidence, RecentDeletes, Tally } from '../../model/replication/migration.ts'
import type { SourceEntry } from './versions.ts'

export interface BucketCount extends Pick<CountCheck, 'unit' | 'counted'> {
  /** Only shows whether the bucket has changed. */
  readonly bytes?: string | undefined
  /** By the source's clock. Only a count that lags has it. */
  readonly scannedMs?: number | undefined
}

/** What the source says about itself after the listing. */
export interface SourceReport {
  readonly count: BucketCount | undefined
  readonly isMinio: boolean
  readonly hasLatePrefixes: boolean
}

export interface Circumstances {
  /** The operator has stopped the source's writers. */
  readonly isStopped: boolean
  /** The count from before the listing, if it is known. */
  readonly before: BucketCount | undefined
  /** The deletes that a lagging count may not have seen. */
  readonly deletes: number
}

const examplesMax = 3
const hourMs = 3_600_000

/** Adds the deletes that a pass has seen. Each counts for one to two hours. */
export function recentDeletes(
  known: RecentDeletes | undefined,
  { endedMs, tally }: Pick<EndedPass, 'endedMs' | 'tally'>,
): RecentDeletes {
  const hour = Math.floor(endedMs / hourMs)
  const countIn = (one: number): number => known?.counts[known.hour - one] ?? 0
  return { hour, counts: [countIn(hour) + tally.removed + tally.unsettled, countIn(hour - 1)] }
}

export function totalOf(deletes: RecentDeletes | undefined): number {
  return deletes?.counts.reduce((sum, count) => sum + count, 0) ?? 0
}

function countWarning({ unit, counted, listed, verdict }: CountCheck): string | false {
  const fact = `The source counts ${counted} ${unit}, but lists ${listed}.`
  if (verdict === 'outdated')
    return `${fact} It has changed recently, so the count may be out of date. Run "holdfast migrate verify" again before the source goes.`
  const remedy =
    unit === 'keys'
      ? 'MinIO updates it in the background, which takes minutes to hours'
      : '"radosgw-admin bucket check --fix" recounts the bucket'
  return (
    verdict === 'higher' &&
    `${fact} It hides some, or its count is out of date: ${remedy}. --ignore-count goes on without the count.`
  )
}

const minioWarning =
  'MinIO can hide keys: no listing shows "report/2025.pdf" while "report" has a version or a delete marker. ' +
  'Hidden keys are not copied until you create the empty object "report/" at the source. See "holdfast help migrate/hidden-keys".'
const orderWarning =
  'The source lists in the order of its directories, and can hide the versions of a deleted "dir.txt" beside "dir/".'

/** Is shown every entry of one listing. */
export class EvidenceCollector {
  readonly #covering = new Set<string>()
  #key: string | undefined
  #newestMs = 0

  constructor(resumedKey?: string) {
    this.#key = resumedKey
  }

  /** Returns what the entry adds to the size of the source. */
  add({ key, modifiedMs, size, isDeleteMarker, isRecovered, coveredBy }: SourceEntry): Partial<Tally> {
    const keys = Number(key !== this.#key)
    this.#key = key
    this.#newestMs = Math.max(this.#newestMs, modifiedMs)
    if (coveredBy !== undefined && this.#covering.size < examplesMax) this.#covering.add(coveredBy)
    return { versions: 1, markers: Number(isDeleteMarker), bytes: size, keys, recovered: Number(isRecovered === true) }
  }

  #check(
    { unit, counted, bytes, scannedMs }: BucketCount,
    tally: Tally,
    { isStopped, before, deletes }: Circumstances,
  ): CountCheck {
    const listed = unit === 'keys' ? tally.keys : tally.versions - tally.markers
    if (counted <= listed) return { unit, counted, listed, verdict: counted === listed ? 'equal' : 'lower' }
    const lags = scannedMs !== undefined
    const hasChanged = lags
      ? this.#newestMs > scannedMs
      : before?.counted !== counted || before.bytes !== bytes || tally.unsettled > 0
    const isExplained = (hasChanged && !isStopped) || (lags && counted - listed <= deletes)
    return { unit, counted, listed, verdict: isExplained ? 'outdated' : 'higher' }
  }

  judge(
    tally: Tally,
    { count: given, isMinio, hasLatePrefixes }: SourceReport,
    circumstances: Circumstances,
  ): Evidence {
    const count = given === undefined ? null : this.#check(given, tally, circumstances)
    const covering = [...this.#covering].map((key) => quote(key)).join(', ')
    const doubt = circumstances.isStopped ? 'It may hide more.' : 'They were written meanwhile, or it may hide more.'
    const warnings = [
      count !== null && countWarning(count),
      isMinio && minioWarning,
      covering !== '' && `These objects have keys below them, and probably hide more: ${covering}.`,
      hasLatePrefixes && orderWarning,
      tally.recovered > 0 &&
        `The source's listing left out ${tally.recovered} of its versions, which other requests found. ${doubt}`,
    ]
    return {
      canHideKeys: isMinio || hasLatePrefixes || tally.recovered > 0,
      count,
      warnings: warnings.filter((one) => one !== false),
    }
  }
}
