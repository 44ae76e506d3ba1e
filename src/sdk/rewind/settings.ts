/** What the settings of a bucket mean for a rewind. */

import { formatDate } from '../../core/auth/dates.ts'
import { StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import type { BucketDetails, LifecycleRule } from '../api/bucket-types.ts'
import type { RewindStart } from './types.ts'

export type Settings = Pick<BucketDetails, 'config' | 'hidden'>
type Start = Omit<RewindStart, 'warnings'>

const dayMs = 86_400_000

/** `lack` says why undo does not help. For a caller who may not read the setting, the cluster refuses the first change instead. */
export function checkVersioning(bucket: string, { config, hidden }: Settings, readOnly: boolean, lack: string): void {
  const { versioning } = config
  if (versioning === 'Enabled' || hidden?.includes('versioning') || (readOnly && versioning !== undefined)) return
  const command = `"holdfast bucket versioning ${bucket} on"`
  const message =
    versioning === undefined
      ? `bucket ${bucket} has no versioning, and ${lack}. ${command} keeps a history from now on`
      : `the versioning of bucket ${bucket} is suspended, so a rewind would remove versions: run ${command} first (${lack})`
  throw new StoreError('CONDITION_FAILED', message, { details: { reason: 'bucket-state' } })
}

function undoReaches({ atMs, horizonMs }: Start): boolean {
  return horizonMs !== undefined && horizonMs <= atMs
}

function* ruleWarnings(rule: LifecycleRule, start: Start, readOnly: boolean): Generator<string> {
  const { prefix = '' } = rule.filter
  if (!rule.enabled || !(prefix.startsWith(start.prefix) || start.prefix.startsWith(prefix))) return
  const name = `lifecycle rule ${quote(rule.id)} for ${quote(`${start.bucket}/${prefix}`)}`
  if (rule.noncurrentDays !== undefined) {
    const keptMs = rule.noncurrentDays * dayMs
    if (start.atMs < start.startedMs - keptMs && !undoReaches(start)) {
      yield `${name} may have removed versions that were replaced before ${formatDate(start.startedMs - keptMs)}: such a key is missing, or counts as newer`
    }
    if (!readOnly)
      yield `${name} removes old versions, so an undo is complete only until ${formatDate(start.startedMs + keptMs)}`
  }
  if (!readOnly && rule.expireAtMs !== undefined && rule.expireAtMs <= start.startedMs) {
    yield `${name} expires restored objects again: disable it first`
  }
}

export function warningsOf({ config, hidden }: Settings, start: Start, readOnly: boolean): string[] {
  const warnings = (config.lifecycle ?? []).flatMap((rule) => [...ruleWarnings(rule, start, readOnly)])
  if (hidden?.includes('lifecycle') && !undoReaches(start)) {
    warnings.push('you may not read the lifecycle rules of the bucket: a rule may have removed versions of that time')
  }
  if (config.versioning === 'Suspended') {
    if (!undoReaches(start)) warnings.push('versioning is suspended, so the history may be incomplete')
    if (!readOnly)
      warnings.push("versioning is suspended, so a change replaces the key's null version, which only undo keeps")
  }
  if (!readOnly && config.objectLock?.defaultRetention !== undefined) {
    warnings.push("each restored object gets the bucket's default retention, counted from now")
  }
  return warnings
}
