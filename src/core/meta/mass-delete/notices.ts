/** The notices about mass deletes. */

import { dayMs } from '../../../model/alerts/code-policy.ts'
import { syncLimits } from '../../../model/alerts/sync.ts'
import { type HealthFinding, withAdvice } from '../../../model/health-codes.ts'
import { quote } from '../../../model/names.ts'
import { showLoss, type UndoLoss } from '../../../model/objects/undo.ts'
import { formatDate } from '../../auth/dates.ts'
import type { Actor, MassDelete, MassDeleteRecord } from './schema.ts'

/** What undo has given up of the time before a mass delete. */
export interface GivenUp {
  readonly loss: UndoLoss
  /** False if a revert would restore nothing. */
  readonly keepsAny: boolean
}

export interface NoticeContext {
  readonly nowMs: number
  /** Undefined if no bucket has the name. */
  readonly numberOf: (bucket: string) => number | undefined
  readonly givenUp: (bucket: string, finding: MassDelete) => GivenUp | undefined
  /** The name of an archive that has points of the bucket. */
  readonly archiveOf: (bucket: string) => string | undefined
  /** True if the reader may see this bucket's name, and access keys. */
  readonly seesNames: (bucket: string) => boolean
}

const unnamed = {
  cause: 'most of a bucket was deleted or overwritten',
  next: '"holdfast status" with an admin key shows what can be undone',
}

function showActor({ kind, accessKeyId, user }: Actor): string {
  if (kind !== 'client') return kind === 'lifecycle' ? 'a lifecycle rule' : 'replication'
  return accessKeyId === '' ? 'an unidentified client' : `access key ${quote(accessKeyId)} of user ${quote(user)}`
}

export function describeMassDelete(
  bucket: string,
  finding: MassDelete,
  { numberOf, givenUp, archiveOf }: Omit<NoticeContext, 'nowMs' | 'seesNames'>,
): Record<'cause' | 'next', string> {
  const { actor, bucketNumber, deleted, overwritten } = finding.burst
  const atMs = finding.startMs - 1
  const at = formatDate(atMs).replace('Z', `.${String(atMs % 1000).padStart(3, '0')}Z`)
  const isRemoved = numberOf(bucket) !== bucketNumber
  const into = isRemoved && numberOf(bucket) !== undefined ? ` --into restored-${finding.burst.index}` : ''
  const command = `holdfast revert ${bucket} --at ${at}${into}`
  const who = `${showActor(actor)}${finding.hasOthers ? ' and others' : ''}`
  const did = overwritten === 0 ? 'deleted' : deleted === 0 ? 'overwrote' : 'deleted or overwrote'
  const what = `most of ${isRemoved ? 'the removed ' : ''}bucket ${bucket}, at least ${deleted + overwritten} objects`
  const cause = `${who} ${did} ${what}`
  const lost = givenUp(bucket, finding)
  if (lost === undefined) return { cause, next: `\`${command}\` prints the plan to undo it` }
  const archive = archiveOf(bucket)
  const get = `holdfast archive get ${at} ${bucket} --into archived-${finding.burst.index} --name ${archive}`
  const ways = [
    ...(lost.keepsAny ? [`\`${command}\` prints the plan for the rest`] : []),
    archive === undefined
      ? 'there is no archive of this bucket'
      : `\`${get}\` gets the last point before it, if there is one`,
  ]
  return {
    cause: `${cause}, and ${lost.keepsAny ? showLoss(lost.loss) : 'undo has given them up'}`,
    next: ways.join('; '),
  }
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
      const { cause, next } = context.seesNames(bucket) ? describeMassDelete(bucket, finding, context) : unnamed
      const subjects = [`${finding.burst.bucketNumber}/${finding.foundMs}`]
      return { code: 'MASS_DELETE', severity: 'notice', ...withAdvice(cause, at === 0 ? next + more : next), subjects }
    })
}
