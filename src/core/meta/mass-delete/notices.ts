/** The notices about mass deletes. */

import { dayMs } from '../../../model/alerts/code-policy.ts'
import { syncLimits } from '../../../model/alerts/sync.ts'
import type { HealthFinding } from '../../../model/health-codes.ts'
import { quote } from '../../../model/names.ts'
import { formatDate } from '../../auth/dates.ts'
import type { Actor, MassDelete, MassDeleteRecord } from './schema.ts'

export interface NoticeContext {
  readonly nowMs: number
  /** Undefined if no bucket has the name. */
  readonly numberOf: (bucket: string) => number | undefined
  /** True if the reader may see this bucket's name, and access keys. */
  readonly seesNames: (bucket: string) => boolean
}

const unnamed = 'most of a bucket was deleted or overwritten: "holdfast status" with an admin key shows how to undo it'

function showActor({ kind, accessKeyId, user }: Actor): string {
  if (kind !== 'client') return kind === 'lifecycle' ? 'a lifecycle rule' : 'replication'
  return accessKeyId === '' ? 'an unidentified client' : `access key ${quote(accessKeyId)} of user ${quote(user)}`
}

export function describeMassDelete(bucket: string, finding: MassDelete, numberOf: NoticeContext['numberOf']): string {
  const { actor, bucketNumber, deleted, overwritten } = finding.burst
  const atMs = finding.startMs - 1
  const at = formatDate(atMs).replace('Z', `.${String(atMs % 1000).padStart(3, '0')}Z`)
  const isRemoved = numberOf(bucket) !== bucketNumber
  const into = isRemoved && numberOf(bucket) !== undefined ? ` --into restored-${finding.burst.index}` : ''
  const command = `holdfast revert ${bucket} --at ${at}${into}`
  const who = `${showActor(actor)}${finding.hasOthers ? ' and others' : ''}`
  const did = overwritten === 0 ? 'deleted' : deleted === 0 ? 'overwrote' : 'deleted or overwrote'
  const what = `most of ${isRemoved ? 'the removed ' : ''}bucket ${bucket}, at least ${deleted + overwritten} objects`
  return `${who} ${did} ${what}: \`${command}\` prints the plan to undo it`
}

export function massDeleteNotices(
  records: ReadonlyMap<string, MassDeleteRecord>,
  context: NoticeContext,
): HealthFinding[] {
  const recent: { bucket: string; finding: MassDelete }[] = []
  for (const [bucket, { finding }] of records) {
    if (finding !== undefined && Math.abs(context.nowMs - finding.foundMs) < dayMs) recent.push({ bucket, finding })
  }
  recent.sort((a, b) => b.finding.foundMs - a.finding.foundMs || (a.bucket < b.bucket ? -1 : 1))
  // A reverted one keeps its place. Otherwise an older one would return, and be sent again.
  const hidden = recent.splice(syncLimits.subjectsMax).filter(({ finding }) => !finding.isReverted).length
  const more = hidden === 0 ? '' : `; the leader's log names more such buckets (${hidden})`
  return recent
    .filter(({ finding }) => !finding.isReverted)
    .map(({ bucket, finding }, at) => {
      const text = context.seesNames(bucket) ? describeMassDelete(bucket, finding, context.numberOf) : unnamed
      const subjects = [`${finding.burst.bucketNumber}/${finding.foundMs}`]
      return { code: 'MASS_DELETE', severity: 'notice', summary: at === 0 ? text + more : text, subjects }
    })
}
