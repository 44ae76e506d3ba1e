/** What the guard must know about the calls for alerts. */

import type { holdfast } from '../../wire/messages.ts'
import { type Need, onCluster } from '../access/rights.ts'

/** A URL that was given as the name stays out of the audit log. */
function byName({ name }: { readonly name?: string | null }): string {
  return `alert/${/^[\w.-]{1,63}$/.test(name ?? '') ? name : '?'}`
}

/** A comparison tells whether a guessed secret is right. */
function listNeeds({ compare }: holdfast.v1.ListAlertsRequest): Need[] {
  const manage = onCluster('holdfast:ManageJobs')
  return [compare.length > 0 ? manage : { ...onCluster('holdfast:Monitor'), otherwise: manage }]
}

export const alertRules = {
  putAlertTarget: { subject: byName },
  removeAlertTarget: { subject: byName },
  listAlerts: { needs: listNeeds },
  testAlert: { subject: ({ target }: holdfast.v1.TestAlertRequest) => byName(target ?? {}) },
  muteAlert: { subject: ({ code }: holdfast.v1.MuteAlertRequest) => `code/${code.slice(0, 64)}` },
  resumeAlerts: {},
}
