/** Implements `store.erasure`. */

import { erasureLimits, formatScheme, parseScheme } from '../../model/erasure/scheme.ts'
import { StoreError } from '../../model/errors.ts'
import type { Env } from '../../ports/env.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { BucketErasure, Erasure, ErasureSkipped, ErasureStatus, ErasureTolerance } from '../api/erasure-types.ts'
import { pick, present } from '../call/required-fields.ts'
import { within } from '../call/scope.ts'
import { checkBucket, checkText, checkWholeNumber } from '../call/validate.ts'
import type { MetaCaller } from '../meta/calls.ts'
import type { ClusterVersion } from '../meta/cluster-version.ts'

export function createErasure(
  { clock }: Pick<Env, 'clock'>,
  meta: MetaCaller,
  version: Pick<ClusterVersion, 'requireS3'>,
): Erasure {
  // A node of an earlier release would answer that the request is empty.
  const requireVersion = (signal: AbortSignal): Promise<void> => version.requireS3('erasure coding', { signal })
  return {
    set: (bucket, text, options = {}) =>
      within(clock, options, 'set an erasure coding policy', async (signal) => {
        checkBucket(bucket)
        checkText(text, 'the scheme')
        const { afterMs = erasureLimits.afterDefaultMs } = options
        checkAge(afterMs)
        const policy = { bucket, scheme: formatScheme(parseScheme(text)), afterMs }
        // A leader of an earlier release ignores `keepsDelay`, and stores `afterMs`.
        const request = { ...policy, keepsDelay: options.afterMs === undefined }
        await requireVersion(signal)
        const { tolerance, warnings, timing } = await meta.call('setErasure', request, { signal })
        const stored = timing ? pick(timing, 'afterMs', 'codesPuts') : { codesPuts: false }
        return { ...policy, ...stored, ...toleranceOf(present(tolerance, 'tolerance')), warnings }
      }),
    off: (bucket, options = {}) =>
      within(clock, options, 'turn erasure coding off', async (signal) => {
        checkBucket(bucket)
        await requireVersion(signal)
        const reply = await meta.call('clearErasure', { name: bucket }, { signal })
        return { bucket, ...pick(reply, 'returningBytes', 'neededBytes') }
      }),
    status: (bucket, options = {}) =>
      within(clock, options, 'read the erasure coding status', async (signal) => {
        if (bucket !== undefined) checkBucket(bucket)
        await requireVersion(signal)
        const buckets: BucketErasure[] = []
        let from = 0
        do {
          const page = await meta.call('erasureStatus', { bucket: bucket ?? '', from }, { signal })
          buckets.push(...page.buckets.map(bucketOf))
          from = page.next
        } while (from !== 0)
        return withTotals(buckets.sort((a, b) => Number(a.bucket > b.bucket) - Number(a.bucket < b.bucket)))
      }),
  }
}

function checkAge(afterMs: number): void {
  checkWholeNumber(afterMs, 'afterMs')
  if (afterMs <= erasureLimits.afterMaxMs) return
  const days = erasureLimits.afterMaxMs / 86_400_000
  throw new StoreError('INVALID_ARGUMENT', `the age for conversion is too high: use at most ${days} days`)
}

function toleranceOf(tolerance: holdfast.v1.ErasureTolerance): ErasureTolerance {
  const failures = (field: 'survives' | 'replicasSurvive'): ErasureTolerance['survives'] =>
    pick(present(tolerance[field], field), 'nodes', 'zone', 'zoneAndNode')
  return {
    ...pick(tolerance, 'nodes', 'zones', 'machines', 'survivesMachines'),
    survives: failures('survives'),
    replicasSurvive: failures('replicasSurvive'),
    ...pick(tolerance, 'spareNodes', 'canRebuild', 'spacePerByte'),
    ...(tolerance.acrossDisks && { acrossDisks: pick(tolerance.acrossDisks, 'disks', 'survives', 'canRebuild') }),
  }
}

function bucketOf(entry: holdfast.v1.BucketErasure): BucketErasure {
  const hasPolicy = entry.scheme !== ''
  const { queue } = entry
  return {
    bucket: entry.bucket,
    scheme: hasPolicy ? entry.scheme : null,
    afterMs: hasPolicy ? entry.afterMs : null,
    codesPuts: entry.codesPuts,
    ...pick(entry, 'stripes', 'codedBytes', 'pendingBytes', 'youngBytes', 'savedBytes', 'returningBytes'),
    skipped: entry.skipped.map((skipped) => pick(skipped, 'reason', 'explanation', 'objects', 'bytes')),
    isComplete: entry.complete,
    surveyedMs: hasPolicy ? entry.surveyedMs : null,
    blocked: entry.blocked,
    ...(queue && queue.objects > 0 && { queued: pick(queue, 'objects', 'bytes') }),
    ...(queue?.walking === true && {
      walk: { objects: queue.walkedObjects, totalObjects: Math.max(queue.walkedObjects, queue.bucketObjects) },
    }),
  }
}

function withTotals(buckets: readonly BucketErasure[]): ErasureStatus {
  const sum = (field: 'stripes' | Extract<keyof BucketErasure, `${string}Bytes`>): number =>
    buckets.reduce((total, bucket) => total + bucket[field], 0)
  const skipped = new Map<string, ErasureSkipped>()
  for (const one of buckets.flatMap((bucket) => bucket.skipped)) {
    const { objects = 0, bytes = 0 } = skipped.get(one.reason) ?? {}
    skipped.set(one.reason, { ...one, objects: objects + one.objects, bytes: bytes + one.bytes })
  }
  return {
    stripes: sum('stripes'),
    codedBytes: sum('codedBytes'),
    pendingBytes: sum('pendingBytes'),
    youngBytes: sum('youngBytes'),
    savedBytes: sum('savedBytes'),
    returningBytes: sum('returningBytes'),
    skipped: [...skipped.values()],
    isComplete: buckets.every(({ isComplete }) => isComplete),
    buckets,
  }
}
