/** What the guard must know about the calls for jobs. No subject holds a spec or a secret. */

import { byJob as inBackground } from '../../core/auth/deny/setting-effects.ts'
import { keyBytesMax } from '../../model/names.ts'
import { isArchiveKind } from '../../model/replication/jobs.ts'
import type { holdfast } from '../../wire/messages.ts'
import { type Need, onBucket, onCluster, onKey, type Rights } from '../access/rights.ts'

type Named = { readonly kind?: string | null; readonly name?: string | null } | null | undefined
type Numbered = { readonly number?: number | null } | null | undefined

const byName = (job: Named): string => `${job?.kind ?? ''}/${job?.name ?? ''}`
const byJob = ({ job }: { readonly job?: Named }): string => byName(job)
const byNumber = (lease: Numbered): string => `job/${lease?.number ?? 0}`

/** An archive holds every object and secret, and `archive get` can bring any of them into another bucket. */
function archiveNeeds(kind: string | null | undefined): Need[] {
  return isArchiveKind(kind) ? [onCluster('holdfast:Backup'), onCluster('holdfast:ManageAccess')] : []
}

const manageNeeds = (job: Named): Need[] => [onCluster('holdfast:ManageJobs'), ...archiveNeeds(job?.kind)]
const runNeeds = (job: Named): Need[] => [onCluster('holdfast:RunJobs'), ...archiveNeeds(job?.kind)]

/** A generation is a Raft index and can be guessed, so a lease is no proof of a right. */
function leaseNeeds(lease: Numbered, _nowMs: number, rights?: Rights): Need[] {
  return runNeeds({ kind: rights?.shared.kindOfJob(lease?.number ?? 0) ?? null })
}

/** The replicator writes and removes versions with its own rights, so the creator needs them too. */
function migrationNeeds(bucket: string): Need[] {
  const actions = ['s3:ReplicateObject', 's3:PutObject', 's3:DeleteObjectVersion'] as const
  return actions.map((action) => ({ ...onKey(action, bucket, ''), effect: inBackground }))
}

/** The replicator reads the bucket with its own rights, so a rule must not copy what its creator is denied. */
function createNeeds({ kind, bucket }: holdfast.v1.CreateJobRequest): Need[] {
  const manage = onCluster('holdfast:ManageJobs')
  if (kind === 'migration') return [manage, ...migrationNeeds(bucket.slice(0, keyBytesMax))]
  if (kind !== 'replication') return manageNeeds({ kind })
  const effect = { ...inBackground, actions: ['s3:GetObjectVersionForReplication', 's3:InitiateReplication'] }
  return [manage, { ...onKey('s3:GetObjectVersion', bucket.slice(0, keyBytesMax), ''), effect }]
}

/** A replication rule and a migration have the name of their bucket. A migration's spec says what the bucket will hold. */
function changeNeeds({ job, paused }: holdfast.v1.ChangeJobRequest): Need[] {
  const manage = onCluster('holdfast:ManageJobs')
  if (job?.kind === 'migration') return [manage, ...migrationNeeds((job.name ?? '').slice(0, keyBytesMax))]
  if (job?.kind !== 'replication' || paused !== true) return manageNeeds(job)
  return [
    manage,
    { ...onBucket('s3:PauseReplication', (job.name ?? '').slice(0, keyBytesMax)), effect: { needsNoAllow: true } },
  ]
}

export const jobRules = {
  createJob: { needs: createNeeds, subject: byName },
  changeJob: { needs: changeNeeds, subject: byJob },
  removeJob: { needs: manageNeeds, subject: byName },
  getJob: { subject: byName },
  getJobSecret: { needs: manageNeeds, subject: byName },
  listJobs: {},
  waitJobs: {},
  jobLags: {},
  listJobNotes: {
    needs: ({ job }: { readonly job?: Named }) => [
      { ...onCluster('holdfast:ManageJobs'), otherwise: onCluster('holdfast:RunJobs') },
      ...archiveNeeds(job?.kind),
    ],
    subject: byJob,
    readsOnly: true,
  },
  // Replicators repeat these two all the time, so the audit log coalesces them like reads.
  acquireJob: { needs: ({ job }: { readonly job?: Named }) => runNeeds(job), subject: byJob, readsOnly: true },
  saveJob: {
    needs: ({ jobLease }: { readonly jobLease?: Numbered }, nowMs: number, rights?: Rights) =>
      leaseNeeds(jobLease, nowMs, rights),
    subject: ({ jobLease }: { readonly jobLease?: Numbered }) => byNumber(jobLease),
    readsOnly: true,
  },
  releaseJob: { needs: leaseNeeds, subject: byNumber },
} as const
