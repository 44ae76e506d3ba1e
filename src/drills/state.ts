/**
 * What the status of a cluster means to a drill: whether everything is whole, and whether a failure may be made at all.
 *
 * The check of the blast radius errs on the safe side: a drill that is refused costs nothing.
 */

import type { ClusterStatus } from '../sdk/api/admin-types.ts'
import { isAttached } from '../sdk/admin/attached.ts'

/** Whom a failure hits, by id. */
export interface Hit {
  readonly storage: readonly string[]
  readonly meta: readonly string[]
  /** Never two of them at a time. */
  readonly oneByOne?: boolean
}

/** Copies that a put needs on disk at once: a majority of the usual three. */
const nodesForPuts = 2

/** The first thing that is not as it should be; undefined when everything is whole. */
export function troubleOf({ chunks, meta, nodes }: ClusterStatus): string | undefined {
  if (chunks.lost > 0) return `${chunks.lost} chunks have no copy now`
  if (chunks.full < chunks.total) return `${chunks.total - chunks.full} chunks are short of copies`
  for (const node of nodes) {
    const { id, health, mode, disks } = node
    if (mode === 'decommissioned') continue
    if (health !== 'up') return `storage node ${id} is ${health}`
    if (mode !== 'active') return `storage node ${id} is in mode ${mode}`
    if (!isAttached(node)) return `storage node ${id} has yet to come to the leader`
    for (const { number, state, reason, reconciled, freeForNewBytes } of disks) {
      if (state !== 'ok') return `disk ${number} of ${id} is ${state}${reason === '' ? '' : `: ${reason}`}`
      if (!reconciled) return `disk ${number} of ${id} is not compared with the metadata yet`
      if (freeForNewBytes === 0) return `disk ${number} of ${id} takes nothing new: it is full`
    }
  }
  const away = meta.find(({ reachable }) => !reachable)
  return away === undefined ? undefined : `meta node ${away.id} is not reachable`
}

/** A node that is down and that the drill has not hit; undefined when there is none. */
export function otherFailure({ nodes, meta }: ClusterStatus, hit: Hit): string | undefined {
  const node = nodes.find(({ id, health, mode }) => health === 'down' && mode === 'active' && !hit.storage.includes(id))
  if (node !== undefined) return `storage node ${node.id} went down`
  const away = meta.find(({ id, reachable }) => !reachable && !hit.meta.includes(id))
  return away === undefined ? undefined : `meta node ${away.id} went away`
}

/** Why hitting these nodes could cost others their data or their service; undefined when it cannot. */
export function dangerOf(status: ClusterStatus, hit: Hit): string | undefined {
  const open = status.incidents.find((incident) => incident.open)
  if (open !== undefined) return `incident ${open.id} (${open.kind} ${open.subject}) is open`
  const trouble = troubleOf(status)
  if (trouble !== undefined) return trouble
  const { canLose, nodes, meta } = status
  const most = hit.oneByOne === true ? 1 : Number.POSITIVE_INFINITY
  const storageHit = hit.storage.slice(0, most)
  const metaHit = hit.meta.slice(0, most)
  const several = (count: number): string => `${count} storage node${count === 1 ? '' : 's'}`
  if (storageHit.length > canLose) {
    return `it takes ${several(storageHit.length)} away, and no more than ${canLose} may be lost without losing data`
  }
  const left = nodes.filter(({ id, mode }) => mode === 'active' && !storageHit.includes(id)).length
  if (storageHit.length > 0 && left < nodesForPuts) return `${several(left)} would be left, too few to store anything`
  const voters = meta.filter(({ role }) => role !== 'learner')
  const voting = voters.filter(({ id }) => !metaHit.includes(id)).length
  if (metaHit.length > 0 && voting * 2 <= voters.length) {
    return `${voting} of ${voters.length} meta nodes would be left, which is no majority`
  }
  return undefined
}
