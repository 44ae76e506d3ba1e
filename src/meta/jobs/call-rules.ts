/** What the guard must know about the calls for jobs. No subject holds a spec or a secret. */

import { onCluster } from '../access/rights.ts'

type Named = { readonly kind?: string | null; readonly name?: string | null } | null | undefined
type Numbered = { readonly number?: number | null } | null | undefined

const byName = (job: Named): string => `${job?.kind ?? ''}/${job?.name ?? ''}`
const byJob = ({ job }: { readonly job?: Named }): string => byName(job)
const byNumber = (lease: Numbered): string => `job/${lease?.number ?? 0}`

export const jobRules = {
  createJob: { subject: byName },
  changeJob: { subject: byJob },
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
