/** Judges whether the source's listings were complete, by its own count and by what is known of its kind. */

import { quote } from '../../model/names.ts'
import type { CountCheck, Evidence, Tally } from '../../model/replication/migration.ts'
import type { SourceEntry } from './versions.ts'

export interface BucketCount extends Pick<CountCheck, 'unit' | 'counted'> {
  /** Only shows whether the bucket has changed. */
  readonly bytes?: string | undefined
  /** It may include what was deleted hours ago, so it proves nothing. */
  readonly lags?: boolean | undefined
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
}

const examplesMax = 3

function checkCount(
  { unit, counted, bytes, lags }: BucketCount,
  tally: Tally,
  { isStopped, before }: Circumstances,
): CountCheck {
  const listed = unit === 'keys' ? tally.keys : tally.versions - tally.markers
  if (counted <= listed) return { unit, counted, listed, verdict: counted === listed ? 'equal' : 'lower' }
  const hasChanged = before?.counted !== counted || before.bytes !== bytes || tally.unsettled > 0
  return { unit, counted, listed, verdict: lags === true || (hasChanged && !isStopped) ? 'outdated' : 'higher' }
}

function countWarning({ unit, counted, listed, verdict }: CountCheck): string | false {
  const advice =
    verdict === 'outdated'
      ? 'or its count is out of date. Keep the source until "holdfast migrate verify BUCKET" no longer prints this.'
      : 'or its count is wrong: "radosgw-admin bucket check --fix" recounts, and --ignore-count goes on without the count.'
  return (
    counted > listed && `The source counts ${counted} ${unit}, but lists ${listed}. Either it hides some, ${advice}`
  )
}

const minioWarning =
  'MinIO can hide keys: no listing shows "report/2025.pdf" while "report" has a version or a delete marker. ' +
  'Such keys may not be copied. Before you retire the source, search its drives as "holdfast help migrate/hidden-keys" shows.'
const orderWarning =
  'The source lists in the order of its directories, and can hide the versions of a deleted "dir.txt" beside "dir/".'

/** Is shown every entry of one listing. */
export class EvidenceCollector {
  readonly #covering = new Set<string>()
  #key: string | undefined

  constructor(resumedKey?: string) {
    this.#key = resumedKey
  }

  /** Returns what the entry adds to the size of the source. */
  add({ key, size, isDeleteMarker, isRecovered, coveredBy }: SourceEntry): Partial<Tally> {
    const keys = Number(key !== this.#key)
    this.#key = key
    if (coveredBy !== undefined && this.#covering.size < examplesMax) this.#covering.add(coveredBy)
    return { versions: 1, markers: Number(isDeleteMarker), bytes: size, keys, recovered: Number(isRecovered === true) }
  }

  judge(
    tally: Tally,
    { count: given, isMinio, hasLatePrefixes }: SourceReport,
    circumstances: Circumstances,
  ): Evidence {
    const count = given === undefined ? null : checkCount(given, tally, circumstances)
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
      ...((covering !== '' || (isMinio && tally.recovered > 0)) && { hasCoveredKeys: true }),
      count,
      warnings: warnings.filter((one) => one !== false),
    }
  }
}
