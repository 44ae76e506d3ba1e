/** The admin calls of the fake meta leader: members, quotas, versions and held deletes. */

import { StoreError } from '../../../src/model/errors.ts'
import type { holdfast } from '../../../src/wire/messages.ts'

type Request = holdfast.v1.MetaRequest
type Reply = holdfast.v1.MetaReply.$Properties

export class FakeAdmin {
  members: holdfast.v1.MetaStatus.$Properties[] = ['m1', 'm2', 'm3'].map((id, at) => ({
    id,
    addresses: [`${id}:7400`],
    role: at === 0 ? 'leader' : 'follower',
    reachable: true,
    term: 3,
    applied: 100,
    versionMax: 2,
  }))
  readonly quotas = new Map<string, holdfast.v1.Quota.$Properties>()
  version = 1
  versions: holdfast.v1.NodeVersion.$Properties[] = [
    { id: 'm1', kind: 'meta', versionMax: 2 },
    { id: 's1', kind: 'storage', versionMax: 2 },
  ]
  held = false
  incarnation = 1
  unknownReplicas = 0
  scrub: holdfast.v1.ScrubStatusReply.$Properties = {}
  readonly directed: string[] = []
  repair: holdfast.v1.RepairStatusReply.$Properties = { preset: 'balanced', repair: {} }
  why: holdfast.v1.WhyChunkReply.$Properties = {}
  /** What the check of all chunks finds. */
  checked: holdfast.v1.CheckChunksReply.$Properties = {}
  /** Where the chunks of all objects are. */
  uses: holdfast.v1.ChunkUse.$Properties[] = []
  /** Replaces parts of the status. */
  status: holdfast.v1.StatusReply.$Properties = {}
  incidents: holdfast.v1.IncidentsReply.$Properties = { summary: {} }
  /** The impact of a storage node change. A harmful change needs `force`. */
  impact: holdfast.v1.NodeImpact.$Properties = { chunks: 5 }
  /** How often a node that is added answers that it is still catching up. */
  catchUps = 0
  /** Leads after a transfer, instead of the chosen node. */
  electionWinner: string | undefined

  /** Returns undefined for a call that is not an admin call. */
  answer(request: Request): Reply | undefined {
    if (request.addMetaMember) return { addMetaMember: this.#add(request.addMetaMember) }
    if (request.removeMetaMember) return { removeMetaMember: this.#remove(request.removeMetaMember) }
    if (request.transferLeadership) {
      const to = this.electionWinner ?? (request.transferLeadership.to || 'm2')
      if (!this.members.some(({ id }) => id === to)) throw new StoreError('NOT_FOUND', `no meta node ${to}`)
      this.members = this.members.map((one) => ({ ...one, role: one.id === to ? 'leader' : 'follower' }))
      return { transferLeadership: { leader: to, tookMs: 12 } }
    }
    if (request.checkChunks) return { checkChunks: this.checked }
    if (request.checkObjects) {
      const { named } = request.checkObjects
      return { checkObjects: { uses: this.uses.filter(({ chunk = 0 }) => named.includes(chunk)) } }
    }
    if (request.setQuota) {
      const { bucket, bytesMax, objectsMax } = request.setQuota
      this.quotas.set(bucket, { bucket, bytesMax, objectsMax, bytes: 10, objects: 1 })
      return { setQuota: {} }
    }
    if (request.listQuotas) {
      const cluster = this.quotas.get('') ?? { bucket: '', bytes: 10, objects: 1 }
      return { listQuotas: { quotas: [cluster, ...[...this.quotas.values()].filter(({ bucket }) => bucket !== '')] } }
    }
    if (request.versionStatus) return { versionStatus: this.#versionStatus() }
    if (request.listReleases) return { listReleases: { machines: [] } }
    if (request.raiseVersion) {
      const wanted = request.raiseVersion.version || this.#possible()
      if (wanted > this.#possible()) throw new StoreError('CONDITION_FAILED', 'a node does not support it')
      this.version = Math.max(this.version, wanted)
      return { raiseVersion: this.#versionStatus() }
    }
    if (request.directNode) {
      const { node, action, forMs, disk, force } = request.directNode
      if (node !== 's1') throw new StoreError('NOT_FOUND', `no node ${node}`)
      const done = action !== 'show' && (force || (this.impact.belowFloor ?? 0) === 0)
      if (done) this.directed.push([action, node, forMs, disk].join(' '))
      return { directNode: { done, impact: this.impact } }
    }
    if (request.deletesStatus) return { deletesStatus: this.#deletes() }
    if (request.resumeDeletes) {
      if (this.awaited.length > 0 && !request.resumeDeletes.giveUp) {
        throw new StoreError('CONDITION_FAILED', 'disks did not say what they hold')
      }
      this.held = false
      return { resumeDeletes: this.#deletes() }
    }
    if (request.incidents) {
      const { id } = request.incidents
      const found = (this.incidents.incidents ?? []).filter((incident) => id === 0 || incident.id === id)
      if (id > 0 && found.length === 0) throw new StoreError('NOT_FOUND', `incident ${id} is not recorded`)
      return { incidents: { ...this.incidents, incidents: found } }
    }
    if (request.repairStatus) return { repairStatus: this.repair }
    if (request.resumeRepair) return { resumeRepair: { ...this.repair, holds: [] } }
    if (request.pauseRepair) {
      const { forMs, all, force } = request.pauseRepair
      const hurts = all || (this.repair.belowFloor ?? 0) > 0
      if (hurts && !force) return { pauseRepair: { ...this.repair, refused: true } }
      const reason = all ? 'all of it' : 'some of it'
      const hold = { hold: 'paused', from: all ? 'last-copy' : 'at-risk', endsInMs: forMs || 86_400_000, reason }
      return { pauseRepair: { ...this.repair, holds: [hold] } }
    }
    if (request.setRepair) {
      const { preset, bytesPerSecond, keepRate } = request.setRepair
      if (preset !== '') this.repair.preset = preset
      if (!keepRate) this.repair.rateMax = bytesPerSecond
      return { setRepair: this.repair }
    }
    if (request.whyChunk) return { whyChunk: this.why }
    if (request.scrubStatus) return { scrubStatus: this.scrub }
    if (request.directScrub) {
      const { action, node } = request.directScrub
      this.directed.push(`${action} ${node || 'all'}`)
      return { directScrub: { disks: node === '' ? 4 : 1, refused: node === 's4' ? ['s4, disk 4: too old'] : [] } }
    }
    return undefined
  }

  #add({ id, address }: holdfast.v1.AddMetaMemberRequest): holdfast.v1.MetaMembersReply.$Properties {
    const catchingUp = this.catchUps-- > 0
    const role = catchingUp ? 'learner' : 'follower'
    this.members = [
      ...this.members.filter((one) => one.id !== id),
      { id, addresses: [address], role, reachable: true, applied: catchingUp ? 50 : 100 },
    ]
    return { members: this.members, catchingUp }
  }

  #remove({ id, force }: holdfast.v1.RemoveMetaMemberRequest): holdfast.v1.MetaMembersReply.$Properties {
    if (!this.members.some((one) => one.id === id)) throw new StoreError('NOT_FOUND', `no meta node ${id}`)
    if (!force && this.members.length < 4) throw new StoreError('CONDITION_FAILED', 'the others could not lose one')
    this.members = this.members.filter((one) => one.id !== id)
    return { members: this.members }
  }

  #possible(): number {
    return Math.min(...this.versions.map(({ versionMax }) => versionMax ?? 0))
  }

  #versionStatus(): holdfast.v1.VersionStatusReply.$Properties {
    return { version: this.version, possible: this.#possible(), nodes: this.versions }
  }

  /** Disks that must report before deletes can resume. */
  awaited: { node: string; disk: number; attached: boolean }[] = []

  #deletes(): holdfast.v1.DeletesStatusReply.$Properties {
    const { held, incarnation, unknownReplicas } = this
    const disks = [{ node: 's1', disk: 3, replicas: unknownReplicas, lowest: 0x10001, highest: 0x10009 }]
    const awaited = held ? this.awaited : []
    return { held, incarnation, unknownReplicas, disks: unknownReplicas === 0 ? [] : disks, awaited }
  }
}
