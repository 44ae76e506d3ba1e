/**
 * Decides from the cluster status whether the cluster is healthy and whether a fault is safe to inject. The
 * blast-radius check is conservative, because refusing a drill costs nothing.
 */

import type { Targets } from '../../model/drills/live.ts'
import { canAppend } from '../../model/members/log-faults.ts'

type Rows<Row> = readonly Readonly<Row>[]
type Maybe<Value> = Readonly<Value> | null | undefined

/** What the SDK's status and the leader's reply have in common. */
export interface ClusterStatus {
  readonly verdict: string
  readonly summary: string
  readonly codes: Rows<{ code: string; summary: string }>
  readonly notices: ClusterStatus['codes']
  readonly canLose: number
  readonly mayWriteAlone?: boolean
  readonly tolerance?: Maybe<{ data?: Maybe<{ machines: number; zones: number }> }>
  readonly chunks?: Maybe<{ total: number; full: number; lost: number; checking?: number }>
  readonly meta: Rows<{ id: string; role: string; reachable: boolean; logFault?: string | undefined }>
  readonly gateways: Rows<{ id: string; state: string }>
  readonly nodes: Rows<
    Record<'id' | 'health' | 'mode' | 'machine' | 'zone', string> & {
      disks: Rows<{
        number: number
        state: string
        reason: string
        /** The SDK has the first, and the protocol the second. */
        heard?: boolean
        unheard?: boolean
        reconciled: boolean
        freeForNewBytes: number
      }>
    }
  >
}

type WithIncidents = { readonly incidents: Rows<{ id: number; open: boolean; kind: string; subject: string }> }

/** A put needs a majority of the default three replicas. */
const nodesForPuts = 2

/** Describes the first problem found. Undefined if the cluster is healthy. */
export function firstProblem(
  { chunks, meta, nodes }: ClusterStatus,
  allowsFullDisks: boolean = false,
): string | undefined {
  if (!chunks) return 'the chunks are not counted yet'
  if (chunks.lost > 0) return `${chunks.lost} chunks have no available replica`
  if (chunks.checking) return `${chunks.checking} chunks are being checked`
  if (chunks.full < chunks.total) return `${chunks.total - chunks.full} chunks are under-replicated`
  for (const node of nodes) {
    const { id, health, mode, disks } = node
    if (mode === 'decommissioned') continue
    if (health !== 'up') return `storage node ${id} is ${health}`
    if (mode !== 'active') return `storage node ${id} is in mode ${mode}`
    if (!disks.some(({ heard, unheard }) => heard ?? unheard === false))
      return `storage node ${id} has not connected to the leader yet`
    for (const { number, state, reason, reconciled, freeForNewBytes } of disks) {
      if (state !== 'ok') return `disk ${number} of ${id} is ${state}${reason === '' ? '' : `: ${reason}`}`
      if (!reconciled) return `disk ${number} of ${id} is not reconciled yet`
      if (freeForNewBytes === 0 && !allowsFullDisks) return `disk ${number} of ${id} is full`
    }
  }
  const stalled = meta.find(({ logFault }) => logFault)
  if (stalled !== undefined) return `meta node ${stalled.id} cannot append to its log`
  const away = meta.find(({ reachable }) => !reachable)
  return away === undefined ? undefined : `meta node ${away.id} is not reachable`
}

/** Describes a down node that the drill did not target, if any. */
export function otherFailure({ nodes, meta }: ClusterStatus, hit: Targets): string | undefined {
  const node = nodes.find(({ id, health, mode }) => health === 'down' && mode === 'active' && !hit.storage.includes(id))
  if (node !== undefined) return `storage node ${node.id} went down`
  const away = meta.find((one) => !canAppend(one) && !hit.meta.includes(one.id))
  return away === undefined
    ? undefined
    : `meta node ${away.id} ${away.reachable ? 'cannot append to its log' : 'became unreachable'}`
}

/** Explains why targeting these nodes could cause data loss or an outage. Undefined if it is safe. */
export function unsafeReason(status: ClusterStatus & WithIncidents, hit: Targets): string | undefined {
  const open = status.incidents.find((incident) => incident.open)
  if (open !== undefined) return `incident ${open.id} (${open.kind} ${open.subject}) is open`
  return lossReason(status, hit)
}

/** Set while the leader does not know yet which failures the data survives. */
export function uncheckedReason({ codes, notices }: ClusterStatus): string | undefined {
  return [...codes, ...notices].find(({ code }) => code === 'SPREAD_UNCHECKED' || code === 'CHUNKS_CHECKING')?.summary
}

/** The leader's check before each fault. It allows open incidents, because an earlier fault of the drill leaves one. */
export function unaffordableReason(status: ClusterStatus, hit: Targets): string | undefined {
  if (status.verdict !== 'healthy') return `the cluster is ${status.summary}`
  const unchecked = uncheckedReason(status)
  if (unchecked !== undefined) return unchecked
  const { gateways = [] } = hit
  if (gateways.length > 0 && !status.gateways.some(({ id, state }) => state === 'up' && !gateways.includes(id)))
    return 'no S3 gateway would be left'
  return lossReason(status, hit)
}

function lossReason(status: ClusterStatus, hit: Targets): string | undefined {
  const trouble = firstProblem(status)
  if (trouble !== undefined) return trouble
  const { canLose, tolerance, nodes, meta } = status
  const most = hit.oneByOne === true ? 1 : Number.POSITIVE_INFINITY
  const storageHit = hit.storage.slice(0, most)
  const metaHit = hit.meta.slice(0, most)
  const several = (count: number): string => `${count} storage node${count === 1 ? '' : 's'}`
  const span = (some: typeof nodes, level: 'machine' | 'zone'): number => new Set(some.map((node) => node[level])).size
  const targets = nodes.filter(({ id }) => storageHit.includes(id))
  const isSpread =
    tolerance?.data &&
    (span(targets, 'machine') <= tolerance.data.machines || span(targets, 'zone') <= tolerance.data.zones)
  if (storageHit.length > canLose && !isSpread) {
    return `it takes ${several(storageHit.length)} down, but only ${canLose} can fail without data loss`
  }
  const others = nodes.filter(({ id, mode }) => mode === 'active' && !storageHit.includes(id))
  const left = others.length
  const isAloneAfter =
    status.mayWriteAlone === true && span(others, 'machine') === 1 && span([...others, ...targets], 'machine') === 2
  if (storageHit.length > 0 && left < nodesForPuts && !isAloneAfter)
    return `${several(left)} would be left, too few to store anything`
  if (!isAloneAfter && span(others, 'machine') < Math.min(nodesForPuts, span([...others, ...targets], 'machine'))) {
    return 'one machine would be left, too few to store anything'
  }
  const voters = meta.filter(({ role }) => role !== 'learner')
  const voting = voters.filter(({ id }) => !metaHit.includes(id)).length
  if (metaHit.length > 0 && voting * 2 <= voters.length) {
    return `${voting} of ${voters.length} meta nodes would be left, which is not a majority`
  }
  return undefined
}
