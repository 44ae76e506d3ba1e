/**
 * Releases the two holds of a restore: the unconfirmed time and the held deletes.
 *
 * Invariant: a hold is released only if that loses nothing. Every other case stays with the operator.
 */

import { skewMaxMs } from '../../core/time/agreement.ts'
import { sourceJobOf } from '../../model/archive/suspended.ts'
import { quote } from '../../model/names.ts'
import { expiresData } from '../../model/objects/bucket-config.ts'
import type { Job } from '../../model/replication/jobs.ts'
import type { DeletesStatus } from '../../sdk/api/admin-types.ts'
import { sleep } from '../../sdk/call/scope.ts'
import { inDirectory } from '../../model/archive/place.ts'
import { withFiles } from '../archive/admin/configure.ts'
import { accessOf } from './archives.ts'
import { leave, type Step, type Takeover } from './step.ts'

/** The store's clock has whole seconds, and its answer takes time. */
const clockSlackMs = 60_000
/** The disks of a machine that has just started report within this time. */
const reportMs = 30_000
const pollMs = 250

/** The key of the restore may have expired, so each archive is asked. */
async function storeTime(takeover: Takeover): Promise<number | undefined> {
  for (const job of (await takeover.store.admin.jobs.list({ signal: takeover.signal })).jobs) {
    if (job.kind !== 'archive') continue
    const access = await accessOf(takeover, job)
    // The clock of a local disk is that of its machine.
    if (inDirectory(access)) continue
    const nowMs = await withFiles(takeover, access, (files) => files.nowMs()).catch(() => undefined)
    if (nowMs !== undefined) return nowMs
  }
  return undefined
}

async function isTimeConfirmed({ store, signal }: Takeover): Promise<boolean> {
  const { clocks, confirmedMs } = await store.admin.clockStatus({ signal })
  return clocks.some(({ timeMs }) => timeMs <= confirmedMs + skewMaxMs)
}

/** The clock of a new machine may be wrong, and would end locks. So the store's clock has to agree. */
export async function clockSteps(takeover: Takeover, jobs: readonly Job[]): Promise<Step[]> {
  const { store, signal } = takeover
  if (sourceJobOf(jobs) === undefined) return []
  if (await isTimeConfirmed(takeover)) return []
  const check = async (): Promise<void> => {
    const storeMs = await storeTime(takeover)
    const advice = 'check "holdfast clock status", then run "holdfast clock confirm --yes"'
    if (storeMs === undefined) leave(`the archive's store does not tell its time: ${advice}`)
    const { clocks } = await store.admin.clockStatus({ signal })
    const off = clocks.find((clock) => Math.abs(clock.timeMs - storeMs) > clockSlackMs)
    if (off === undefined) return
    const seconds = Math.round(Math.abs(off.timeMs - storeMs) / 1000)
    leave(`the clock of ${off.role} ${off.node} differs from that of the archive's store by ${seconds} s: ${advice}`)
  }
  const text = "confirm the time, on which the archive's store agrees"
  return [{ subject: 'clock', name: '', text, check, run: () => store.admin.confirmClock({ signal }) }]
}

async function reportedDeletes({ store, env, signal }: Takeover): Promise<DeletesStatus> {
  for (const endMs = env.clock.monotonicMs() + reportMs; ; await sleep(env.clock, pollMs, signal)) {
    const status = await store.admin.deletes.status({ signal })
    if (!status.awaited.some(({ attached }) => attached) || env.clock.monotonicMs() >= endMs) return status
  }
}

/** The restore may have been made to undo a lifecycle rule, and it has brought that rule back too. */
async function bucketWithDueData(takeover: Takeover): Promise<string | undefined> {
  const { store, signal } = takeover
  for (const { name } of await store.buckets.list({ signal })) {
    const { lifecycle = [] } = (await store.buckets.get(name, { signal })).config
    if (!lifecycle.some(expiresData)) continue
    // The preview uses the confirmed time, and more is due once the time since the point is confirmed.
    if (!(await isTimeConfirmed(takeover))) return name
    const { groups, isPartial } = await store.buckets.previewLifecycle(name, lifecycle, { signal })
    if (isPartial || groups.some(({ kind }) => kind === 'current' || kind === 'noncurrent')) return name
  }
  return undefined
}

async function checkDeletes(takeover: Takeover): Promise<void> {
  const bucket = await bucketWithDueData(takeover)
  // Read last, so that the release follows it at once.
  const { evidence, awaited, unknownReplicas } = await reportedDeletes(takeover)
  const decide = '"holdfast deletes status" shows what is left to decide'
  if (evidence !== undefined) leave(`the machines hold later changes than the restored metadata: ${decide}`)
  if (awaited.length > 0)
    leave(`a disk of ${awaited[0]?.node} has not reported: start all machines, and repeat the command`)
  if (unknownReplicas > 0) leave(`the disks hold data that the restored metadata does not know: ${decide}`)
  if (bucket !== undefined) {
    const advice = 'check them, then run "holdfast deletes resume --yes"'
    leave(`the lifecycle rules of bucket ${quote(bucket)} may delete restored objects at once: ${advice}`)
  }
}

export async function deletesSteps(takeover: Takeover): Promise<Step[]> {
  const { store, signal } = takeover
  if (!(await store.admin.deletes.status({ signal })).held) return []
  const text = 'release the held deletes: the disks hold no unknown data, and no object is due to expire'
  const run = (): Promise<unknown> => store.admin.deletes.resume({ signal })
  return [{ subject: 'deletes', name: '', text, check: () => checkDeletes(takeover), run }]
}
