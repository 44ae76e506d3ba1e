/** Compares a bucket with its source, version by version. It changes nothing. */

import { type Aspect, contradiction } from '../../../core/migration/versions.ts'
import type { Evidence } from '../../../model/replication/migration.ts'
import { attempt } from '../pass/attempts.ts'
import { compareListings, type Present, type Unlisted } from '../pass/compare.ts'
import { hasSameBytes, inspect, type InspectParts } from '../pass/inspect.ts'
import { withPool } from '../pass/pool.ts'
import { sourceSettings } from '../settings.ts'
import type { Source } from '../source.ts'
import { type Operator, type Route, withSource } from './operator.ts'
import { recognized } from './restore.ts'
import { Survey } from './survey.ts'

export interface Difference {
  readonly key: string
  readonly versionId: string
  /** `content`: its size, ETag, time or place among the key's versions. `unreadable` has a reason. */
  readonly kind: 'missing' | 'extra' | 'content' | 'bytes' | 'unreadable' | Aspect
  readonly reason?: string
}

export interface VerifyOptions {
  /** Also reads the bytes of both sides. */
  readonly deep: boolean
  /** The migration has not finished, so a lock that is missing is only counted. */
  readonly isRunning: boolean
  readonly isOffSiteCopy: boolean
  readonly concurrency: number
  readonly onDifference: (difference: Difference) => void
  readonly onBytes: (bytes: number) => void
}

export interface Verified {
  versions: number
  bytes: number
  differences: number
  /** The locks that `finish` will apply. */
  locksDue: number
  evidence: Evidence | null
}

async function reasonOfExtra(source: Source, { copy, mayHaveMoved }: Unlisted): Promise<string | undefined> {
  // It is a difference whatever the source answers.
  const isHidden = !mayHaveMoved && (await source.has(copy).catch(() => false))
  return isHidden ? 'the source has it, but does not list it' : undefined
}

async function differencesOf(parts: InspectParts, step: Present, deep: boolean): Promise<Difference['kind'][]> {
  const { aspects } = await inspect(parts, step)
  return deep && !(await hasSameBytes(parts, step)) ? [...aspects, 'bytes'] : aspects
}

export async function verifyMigration(operator: Operator, given: Route, options: VerifyOptions): Promise<Verified> {
  const { store, env } = operator
  const route = await recognized(operator, given, options.isOffSiteCopy ? 'versions' : undefined)
  const destination = { store, bucket: route.bucket }
  const result: Verified = { versions: 0, bytes: 0, differences: 0, locksDue: 0, evidence: null }
  const survey = new Survey()
  const report = (
    { key, versionId }: Pick<Difference, 'key' | 'versionId'>,
    kind: Difference['kind'],
    reason?: string,
  ) => {
    if (kind === 'lock' && options.isRunning) result.locksDue++
    else {
      result.differences++
      options.onDifference({ key, versionId, kind, ...(reason !== undefined && { reason }) })
    }
  }
  const check = async (parts: InspectParts, step: Present): Promise<void> => {
    const attempted = await attempt({ ...parts, env }, step.entry, () => differencesOf(parts, step, options.deep))
    if (attempted.kind === 'done') for (const kind of attempted.value) report(step.entry, kind)
    else if (attempted.kind === 'changed') report(step.entry, 'content')
    else report(step.entry, 'unreadable', attempted.reason)
    options.onBytes(step.entry.size)
  }
  return withSource(operator, route, async (open) => {
    const { config } = await sourceSettings(open(), { from: route.source.bucket, to: route.bucket }, 'first')
    await withPool(env.clock, { size: options.concurrency, signal: operator.signal }, async ({ add, signal }) => {
      const source = open({ hasDirectoryOrder: true, signal })
      const parts = { source, destination, hasLocks: config.objectLock !== undefined, crypto: env.crypto, signal }
      const sides = { entries: survey.entries(source), destination, cursor: undefined, clock: env.clock, signal }
      for await (const step of compareListings(sides)) {
        if (step.kind === 'unlisted')
          await add(async () => report(step.copy, 'extra', await reasonOfExtra(source, step)))
        if (step.kind === 'unlisted' || step.kind === 'mark') continue
        result.versions++
        result.bytes += step.entry.size
        if (step.kind === 'missing') report(step.entry, step.outdated === undefined ? 'missing' : 'content')
        else if (step.entry.isContradicted) report(step.entry, 'content', contradiction)
        else if (!step.entry.isDeleteMarker) await add(() => check(parts, step))
      }
    })
    return { ...result, evidence: survey.evidence }
  })
}
