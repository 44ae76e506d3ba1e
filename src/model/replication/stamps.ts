/**
 * Merges the tags, legal hold and retention of a version that two sites change (docs/RULES.md, rule 23).
 *
 * The later tags win. Each lock has a version vector, so no clock decides about it: a change replaces those that its site
 * had seen, and concurrent changes give the stronger lock.
 */

import type { ObjectAttributes } from '../objects/attributes.ts'
import { joinRetentions } from '../objects/retention.ts'
import { sideOfSequence } from './sequence.ts'

/** The cluster version from which stamps may have `released`. */
export const releasedStampVersion = 5

/** The sequences of the latest changes of each field, for the locks by side. 0: none. */
export interface FieldStamps {
  /** The `updated` of the version that the stamps describe. */
  readonly updated: number
  readonly tags: number
  readonly hold0: number
  readonly hold1: number
  readonly retention0: number
  readonly retention1: number
  /** `hold0` or `hold1`, if that change was a release that lost to a concurrent hold. That hold's own release then lifts it. */
  readonly released?: number
}

export interface StampedFields extends Pick<ObjectAttributes, 'tags' | 'legalHold' | 'retention'> {
  readonly stamps: FieldStamps
}

type Field = 'tags' | 'hold' | 'retention'

export const allFields: readonly Field[] = ['tags', 'hold', 'retention']
export const lockFields: readonly Field[] = ['hold', 'retention']

const stampNames = { tags: ['tags'], hold: ['hold0', 'hold1'], retention: ['retention0', 'retention1'] } as const

export function makeStamps(
  valueOf: (name: Exclude<keyof FieldStamps, 'released'>) => number,
  released = 0,
): FieldStamps {
  return {
    updated: valueOf('updated'),
    tags: valueOf('tags'),
    hold0: valueOf('hold0'),
    hold1: valueOf('hold1'),
    retention0: valueOf('retention0'),
    retention1: valueOf('retention1'),
    ...(released > 0 && { released }),
  }
}

export function withoutReleased(stamps: FieldStamps): FieldStamps {
  return makeStamps((name) => stamps[name])
}

const unchanged = makeStamps(() => 0)

/** The stamps after a local change of `fields`, which has seen every earlier change of the version. */
export function stampChange(before: FieldStamps, fields: readonly Field[], sequence: number): FieldStamps {
  const { updated, tags, hold0, hold1, retention0, retention1 } = before
  const seen = [sequence, updated, tags, hold0, hold1, retention0, retention1]
  const latest = (side: number): number => Math.max(0, ...seen.filter((one) => sideOfSequence(one) === side))
  return {
    ...(fields.includes('hold') ? withoutReleased(before) : before),
    updated: sequence,
    ...(fields.includes('tags') && { tags: sequence }),
    ...(fields.includes('hold') && { hold0: latest(0), hold1: latest(1) }),
    ...(fields.includes('retention') && { retention0: latest(0), retention1: latest(1) }),
  }
}

/** A change that was stored without stamps may have set any field. */
export function stampsOf(version: {
  readonly stamps?: FieldStamps | undefined
  readonly updated?: number | undefined
}): FieldStamps {
  return version.stamps ?? (version.updated ? stampChange(unchanged, allFields, version.updated) : unchanged)
}

/** True if `one` includes every change of these fields that `other` includes. */
export function hasSeen(one: FieldStamps, other: FieldStamps, fields: readonly Field[]): boolean {
  return fields.every((field) => stampNames[field].every((name) => one[name] >= other[name]))
}

export function joinLocks(
  one: Omit<StampedFields, 'stamps'>,
  other: Omit<StampedFields, 'stamps'>,
): Pick<StampedFields, 'legalHold' | 'retention'> {
  return {
    legalHold: other.legalHold === true || (one.legalHold ?? other.legalHold),
    retention: joinRetentions(one.retention, other.retention),
  }
}

/** Of concurrent states, each is ahead on one side, and only that change can hold: the other state has seen the rest. */
function mergeHolds(
  one: StampedFields,
  other: StampedFields,
): { legalHold: boolean | undefined; released?: number | undefined } {
  const [isLater, isEarlier] = [
    hasSeen(one.stamps, other.stamps, ['hold']),
    hasSeen(other.stamps, one.stamps, ['hold']),
  ]
  if (isLater && isEarlier) {
    const { released } = one.stamps
    return { legalHold: joinLocks(one, other).legalHold, released: released === other.stamps.released ? released : 0 }
  }
  if (isLater || isEarlier) {
    const { legalHold, stamps } = isLater ? one : other
    return { legalHold, released: stamps.released }
  }
  const releases = stampNames.hold.flatMap((name) => {
    const { legalHold, stamps } = one.stamps[name] > other.stamps[name] ? one : other
    return legalHold === true && stamps.released !== stamps[name] ? [] : stamps[name]
  })
  if (releases.length < 2) return { legalHold: true, released: releases[0] }
  return { legalHold: (one.legalHold ?? other.legalHold) === undefined ? undefined : false }
}

export function mergeFields(one: StampedFields, other: StampedFields): StampedFields {
  const { legalHold, released } = mergeHolds(one, other)
  const isLater = hasSeen(one.stamps, other.stamps, ['retention'])
  const later = isLater ? one : other
  const { retention } = isLater === hasSeen(other.stamps, one.stamps, ['retention']) ? joinLocks(one, other) : later
  const laterTags = one.stamps.tags - other.stamps.tags || one.stamps.updated - other.stamps.updated
  return {
    tags: (laterTags >= 0 ? one : other).tags,
    legalHold,
    retention,
    stamps: makeStamps((name) => Math.max(one.stamps[name], other.stamps[name]), released),
  }
}
