/** Plans the cluster's defaults and the periods of undo. */

import type { Field } from '../../../model/document-field.ts'
import { isDeclared } from '../../../model/objects/kms.ts'
import { defaultsRequest } from '../../defaults/admin.ts'
import type { DefaultsChange } from '../../defaults/types.ts'
import type { Observed } from '../observe.ts'
import type { Wanted } from '../read/file.ts'
import { type Plan, timeText } from './plan.ts'

export function planDefaults(plan: Plan, { defaults }: Wanted, { defaults: before }: Observed): void {
  if (defaults === undefined || before === undefined) return
  const { field } = defaults
  // Names are only added, so one that the file leaves out is no difference.
  const added = defaults.change.kmsKeys?.filter((name) => !isDeclared(name, before.kmsKeys)) ?? []
  const wanted = { ...defaults.change, kmsKeys: [...new Set([...before.kmsKeys, ...added])] }
  const differs = plan.change('update', 'defaults', '')
  const changed = (Object.keys(wanted) as (keyof typeof wanted)[]).filter((name) =>
    differs(name, before[name], wanted[name]),
  )
  if (changed.length === 0) return
  const change: DefaultsChange = Object.fromEntries(changed.map((name) => [name, wanted[name]]))
  plan.call(field, 'setDefaults', defaultsRequest(change))
  if (change.encryption === false) plan.warn(field.near('encryption'), ['new buckets are no longer encrypted'])
  if (change.replicas === 'grow')
    plan.warn(field.near('replicas'), ['with fewer than three disks, new data gets fewer than three replicas'])
}

function warnOfShorter(plan: Plan, field: Field, beforeMs: number, afterMs: number): void {
  if (afterMs >= beforeMs) return
  const loss = afterMs === 0 ? 'can no longer be undone' : `can be undone for only ${timeText(afterMs)}`
  plan.warn(field, [`deletes and overwrites ${loss}, instead of for ${timeText(beforeMs)}`])
}

/**
 * Buckets leave the default before it changes, and return to it afterwards. So no step gives up versions that the end
 * result keeps.
 */
export function planUndo(plan: Plan, { buckets, defaults }: Wanted, { undo }: Observed, confirm: boolean): void {
  if (undo === undefined) return
  const existing = new Map(undo.buckets.filter(({ removedMs }) => removedMs === 0).map((one) => [one.name, one]))
  const defaultMs = defaults?.undoMs ?? undo.defaultPeriodMs
  const planBucket = ({ name: bucket, field, undoMs }: Wanted['buckets'][number]): void => {
    if (undoMs === undefined) return
    const { isDefault = true, periodMs = undo.defaultPeriodMs } = existing.get(bucket) ?? {}
    const useDefault = undoMs === 'default'
    const differs = plan.change('update', 'bucket', bucket)
    if (!differs('undo', isDefault ? 'default' : timeText(periodMs), useDefault ? undoMs : timeText(undoMs))) return
    plan.call(field.near('undo'), 'setUndo', {
      bucket,
      confirm,
      ...(useDefault ? { useDefault } : { periodMs: undoMs }),
    })
    warnOfShorter(plan, field.near('undo'), periodMs, useDefault ? defaultMs : undoMs)
  }
  for (const bucket of buckets) if (bucket.undoMs !== 'default') planBucket(bucket)
  if (defaults && plan.change('update', 'defaults', '')('undo', timeText(undo.defaultPeriodMs), timeText(defaultMs))) {
    plan.call(defaults.field.near('undo'), 'setUndo', { bucket: '', periodMs: defaultMs, confirm })
    warnOfShorter(plan, defaults.field.near('undo'), undo.defaultPeriodMs, defaultMs)
  }
  for (const bucket of buckets) if (bucket.undoMs === 'default') planBucket(bucket)
}
