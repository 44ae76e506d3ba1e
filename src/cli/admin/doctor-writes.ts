/** The write test of `doctor`. It reports success only after chunks were written and read back. */

import { countInSpan } from '../../model/disks/counted-replicas.ts'
import { asStoreError } from '../../model/errors.ts'
import { copiesDefault, limits, majority } from '../../model/limits.ts'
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

/** How many replicas on these disks would count towards a write concern. */
function countedOn({ nodes }: ClusterStatus, disks: readonly DiskWriteTest[]): number {
  const spanOf = (some: ClusterStatus['nodes']): { machine: number; node: number } => ({
    machine: new Set(some.map(({ id, machine }) => machine || id)).size,
    node: some.length,
  })
  const used = nodes.filter(({ id }) => disks.some(({ node }) => node === id))
  const isMember = ({ mode }: ClusterStatus['nodes'][number]): boolean => mode === 'active' || mode === 'maintenance'
  // A leader that reports no machines gives a node one replica at most.
  const disk = nodes.some(({ machine }) => machine) ? disks.length : used.length
  return countInSpan({ ...spanOf(used), disk }, spanOf(nodes.filter(isMember))).count
}

function hasFullDisksToReclaim({ nodes, space }: ClusterStatus): boolean {
  const disks = nodes.filter(({ health }) => health === 'up').flatMap((node) => node.disks)
  const isFull = disks.some(({ state, freeForNewBytes }) => state === 'ok' && freeForNewBytes < limits.chunkBytesMax)
  return isFull && (space?.reclaimableBytes ?? 0) - (space?.reclaimable.held ?? 0) >= limits.chunkBytesDefault
}

function conclusion(status: ClusterStatus, written: readonly DiskWriteTest[], failed: number): string {
  const passed = new Set(written.map(({ node }) => node)).size
  const replicas = countedOn(status, written)
  const refused = status.codes.find(({ code }) => code === 'PUTS_REFUSED')
  if (refused !== undefined) return refused.summary
  const tested = `a test chunk was written to ${plural(passed, 'node')} and read back`
  if (failed > 0) {
    const outcome = replicas < majority(copiesDefault) ? 'writing fails' : 'writing is impaired'
    return `${outcome}: the write test failed on ${plural(failed, 'node')} and passed on ${passed}`
  }
  const isLimited = [...status.notices, ...status.codes].some(
    ({ code }) => code === 'REPLICAS_LIMITED' || code === 'WRITING_ALONE',
  )
  if (isLimited && passed > 0) return `writing works: ${tested}`
  if (replicas < copiesDefault && hasFullDisksToReclaim(status)) {
    return 'writing was not tested on the full disks: deleted data is reclaimed when a put needs its space'
  }
  if (passed === 0) return 'writing was not tested: no disk accepts new chunks'
  if (replicas >= copiesDefault) return `writing works: ${tested}`
  const limit =
    replicas < majority(copiesDefault)
      ? 'only with "--replicas 1" or "--write one"'
      : `with fewer than ${copiesDefault} replicas`
  return `writing works ${limit}: ${tested}; "--write all" is refused for ${copiesDefault} replicas`
}

export async function testWriting(run: Run, status: ClusterStatus): Promise<WriteReport> {
  let disks: readonly DiskWriteTest[]
  try {
    disks = await run.store.admin.testWrites({ ...run.limits, timeoutMs: testMs, adaptiveTimeout: true })
  } catch (error) {
    if (run.limits.signal.aborted) throw error
    const { code, message } = asStoreError(error, 'write test')
    const isSkipped = code === 'CONDITION_FAILED' || code === 'PERMISSION_DENIED'
    if (isSkipped) return { disks: [], impact: [`writing was not tested: ${message}`] }
    return { disks: [], impact: [`the write test could not start: ${message}`], failure: message }
  }
  const failures = disks.filter(({ error }) => error !== null)
  const failed = new Set(failures.map(({ node }) => node))
  const written = disks.filter(({ error }) => error === null)
  const impact = [
    conclusion(status, written, failed.size),
    ...failures.map(
      ({ node, disk, address, error }) => `${node} at ${address}, disk ${disk}: ${showName(error ?? '')}`,
    ),
  ]
  if (failed.size === 0) return { disks, impact }
  const places = new Set(failures.map(({ node, address }) => `${node} at ${address}`))
  return { disks, impact, failure: `this machine cannot write to ${shortList([...places])}` }
}
