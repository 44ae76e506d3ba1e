/** What only the leader knows, for those who ask: clients, operators and whoever reads the figures. */

import { Joint } from '../../../base/async/joint.ts'
import { Mutex } from '../../../base/async/mutex.ts'
import type { ChunkId, NodeId } from '../../../model/ids.ts'
import type { Sample } from '../../../ports/metrics.ts'
import type { holdfast } from '../../../wire/messages.ts'
import type { Caller } from '../callers.ts'
import type { ClientTraffic } from './client-traffic.ts'
import { clusterSamples, repairSamples, type Totals } from './control-samples.ts'
import { controlStatus, type ControlStatus, type StatusSources } from './control-status.ts'
import type { Evidence } from './evidence.ts'
import { checkChunks, checkObjects } from './fsck.ts'
import { type IncidentsReply, latestIncidents, listIncidents } from './incident-list.ts'
import type { Incidents } from './incidents.ts'
import type { Leases } from './leases.ts'
import { directNode, type NodeDirection, takesAway } from './node-direction.ts'
import { placeChunks } from './put-places.ts'
import type { AwaitedDisk, Reconcile } from './reconcile.ts'
import { pausedFrom } from './repair-holds.ts'
import { type BelowFloor, belowFloorOf } from './repair-left.ts'
import { type AskedChunk, repairDetails, whyChunk, type WhyPart } from './repair-status.ts'
import type { Sessions } from './sessions.ts'
import type { HeldBack } from './strays.ts'
import type { Term } from './term.ts'

type LeaderStatus = ControlStatus & Pick<holdfast.v1.StatusReply.$Properties, 'incidents' | 'service'>

/** The controllers that are asked. */
export interface AnswerSources extends StatusSources {
  readonly sessions: Sessions
  readonly evidence: Evidence
  readonly reconcile: Reconcile
  readonly leases: Leases
  readonly incidents: Incidents
  readonly traffic: ClientTraffic
}

export class Answers {
  readonly #term: Term
  readonly #from: AnswerSources
  readonly #takingAway = new Mutex()
  readonly #status = new Joint(() => this.#readStatus())

  constructor(term: Term, from: AnswerSources) {
    this.#term = term
    this.#from = from
  }

  place(request: holdfast.v1.PlaceRequest.$Properties): holdfast.v1.PlaceReply.$Properties {
    return placeChunks(this.#term, this.#from.topology, request)
  }

  samples(totals: Totals): readonly Sample[] {
    const { topology, repair, trim, incidents } = this.#from
    return [
      ...clusterSamples(topology, repair, this.#term.config.placement, totals),
      ...repairSamples(repair, trim.size, totals),
      ...incidents.samples(),
    ]
  }

  /** It may have to look at many chunks, and who waits for it asks again. */
  status(): Promise<LeaderStatus> {
    return this.#status.run()
  }

  async #readStatus(): Promise<LeaderStatus> {
    const status = await controlStatus(this.#term, this.#from)
    return { ...status, incidents: await latestIncidents(this.#term), service: this.#from.traffic.status() }
  }

  incidents(request: holdfast.v1.IncidentsRequest): Promise<IncidentsReply> {
    return listIncidents(this.#term, request)
  }

  repairStatus(): Promise<holdfast.v1.RepairStatusReply.$Properties> {
    const { topology, repair, trim } = this.#from
    return repairDetails(this.#term, topology, repair, trim.size)
  }

  heldByPause(all: boolean): BelowFloor {
    return belowFloorOf(this.#from.repair, this.#from.topology, pausedFrom(all))
  }

  whyChunk(chunk: ChunkId, record: AskedChunk): Promise<WhyPart> {
    return whyChunk(this.#term, this.#from.topology, this.#from.repair, chunk, record)
  }

  storageVersions(): { id: NodeId; versionMax: number }[] {
    const { topology, sessions } = this.#from
    const nodes = [...topology.nodes.values()].filter((node) => node.record.mode !== 'decommissioned')
    return nodes.map(({ id }) => ({ id, versionMax: sessions.versionOf(id) }))
  }

  directNode(direction: NodeDirection): Promise<holdfast.v1.DirectNodeReply.$Properties> {
    const direct = (): ReturnType<typeof directNode> => directNode(this.#term, this.#from.topology, direction)
    return takesAway(direction.action) ? this.#takingAway.run(direct) : direct()
  }

  checkChunks(from: ChunkId, deep: boolean, caller?: Caller): Promise<holdfast.v1.CheckChunksReply.$Properties> {
    return checkChunks({ ...this.#from, term: this.#term, caller }, from, deep)
  }

  checkObjects(place: holdfast.v1.FsckPlace, caller?: Caller): Promise<holdfast.v1.CheckObjectsReply.$Properties> {
    return checkObjects({ ...this.#from, term: this.#term, caller }, place)
  }

  openLeases(): number {
    return this.#from.leases.openCount
  }

  heldBack(): HeldBack[] {
    return this.#from.reconcile.strays.heldBack
  }

  awaited(): AwaitedDisk[] {
    const { topology, reconcile, sessions } = this.#from
    const awaited: AwaitedDisk[] = []
    for (const { number: disk, record } of topology.disks.values()) {
      if (record.removed || reconcile.isCompared(disk)) continue
      awaited.push({ disk, node: record.node, attached: record.live && sessions.ofDisk(disk) !== undefined })
    }
    return awaited.sort((a, b) => a.disk - b.disk)
  }
}
