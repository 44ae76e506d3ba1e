/** Asks the archivers to test a directory, and waits until one has passed or all have refused. */

import { toHex } from '../../../base/bytes.ts'
import {
  type DirectoryRefusal,
  type DirectoryTest,
  directoryTestMs,
  newTestJob,
  type TestedDirectory,
  testStateOf,
} from '../../../model/archive/directory-test.ts'
import { asStoreError, StoreError } from '../../../model/errors.ts'
import type { Job } from '../../../model/replication/jobs.ts'
import type { ClusterStatus } from '../../../sdk/api/admin-types.ts'
import { sleep } from '../../../sdk/call/scope.ts'
import type { Operator } from './operator.ts'
import { unheldAdvice } from './request.ts'

const pollMs = 100
/** Another archiver takes the job sooner, if there is one. */
const quietMs = 15_000
const removeMs = 5000

/** A machine that has found the directory knows more than one without the mount. */
function refusalOf(refusals: readonly DirectoryRefusal[], members: ClusterStatus['meta']): StoreError {
  const machinesOf = new Map<string, string[]>()
  const ordered = refusals.toSorted((a, b) => Number(a.code === 'NOT_FOUND') - Number(b.code === 'NOT_FOUND'))
  for (const { holder, message } of ordered) {
    const machine = members.find(({ id }) => id === holder)?.machine || holder
    machinesOf.set(message, [...(machinesOf.get(message) ?? []), machine])
  }
  const lines = [...machinesOf].map(([message, machines]) => `on ${machines.toSorted().join(', ')}: ${message}`)
  return new StoreError(ordered[0]?.code ?? 'UNAVAILABLE', lines.join('; '), { outcome: 'definite' })
}

async function awaitAnswer({ store, env, signal }: Operator, asked: Job): Promise<TestedDirectory> {
  const { clock } = env
  const { meta } = await store.admin.status({ signal })
  const archivers = meta.filter(({ role }) => role !== 'witness').length
  const startMs = clock.monotonicMs()
  let [heldMs, known] = [startMs, [] as readonly DirectoryRefusal[]]
  while (clock.monotonicMs() - startMs < directoryTestMs) {
    await sleep(clock, pollMs, signal)
    const job = await store.admin.jobs.get(asked, { signal }).catch((error: unknown) => {
      if (signal.aborted || !asStoreError(error, 'test the directory').retryable) throw error
    })
    if (job === undefined) continue
    const { passed, refusals = [] } = testStateOf(job)
    if (passed !== undefined) return passed
    if (job.holder !== undefined || refusals.length > known.length) heldMs = clock.monotonicMs()
    known = refusals
    if (known.length >= archivers || (known.length > 0 && clock.monotonicMs() - heldMs > quietMs)) break
  }
  if (known.length > 0) throw refusalOf(known, meta)
  throw new StoreError('UNAVAILABLE', `no archiver has tested ${asked.target}: ${unheldAdvice}`)
}

export async function testDirectory(operator: Operator, test: DirectoryTest): Promise<TestedDirectory> {
  const { store, env, signal } = operator
  const job = newTestJob(toHex(env.entropy.bytes(8)), test)
  try {
    return await awaitAnswer(operator, await store.admin.jobs.create(job, { signal }))
  } finally {
    // The caller's signal may have aborted. An archiver removes a job that stays.
    await store.admin.jobs.remove(job, { timeoutMs: removeMs }).catch(() => undefined)
  }
}
