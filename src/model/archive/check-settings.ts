/** Checks the name and the settings of an archive. All throw INVALID_ARGUMENT. */

import { StoreError } from '../errors.ts'
import { checkBucketName, quote, volumesBucket } from '../names.ts'
import { checkedCount } from '../replication/check-jobs.ts'
import { type ArchivePlace, isDirectory } from './place.ts'
import type { ArchiveSettings } from './spec.ts'

const yearMs = 366 * 86_400_000
const keepRulesMax = 16

function invalid(message: string): never {
  throw new StoreError('INVALID_ARGUMENT', message)
}

export function noLocks(): StoreError {
  const ways = 'use the snapshots of the NAS, or unplug the disk'
  return new StoreError('INVALID_ARGUMENT', `a directory has no locks, because root can always delete it: ${ways}`)
}

export function checkArchiveName(name: string): void {
  if (!/^[a-z\d][\w.-]{0,62}$/i.test(name))
    invalid(`the name ${quote(name)} is not valid: use 1 to 63 letters, digits and "._-"`)
}

/** Only those that are given. */
export function checkedSettings(
  { everyMs, keep, lockMs, rate, excluded, rehearsalBytes, awayMs }: Partial<ArchiveSettings>,
  place: ArchivePlace,
): Partial<ArchiveSettings> {
  if (lockMs && isDirectory(place)) throw noLocks()
  if (awayMs !== undefined && checkedCount(awayMs, 'awayMs', yearMs) > 0 && !isDirectory(place))
    invalid('only a directory can be away: leave out --away')
  if (everyMs !== undefined && checkedCount(everyMs, 'everyMs', yearMs) > 0 && everyMs < 1000)
    invalid('the interval is too short: use at least 1s')
  if (rate !== undefined && checkedCount(rate, 'the rate') > 0 && rate < 1024)
    invalid('the rate is too low: use at least 1KiB')
  if (rehearsalBytes !== undefined && checkedCount(rehearsalBytes, 'rehearsalBytes') > 0 && rehearsalBytes < 2 ** 32)
    invalid('the traffic of rehearsals is too low: use at least 4GiB')
  if (lockMs !== undefined) checkedCount(lockMs, 'lockMs', 10 * yearMs)
  if (keep !== undefined && !(Array.isArray(keep) && keep.length > 0 && keep.length <= keepRulesMax))
    invalid(`give 1 to ${keepRulesMax} rules for the points to keep`)
  for (const rule of keep ?? []) {
    if (checkedCount(rule?.forMs, 'forMs') < Math.max(1, checkedCount(rule?.periodMs, 'periodMs')))
      invalid('a rule keeps its points for less than its period: give a longer time')
  }
  if (excluded !== undefined && !Array.isArray(excluded)) invalid('the excluded buckets are not a list: give an array')
  for (const bucket of excluded ?? []) if (bucket !== volumesBucket) checkBucketName(bucket)
  return Object.fromEntries(
    Object.entries({ everyMs, keep, lockMs, rate, excluded, rehearsalBytes, awayMs }).filter(
      ([, value]) => value !== undefined,
    ),
  )
}
