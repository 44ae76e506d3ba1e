/** What the guard must know about the calls for jobs. No subject holds a spec or a secret. */

import { byJob as inBackground } from '../../core/auth/deny/setting-effects.ts'
import { keyBytesMax } from '../../model/names.ts'
import type { holdfast } from '../../wire/messages.ts'
import { type Need, onBucket, onCluster, onKey } from '../access/rights.ts'

type Named = { readonly kind?: string | null; readonly name?: string | null } | null | undefined
type Numbered = { readonly number?: number | null } | null | undefined

const byName = (job: Named): string => `${job?.kind ?? ''}/${job?.name ?? ''}`
const byJob = ({ job }: { readonly job?: Named }): string => byName(job)
const byNumber = (lease: Numbered): string => `job/${lease?.number ?? 0}`

/** The replicator writes and removes versions with its own rights, so the creator needs them too. */
function migrationNeeds(bucket: string): Need[] {
  const actions = ['s3:ReplicateObject', 's3:PutObject', 's3:DeleteObjectVersion'] as const
  return actions.map((action) => ({ ...onKey(action, bucket, ''), effect: inBackground }))
}

/** The replicator reads the bucket with its own rights, so a rule must not copy what its creator is denied. */
function createNeeds({ kind, bucket }: holdfast.v1.CreateJobRequest): Need[] {
  const manage = onCluster('holdfast:ManageJobs')
  if (kind === 'migration') return [manage, ...migrationNeeds(bucket.slice(0, keyBytesMax))]
  if (kind !== 'replication') return [manage]
  const effect = { ...inBackground, actions: ['s3:GetObjectVersionForReplication', 's3:InitiateReplication'] }
  return [manage, { ...onKey('s3:GetObjectVersion', bucket.slice(0, keyBytesMax), ''), effect }]
}

/** A replication rule and a migration have the name of their bucket. A migration's spec says what the bucket will hold. */
function changeNeeds({ job, paused }: holdfast.v1.ChangeJobRequest): Need[] {
  const manage = onCluster('holdfast:ManageJobs')
  if (job?.kind === 'migration') return [manage, ...migrationNeeds((job.name ?? '').slice(0, keyBytesMax))]
  if (job?.kind !== 'replication' || paused !== true) return [manage]
  return [
    manage,
    { ...onBucket('s3:PauseReplication', (job.name ?? '').slice(0, keyBytesMax)), effect: { needsNoAllow: true } },
  ]
}

export const jobRules = {
  createJob: { needs: createNeeds, subject: byName },
  changeJob: { needs: changeNeeds, subject: byJob },
  removeJob: { subject: byName },
  getJob: { subject: byName },
  getJobSecret: { subject: byName },
  listJobs: {},
  waitJobs: {},
  jobLags: {},
  listJobNotes: {
    needs: () => [{ ...onCluster('holdfast:ManageJobs'), otherwise: onCluster('holdfast:RunJobs') }],
    subject: byJob,
    readsOnly: true,
  },
  // Replicators repeat these two all the time, so the audit log coalesces them like reads.
  acquireJob: { subject: byJob, readsOnly: true },
  saveJob: { subject: ({ jobLease }: { readonly jobLease?: Numbered }) => byNumber(jobLease), readsOnly: true },
  releaseJob: { subject: byNumber },
} as const
