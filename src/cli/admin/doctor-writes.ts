/** The write test of `doctor`. It reports success only after chunks were written and read back. */

import { asStoreError } from '../../model/errors.ts'
import { copiesDefault, majority } from '../../model/limits.ts'
import { shortList } from '../../model/short-list.ts'
import type { ClusterStatus, DiskWriteTest } from '../../sdk/api/admin-types.ts'
import type { Run } from '../context.ts'
import { plural, showName } from '../format.ts'

const testMs = 6000

export interface WriteReport {
  readonly disks: readonly DiskWriteTest[]
  /** Lines for the impact section. */
  readonly impact: readonly string[]
  /** One line, when a write failed. */
  readonly failure?: string
}

function conclusion({ codes }: ClusterStatus, passed: number, failed: number): string {
  const refused = codes.find(({ code }) => code === 'PUTS_REFUSED')
  if (refused !== undefined) return refused.summary
  const tested = `a test chunk was written to ${plural(passed, 'node')} and read back`
  if (failed > 0) {
    const outcome = passed < majority(copiesDefault) ? 'writing fails' : 'writing is impaired'
    return `${outcome}: the write test failed on ${plural(failed, 'node')} and passed on ${passed}`
  }
  if (passed === 0) return 'writing was not tested: no disk accepts new chunks'
  if (passed >= copiesDefault) return `writing works: ${tested}`
  const limit =
    passed < majority(copiesDefault)
      ? 'only with "--replicas 1" or "--write one"'
      : `with fewer than ${copiesDefault} replicas`
  return `writing works ${limit}: ${tested}; "--write all" is refused for ${copiesDefault} replicas`
}

export async function testWriting(run: Run, status: ClusterStatus): Promise<WriteReport> {
  let disks: readonly DiskWriteTest[]
  try {
    disks = await run.store.admin.testWrites({ ...run.limits, timeoutMs: testMs })
  } catch (error) {
    if (run.limits.signal.aborted) throw error
    const { code, message } = asStoreError(error, 'write test')
    const isSkipped = code === 'CONDITION_FAILED' || code === 'PERMISSION_DENIED'
    if (isSkipped) return { disks: [], impact: [`writing was not tested: ${message}`] }
    return { disks: [], impact: [`the write test could not start: ${message}`], failure: message }
  }
  const failures = disks.filter(({ error }) => error !== null)
  const failed = new Set(failures.map(({ node }) => node))
  const passed = new Set(disks.filter(({ error }) => error === null).map(({ node }) => node))
  const impact = [
    conclusion(status, passed.size, failed.size),
    ...failures.map(
      ({ node, disk, address, error }) => `${node} at ${address}, disk ${disk}: ${showName(error ?? '')}`,
    ),
  ]
  if (failed.size === 0) return { disks, impact }
  const places = new Set(failures.map(({ node, address }) => `${node} at ${address}`))
  return { disks, impact, failure: `this machine cannot write to ${shortList([...places])}` }
}
