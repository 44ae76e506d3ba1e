/**
 * A restore that may be a trial pauses the running jobs, and a takeover resumes those. Their lease tells them from jobs that
 * an operator has paused: it has an incarnation, although it was never granted.
 */

import type { StoredJob } from './read.ts'
import type { JobSettings } from './schema.ts'

export function suspended(settings: JobSettings, nowMs: number): Pick<StoredJob, 'settings' | 'lease'> {
  return {
    settings: { ...settings, paused: true, revision: settings.revision + 1 },
    lease: { holder: '', generation: 0, incarnation: settings.paused ? 0 : 1, renewedMs: nowMs },
  }
}

export function isSuspended({ settings, lease }: StoredJob): boolean {
  return settings.paused && lease.generation === 0 && lease.incarnation > 0
}
