/** Converts the messages about jobs to the SDK's types. */

import type { holdfast } from '../../wire/messages.ts'
import type {
  FlowProgress,
  Job,
  JobKind,
  JobLag,
  JobNote,
  NoteKind,
  PairedBucket,
} from '../api/replication/job-types.ts'

function flowOf(flow: holdfast.v1.JobFlow.$Properties): FlowProgress {
  return {
    direction: flow.direction as FlowProgress['direction'],
    phase: flow.phase as FlowProgress['phase'],
    cursor: flow.cursor ?? '',
    completeToMs: flow.completeToMs ?? 0,
    copyObjects: flow.copyObjects ?? 0,
    copyBytes: flow.copyBytes ?? 0,
    feedChanges: flow.feedChanges ?? 0,
    feedBytes: flow.feedBytes ?? 0,
    error: flow.error ?? '',
  }
}

function totalsOf(totals: holdfast.v1.JobNoteTotals.$Properties | null | undefined): Job['notes'][NoteKind] {
  return { count: totals?.count ?? 0, bytes: totals?.bytes ?? 0, dropped: totals?.dropped ?? 0 }
}

export function jobOf(job: holdfast.v1.Job.$Properties): Job {
  return {
    kind: job.kind as JobKind,
    name: job.name ?? '',
    number: job.number ?? 0,
    bucket: job.bucket ?? '',
    target: job.target ?? '',
    createdMs: job.createdMs ?? 0,
    spec: job.spec ?? '',
    paused: job.paused ?? false,
    ...(job.isSuspended ? { isSuspended: true } : {}),
    revision: job.revision ?? 0,
    state: job.state ?? '',
    flows: (job.flows ?? []).map(flowOf),
    notes: { parked: totalsOf(job.parked), conflict: totalsOf(job.conflict), stranded: totalsOf(job.stranded) },
    ...(job.holder ? { holder: job.holder } : {}),
  }
}

export function noteOf(note: holdfast.v1.JobNote.$Properties): JobNote {
  return {
    kind: note.kind as NoteKind,
    key: note.key ?? '',
    versionId: note.versionId ?? '',
    bytes: note.bytes ?? 0,
    timeMs: note.timeMs ?? 0,
    reason: note.reason ?? '',
    data: note.data ?? '',
  }
}

export function lagOf(lag: holdfast.v1.JobLag.$Properties): JobLag {
  return {
    kind: lag.kind as JobKind,
    name: lag.name ?? '',
    bucket: lag.bucket ?? '',
    target: lag.target ?? '',
    state: lag.state as JobLag['state'],
    directions: [...(lag.directions ?? [])] as JobLag['directions'],
    lagSeconds: lag.lagSeconds ?? 0,
    lagObjects: lag.lagObjects ?? 0,
    lagBytes: lag.lagBytes ?? 0,
    parked: lag.parked ?? 0,
    conflicts: lag.conflicts ?? 0,
    stranded: lag.stranded ?? 0,
    error: lag.error ?? '',
    ...(lag.expiryWaiting ? { expiryWaiting: lag.expiryWaiting } : {}),
  }
}

export function pairedBucketOf(paired: holdfast.v1.PairedBucketStatus.$Properties): PairedBucket {
  return {
    bucket: paired.bucket ?? '',
    role: paired.role as PairedBucket['role'],
    peer: paired.peer ?? '',
    twoWay: paired.twoWay ?? false,
    lagSeconds: paired.lagSeconds ?? null,
  }
}
