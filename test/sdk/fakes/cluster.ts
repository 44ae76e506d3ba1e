/**
 * A meta node and storage nodes in memory behind the NetClient port, for tests of the SDK: every message is encoded and
 * decoded as on the wire, time runs as fast as a test wants, and each node can be told to misbehave.
 */

import { createNodeEntropy } from '../../../src/drivers/system/entropy.ts'
import { createXxHasher } from '../../../src/drivers/system/hasher.ts'
import { StoreError } from '../../../src/model/errors.ts'
import { limits } from '../../../src/model/limits.ts'
import type { Clock } from '../../../src/ports/clock.ts'
import type { Env } from '../../../src/ports/env.ts'
import type { Method } from '../../../src/ports/net.ts'
import { simMetrics } from '../../../src/sim/world/sinks.ts'
import type { holdfast } from '../../../src/wire/messages.ts'
import { checkAcks, checkRoom, fakeStatus, locatedNow, stagedPage } from './acks.ts'
import { FakeAdmin } from './admin.ts'
import { FakeNet, fastClock, type Listener } from './net.ts'
import { FakeSessions } from './sessions.ts'
import { silentLog } from '../../support/fakes/sinks.ts'
import { FakeStorage } from './storage.ts'

type Request = holdfast.v1.MetaRequest
type Reply = holdfast.v1.MetaReply.$Properties

interface FakeObject {
  entry: holdfast.v1.ObjectEntry.$Properties
  chunks: holdfast.v1.ChunkRef[]
}

/** The metadata leader, as far as clients see it. */
export class FakeMeta {
  readonly address: string
  readonly storage: readonly FakeStorage[]
  readonly objects = new Map<string, FakeObject>()
  readonly buckets = new Set(['photos'])
  readonly sessions = new FakeSessions()
  readonly admin = new FakeAdmin()
  readonly pages = new Map<string, holdfast.v1.ChunkRef[][]>()
  readonly commits = new Map<string, holdfast.v1.CommitReply.$Properties>()
  readonly releasedLeases: number[] = []
  readonly reports: { chunk: number; disk: number; code: string }[] = []
  readonly calls: string[] = []
  /** Numbers of the cancelled calls. */
  readonly cancelled: number[] = []
  readonly placeRequests: holdfast.v1.PlaceRequest[] = []
  commitRequests: holdfast.v1.CommitRequest[] = []
  /** Disks that placements start with, in order. */
  preferred: number[] | undefined
  /** Nodes that are eligible but full. */
  full = 0
  /** Nodes that are eligible but down, and expected back. */
  away = 0
  /** The zone count that a commit reports for each operation. Undefined: an older version that reports none. */
  commitZones: number | undefined
  /** The zone fields of a Place reply. */
  zones: Pick<holdfast.v1.PlaceReply.$Properties, 'minZones' | 'zonesUp' | 'zonesAway'> = {}
  /** Empty: an older version that knows no machines. */
  domains: holdfast.v1.WriteDomains.$Properties = {}
  /** True: no chunk has an intact replica. */
  isRuined = false
  /** Called before a request is answered: an error to answer with, or 'hang' or 'break'. */
  before: (request: Request) => StoreError | 'hang' | 'break' | 'break-after' | undefined = () => undefined
  leases = 0
  /** Maximum bytes per commit. */
  bytesMax = Number.MAX_SAFE_INTEGER
  /** False: an older version that always answers an open in full. */
  knowsVersions = true
  /** False: an older version that does not report the chunk lengths of an object. */
  knowsLengths = true
  /** False: an older version without DiskGenerations. */
  knowsGenerations = true
  /** Sent with every reply. */
  clusterId = 'c1'
  #version = 0
  readonly #codec: FakeMeta['codecType']

  declare readonly codecType: Method<Request, holdfast.v1.MetaReply, holdfast.v1.MetaRequest.$Properties, Reply>

  constructor(address: string, storage: readonly FakeStorage[], codec: FakeMeta['codecType']) {
    this.address = address
    this.storage = storage
    this.#codec = codec
  }

  listen: Listener = (_path, control) => ({
    onGone: () => undefined,
    onBytes: (bytes) => {
      const request = this.#codec.decodeRequest(bytes)
      if (request.cancel) {
        this.cancelled.push(request.call)
        return
      }
      this.calls.push(request.body ?? '')
      const first = this.before(request)
      if (first === 'hang') return
      if (first === 'break') return control.break(new StoreError('UNAVAILABLE', 'session broke'))
      let reply: Reply
      try {
        if (first instanceof StoreError) throw first
        reply =
          request.session === '' ? this.#answer(request) : this.sessions.once(request, () => this.#answer(request))
      } catch (error) {
        const { code, message, details, outcome } = error as StoreError
        reply = {
          error: {
            code,
            message,
            definite: outcome === 'definite',
            leader: [...(details.leader ?? [])],
            retryAfterMs: details.retryAfterMs ?? 0,
            suggestion: details.suggestion ?? '',
            reason: details.reason ?? '',
            fromLeader: details.isFromLeader === true,
          },
        }
      }
      if (first === 'break-after') return control.break(new StoreError('UNAVAILABLE', 'session broke'))
      control.reply(this.#codec.encodeReply({ ...reply, call: request.call, clusterId: this.clusterId }))
    },
  })

  #disks(): holdfast.v1.DiskAddress.$Properties[] {
    return this.storage.map(({ disk, node, address, generation }) => ({
      disk,
      node,
      addresses: [address],
      zone: `z${disk % 2}`,
      health: 'up',
      generation,
    }))
  }

  #place(request: holdfast.v1.PlaceRequest): Reply {
    this.placeRequests.push(request)
    const disks = (this.preferred ?? this.storage.map(({ disk }) => disk))
      .filter((disk) => !request.exclude.includes(disk) && !request.have.includes(disk))
      .slice(0, request.copies)
    if (disks.length === 0) throw new StoreError('NO_PLACEMENT', 'no disks')
    const placements = Array.from({ length: request.chunks }, () => ({ disks }))
    return {
      place: {
        placements,
        disks: this.#disks(),
        full: this.full,
        away: this.away,
        domains: this.domains,
        ...this.zones,
      },
    }
  }

  #located(chunks: readonly holdfast.v1.ChunkRef[]): holdfast.v1.ChunkRef.$Properties[] {
    return chunks.map((chunk) => ({
      id: chunk.id,
      length: chunk.length,
      root: chunk.root,
      replicas: chunk.replicas.map(({ disk, generation }) => ({ disk, generation, state: 'current' })),
    }))
  }

  #commit(request: holdfast.v1.CommitRequest): Reply {
    this.commitRequests.push(request)
    const before = this.commits.get(request.commitId)
    if (before?.objects?.length === request.operations.length) return { commit: before }
    if (before !== undefined) throw new StoreError('CONFLICT', 'the commit id was used for another commit')
    const objects: holdfast.v1.ObjectEntry.$Properties[] = []
    for (const { put, delete: gone, copy } of request.operations) {
      if (gone) {
        if (!this.objects.delete(`${gone.bucket}/${gone.key}`)) throw new StoreError('NOT_FOUND', 'no such object')
        objects.push({})
      }
      if (copy) {
        const { entry, chunks } = this.#object(copy.fromBucket, copy.fromKey)
        const copied = { ...entry, bucket: copy.bucket, key: copy.key, version: ++this.#version }
        this.objects.set(`${copy.bucket}/${copy.key}`, { entry: copied, chunks })
        objects.push(copied)
      }
      if (!put) continue
      if (put.condition?.ifAbsent === true && this.objects.has(`${put.bucket}/${put.key}`))
        throw new StoreError('CONDITION_FAILED', 'exists')
      const chunks = put.stagedPages > 0 ? (this.pages.get(request.commitId) ?? []).flat() : put.chunks
      checkAcks(this.storage, chunks, put)
      const entry = {
        bucket: put.bucket,
        key: put.key,
        size: put.size,
        etag: put.etag,
        version: ++this.#version,
        chunks: chunks.length,
        contentType: put.contentType,
        metadata: put.metadata,
      }
      this.objects.set(`${put.bucket}/${put.key}`, { entry, chunks })
      objects.push(entry)
    }
    const durable = Math.min(
      3,
      ...request.operations.flatMap(({ put }) => (put?.chunks ?? []).map((chunk) => chunk.replicas.length)),
    )
    const zones = request.operations.flatMap(() => this.commitZones ?? [])
    const reply = { objects, durable, zones }
    this.commits.set(request.commitId, reply)
    return { commit: reply }
  }

  #object(bucket: string, key: string): FakeObject {
    const object = this.objects.get(`${bucket}/${key}`)
    if (object === undefined) throw new StoreError('NOT_FOUND', `no object ${bucket}/${key}`)
    return object
  }

  #answer(request: Request): Reply {
    if (request.body === undefined) throw new StoreError('INVALID_ARGUMENT', 'a session request without a known call')
    const known = this.sessions.answer(request) ?? this.admin.answer(request)
    if (known !== undefined) return known
    if (request.createBucket) {
      this.buckets.add(request.createBucket.name)
      return { createBucket: { bucket: { name: request.createBucket.name } } }
    }
    if (request.deleteBucket) {
      if (!this.buckets.delete(request.deleteBucket.name)) throw new StoreError('NOT_FOUND', 'no such bucket')
      return { deleteBucket: {} }
    }
    if (request.unpinChunk) return { unpinChunk: {} }
    if (request.grantLease) return { grantLease: { id: 65_536 * ++this.leases, count: 65_536, ttlMs: 60_000 } }
    if (request.renewLease) return { renewLease: { id: request.renewLease.id, count: 65_536, ttlMs: 60_000 } }
    if (request.releaseLease) {
      this.releasedLeases.push(request.releaseLease.id)
      return { releaseLease: {} }
    }
    if (request.place) return this.#place(request.place)
    if (request.stagePage) {
      const { commitId, page } = request.stagePage
      const pages = this.pages.get(commitId) ?? []
      pages[page] = stagedPage(this.storage, pages[page], request.stagePage)
      this.pages.set(commitId, pages)
      return { stagePage: {} }
    }
    if (request.checkCommit) return { checkCommit: checkRoom(request.checkCommit, this) }
    if (request.commit) return this.#commit(request.commit)
    if (request.commitChunks) {
      checkAcks(this.storage, request.commitChunks.chunks, request.commitChunks)
      return { commitChunks: {} }
    }
    if (request.openObject) {
      const { entry, chunks } = this.#object(request.openObject.bucket, request.openObject.key)
      const { knownVersion, knownManifest } = request.openObject
      const known = knownVersion === entry.version && knownManifest === `${entry.bucket}/${entry.key}`
      if (this.knowsVersions && known) return { openObject: { unchanged: true } }
      const first = { chunks: this.#located(chunks.slice(0, limits.pageChunksMax)), disks: this.#disks() }
      const manifest = `${entry.bucket}/${entry.key}`
      const pages = Math.ceil(chunks.length / limits.pageChunksMax)
      const length = chunks[0]?.length ?? 0
      const isEven = chunks.every((chunk, i) => chunk.length === length || i === chunks.length - 1)
      return {
        openObject: { object: entry, manifest, pages, first, chunkBytes: this.knowsLengths && isEven ? length : 0 },
      }
    }
    if (request.listVersions) return { listVersions: {} }
    if (request.listUploads) return { listUploads: {} }
    if (request.listObjects) {
      const { bucket, prefix, after } = request.listObjects
      const keys = [...this.objects.keys()].filter(
        (name) => name.startsWith(`${bucket}/${prefix}`) && name > `${bucket}/${after}`,
      )
      return {
        listObjects: { entries: keys.sort().map((name) => this.objects.get(name)?.entry ?? {}), next: '', index: 1 },
      }
    }
    if (request.diskGenerations) {
      if (!this.knowsGenerations) throw new StoreError('INVALID_ARGUMENT', 'a session request without a known call')
      return { diskGenerations: { disks: this.storage.filter(({ listening }) => listening), domains: this.domains } }
    }
    if (request.status)
      return {
        status: { ...fakeStatus(this.storage), meta: this.admin.members, chunks: {}, repair: {}, ...this.admin.status },
      }
    if (request.listBuckets) return { listBuckets: { buckets: [...this.buckets].map((name) => ({ name })) } }
    if (request.manifestPage) {
      const { manifest, page } = request.manifestPage
      const object = this.objects.get(manifest)
      const staged = this.pages.get(manifest)?.[page]
      if (staged) return { manifestPage: { chunks: locatedNow(this.storage, staged), disks: this.#disks() } }
      if (object === undefined) throw new StoreError('CHANGED', 'gone')
      const from = page * limits.pageChunksMax
      return {
        manifestPage: {
          chunks: this.#located(object.chunks.slice(from, from + limits.pageChunksMax)),
          disks: this.#disks(),
        },
      }
    }
    if (request.statChunk) {
      const { id } = request.statChunk
      const chunk = [...this.objects.values()].flatMap((object) => object.chunks).find((one) => one.id === id)
      if (chunk === undefined) throw new StoreError('NOT_FOUND', 'no such chunk')
      const [located = {}] = this.#located([chunk])
      return { statChunk: { chunk: located, disks: this.#disks(), copies: 3, references: 1, ruined: this.isRuined } }
    }
    if (request.reportReplica) {
      const { chunk, disk, code } = request.reportReplica
      this.reports.push({ chunk, disk, code })
      return { reportReplica: {} }
    }
    throw new StoreError('INTERNAL', `the fake does not know ${request.body}`)
  }
}

export interface FakeCluster {
  readonly env: Env
  readonly net: FakeNet
  readonly meta: FakeMeta
  readonly storage: readonly FakeStorage[]
}

/** A cluster of `nodes` storage nodes with one meta node at `meta:7400`. `time`: a clock, or how fast one runs. */
export async function createFakeCluster(nodes: number, time: number | Clock = 20): Promise<FakeCluster> {
  const clock = typeof time === 'number' ? fastClock(time) : time
  const { metaMethods, storageMethods } = await import('../../../src/wire/methods.ts')
  const hasher = await createXxHasher()
  const net = new FakeNet()
  const storage = Array.from(
    { length: nodes },
    (_, at) => new FakeStorage(at + 1, hasher, storageMethods.chunks, clock),
  )
  for (const node of storage) net.listeners.set(node.address, node.listen)
  const meta = new FakeMeta('meta:7400', storage, metaMethods.session)
  net.listeners.set(meta.address, meta.listen)
  return {
    env: { clock, entropy: createNodeEntropy(), hasher, net, log: silentLog, metrics: simMetrics },
    net,
    meta,
    storage,
  }
}
