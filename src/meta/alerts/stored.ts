/** Reads the stored alert targets with their secrets. */

import { fromUtf8 } from '../../base/bytes.ts'
import { readAlertTable } from '../../core/meta/alerts/execute.ts'
import { alertKeys, alertSecretRecord, type TargetRecord } from '../../core/meta/alerts/schema.ts'
import type { AlertSettings } from '../../model/alerts/sync.ts'
import type { AlertTargetSettings } from '../../model/alerts/targets.ts'
import { type EnrollmentDeps, requireSecured } from '../enrollment/deps.ts'
import { unseal } from '../keys/seal.ts'

export function isSuspended({ replicator }: EnrollmentDeps, target: TargetRecord): boolean {
  return target.incarnation !== replicator.clusterIncarnation()
}

/** JSON. Undefined if there is no such target, or no key of the ring opens it. */
export function storedSettings(deps: EnrollmentDeps, name: string): string | undefined {
  const secret = deps.machine.points.records.get(alertKeys.secret(name), alertSecretRecord)
  const key = secret && requireSecured(deps).ring.byCheck(secret.masterKeyCheck)
  const plain = key && unseal(key, 'alert', name, secret.sealed)
  return plain && fromUtf8(plain)
}

/** The JSON for the assignment of a server. Empty without a target. */
export function assignedAlerts(deps: EnrollmentDeps): string {
  const table = readAlertTable(deps.machine.points.records)
  const targets = table.targets.flatMap((target) => {
    const { id, name, isTested } = target
    const text = storedSettings(deps, name)
    if (text === undefined) return []
    return {
      id,
      name,
      isTested,
      isSuspended: isSuspended(deps, target),
      settings: JSON.parse(text) as AlertTargetSettings,
    }
  })
  return targets.length === 0 ? '' : JSON.stringify({ targets, mutes: table.mutes } satisfies AlertSettings)
}
