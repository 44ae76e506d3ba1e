/**
 * What erasure coding adds to a simulated run: a bucket with a policy, its clients, faults that aim at stripes, and
 * the checks after healing. The last check stops as many storage nodes as the stripes survive, and reads every object.
 */

import { plainKernel } from '../../core/erasure/field.ts'
import { memberIds } from '../../core/meta/stripes/schema.ts'
import { erasureLimits, formatScheme, type Scheme } from '../../model/erasure/scheme.ts'
import { asStoreError } from '../../model/errors.ts'
import { type ChunkId, parseChunkId } from '../../model/ids.ts'
import { limits } from '../../model/limits.ts'
import type { Env } from '../../ports/env.ts'
import { metaMethods } from '../../wire/methods.ts'
import { MetaCaller } from '../clients/meta-caller.ts'
import type { ReplicaDisk } from '../check/invariants.ts'
import { pollMs, retryUntilSolved } from '../check/retry.ts'
import { Values } from '../clients/values.ts'
import { ClientHost } from '../cluster/client-host.ts'
import type { SimContext } from '../cluster/context.ts'
import type { StripeTargets } from '../cluster/disk-faults.ts'
import type { RealStorageHost } from '../cluster/storage-host.ts'
import { SimProcess } from '../world/clock.ts'
import type { Seeded } from '../world/seed.ts'
import { checkTotals, conversionProblem, leakProblem, type Problem, stripeProblem } from './checks.ts'
import { codedBucket, Slot, stripeBytesMin, StripeClient } from './client.ts'
import type { ErasurePlan } from './plan.ts'
import { type Peek, type PlacedDisk, Truth } from './truth.ts'
import { StripeWatch } from './watch.ts'

const copies = 3
/** The client that encodes most of what it puts. */
const writer = 'e3'
const rescrubPolls = 90_000 / pollMs

export interface ErasureScenarioOptions {
  readonly context: SimContext
  readonly plan: ErasurePlan
  readonly storages: readonly RealStorageHost[]
  readonly meta: readonly string[]
  /** A bucket without a policy. */
  readonly plainBucket: string
  /** The time allowed for each step outside the faults. */
  readonly healMs: number
  readonly state: () => Peek | undefined
  /** Called at Combine commands and writers' members, so that faults hit the short steps that make or rebuild stripes. */
  readonly provoke: () => void
}

/** The chunks of an object that exists. */
interface LiveObject {
  readonly slot: Slot
  readonly chunks: readonly ChunkId[]
}

export class ErasureScenario implements StripeTargets {
  readonly watch: StripeWatch
  readonly clients: readonly ClientHost[]
  readonly #options: ErasureScenarioOptions
  readonly #random: Seeded
  readonly #disks: readonly PlacedDisk[]
  readonly #slots: readonly Slot[]
  readonly #values = new Values()
  #probe: StripeClient | undefined
  /** The scheme of the last request, or undefined for `off`. */
  #scheme: Scheme | undefined
  #policyChange: Promise<unknown> | undefined
  /** Until they are aborted, the chunks of their parts must be as safe as those of objects. */
  #hasOpenUploads = true

  constructor(options: ErasureScenarioOptions) {
    const { context, storages, plainBucket } = options
    this.#options = options
    this.#random = context.random.fork('erasure')
    this.#disks = storages.flatMap(({ disks, host, zone }) => disks.map((disk) => ({ disk, node: host.id, zone })))
    this.watch = new StripeWatch(
      () => this.#truth(),
      (node, text) => {
        context.world.note(node, text)
        options.provoke()
      },
    )
    for (const { disk } of this.#disks) {
      disk.onMember = ({ id, lease }) => {
        this.watch.sent(id, lease)
        if (this.#random.chance(0.3)) options.provoke()
      }
    }
    const owned = ['e1', 'e2'].map((name) => ({
      name,
      slots: [
        new Slot(codedBucket, `${name}-a`),
        new Slot(codedBucket, `${name}-b`),
        new Slot(plainBucket, `${name}-c`),
      ],
    }))
    owned.push({ name: writer, slots: [new Slot(codedBucket, `${writer}-a`), new Slot(codedBucket, `${writer}-b`)] })
    this.#slots = owned.flatMap(({ slots }) => slots)
    this.clients = owned.map(
      ({ name, slots }) => new ClientHost(context, name, (env) => this.#client(env, slots, name === writer)),
    )
  }

  get parityCount(): number {
    return this.#options.plan.scheme.m
  }

  #truth(): Truth | undefined {
    const peek = this.#options.state()
    return peek && new Truth(this.#disks, peek)
  }

  #client(env: Env, slots: readonly Slot[], isWriter = false): StripeClient {
    const random = this.#random.fork('client')
    let decodes = 0
    // The kernel of one process in five sometimes computes wrong parity, which must never be committed.
    const isFaulty = random.chance(0.2)
    const addProducts: typeof plainKernel.addProducts = (target, ...rest) => {
      decodes++
      plainKernel.addProducts(target, ...rest)
      if (isFaulty && client.isPutting && random.chance(0.05)) target[0] = (target[0] as number) ^ 1
    }
    const error: Env['log']['error'] = (event, fields) =>
      env.log[isFaulty && event === 'parity of a new stripe is wrong' ? 'warn' : 'error'](event, fields)
    const options = {
      env: { ...env, erasureKernel: { addProducts }, log: { ...env.log, error } },
      meta: this.#options.meta,
      random,
      copies,
      values: this.#values,
      // Chunks of one block, of one and a half, and of the default size, which are cut into members.
      chunkBytes: random.pick([undefined, 96 * 1024, limits.chunkBytesDefault]),
      scheme: this.#options.plan.scheme,
      slots,
      isWriter,
      decodes: () => decodes,
      onDegradedRead: () => this.watch.counts.degradedReads++,
    }
    const client = new StripeClient(options, {
      stripeBytesMin,
      pauseMaxMs: 300,
      ...(random.chance(0.4) && { inlineChunksMax: 2 }),
    })
    return client
  }

  /** A client that is exempt from crashes and partitions. */
  get #admin(): StripeClient {
    return (this.#probe ??= this.#client(this.#bystander(), this.#slots))
  }

  #bystander(): Env {
    const host = new SimProcess('coder')
    host.alive = true
    return this.#options.context.env(host)
  }

  #until(what: string, step: () => Promise<Problem>): Promise<void> {
    return retryUntilSolved(this.#options.context.world, { who: 'coder', what, forMs: this.#options.healMs }, step)
  }

  async #setPolicy(scheme: Scheme | undefined, afterMs = this.#options.plan.afterMs): Promise<undefined> {
    const { erasure } = this.#admin.sdk
    const { context } = this.#options
    this.#scheme = scheme
    context.world.note('coder', `policy ${scheme === undefined ? 'off' : formatScheme(scheme)}`)
    if (scheme === undefined) await erasure.off(codedBucket)
    else await erasure.set(codedBucket, formatScheme(scheme), { afterMs })
  }

  /** Creates the bucket and its first objects. Most runs also wait for a stripe, so that the faults have a target. */
  async prepare(): Promise<void> {
    const admin = this.#admin
    await this.#until('raise the cluster version', async () => void (await admin.sdk.admin.version.raise()))
    await this.#until('make the bucket', async () => {
      const exists = (await admin.sdk.buckets.list()).some(({ name }) => name === codedBucket)
      if (!exists) await admin.sdk.buckets.create(codedBucket)
      const { nodes } = await admin.sdk.admin.status()
      return nodes.length < this.#options.storages.length ? 'a storage node has yet to register' : undefined
    })
    const coded = this.#slots.filter(({ bucket, key }) => bucket === codedBucket && !key.startsWith(writer))
    await Promise.all(
      coded.map((slot) => this.#until('put', async () => ((await admin.put(slot)) ? undefined : admin.trouble))),
    )
    // Its open lease would keep deleted chunks on the disks.
    await admin.sdk.close()
    this.#probe = undefined
    await this.#until('set the policy', () => this.#setPolicy(this.#options.plan.scheme))
    await this.#writeStripes()
    if (this.#random.chance(0.3)) return
    await this.#until('convert in a quiet cluster', async () => {
      const objects = this.watch.counts.conversions > 0 ? [] : await this.#liveObjects()
      const truth = this.#truth()
      return truth === undefined ? 'no node has applied the newest entry' : this.#conversionProblem(truth, objects)
    })
  }

  /** Under faults, the cluster seldom has a disk for every member. */
  async #writeStripes(): Promise<void> {
    const client = this.#client(this.#bystander(), [], true)
    for (const slot of this.#slots.filter(({ key }) => key.startsWith(writer)))
      await this.#until('put', async () => ((await client.put(slot)) ? undefined : client.trouble))
    await client.sdk.close()
  }

  /** Turns the policy off, or on again, sometimes with a narrower scheme. One change runs at a time. */
  changePolicy(): void {
    if (this.#policyChange !== undefined) return
    const { scheme } = this.#options.plan
    const next = this.#random.pick([scheme, scheme, { k: scheme.m, m: scheme.m }])
    this.#policyChange = this.#setPolicy(this.#scheme === undefined || this.#random.chance(0.2) ? next : undefined)
      .catch((error: unknown) => {
        if (asStoreError(error, 'policy').code === 'INTERNAL') this.#options.context.fail(error)
      })
      .finally(() => {
        this.#policyChange = undefined
      })
  }

  allows(disk: ReplicaDisk, ids: readonly ChunkId[]): boolean {
    const truth = this.#truth()
    return truth !== undefined && this.watch.tolerance.allows(truth, disk, ids)
  }

  destroyed(ids: readonly ChunkId[]): void {
    const truth = this.#truth()
    this.watch.tolerance.spend(ids)
    const members = ids.filter((id) => truth?.chunk(id)?.stripe !== undefined && truth.holders(id).length === 0)
    this.watch.counts.membersDestroyed += members.length
  }

  pickMembers(): ChunkId[] {
    const truth = this.#truth()
    const stripes = this.watch.tolerance.stripeIds.flatMap((id) => truth?.stripe(id) ?? [])
    return stripes.length === 0 ? [] : this.#random.shuffle(memberIds(this.#random.pick(stripes)))
  }

  /** Sets the last policy once the faults and the clients have ended, scrubs, and waits for the stripes to come to rest. */
  async settle(): Promise<void> {
    const { scheme, endsCoded, awaitsLeases } = this.#options.plan
    await this.#policyChange
    // The leader looks for quarantined strays only while a policy or a stripe exists. This one converts nothing.
    await this.#until('set a policy', () => this.#setPolicy(scheme, endsCoded ? undefined : erasureLimits.afterMaxMs))
    if (!awaitsLeases) await this.#releaseLeases()
    await this.#until('open all disks', async () => this.#disks.find(({ disk }) => !disk.isOpen)?.node)
    const scrubs = this.#disks.map(({ disk, node }) => ({ node, isOver: disk.beginScrub() }))
    await this.#until('scrub all disks', async () => scrubs.find(({ isOver }) => !isOver())?.node)
    for (const { disk } of this.#disks) disk.checkScrubbed()
    if (!endsCoded) {
      const holder = (): Problem => this.#disks.find(({ disk }) => disk.quarantinedIds().length > 0)?.node
      await this.#until('delete quarantined replicas', async () => holder())
      await this.#until('turn the policy off', () => this.#setPolicy(undefined))
    }
    await this.#awaitRest()
  }

  async #releaseLeases(): Promise<void> {
    const { clock, net } = this.#bystander()
    const caller = new MetaCaller({ clock, net, random: this.#random, meta: this.#options.meta })
    const truth = this.#truth()
    const open = this.watch.formerLeases.filter((id) => truth?.isOpen(id) !== false)
    await Promise.all(open.map((id) => caller.ask(metaMethods.releaseLease, { id })))
  }

  async #liveObjects(): Promise<LiveObject[]> {
    const objects = await Promise.all(
      this.#slots.map(async (slot) => {
        try {
          const { chunks } = await this.#admin.sdk.stat(slot.bucket, slot.key)
          return [{ slot, chunks: chunks.flatMap(({ id }) => parseChunkId(id) ?? []) }]
        } catch (error) {
          if (asStoreError(error, 'stat').code === 'NOT_FOUND') return []
          throw error
        }
      }),
    )
    return objects.flat()
  }

  /** An object that shares its chunks with the bucket without a policy may stay replicated. */
  #conversionProblem(truth: Truth, objects: readonly LiveObject[]): Problem {
    const shared = new Set(objects.flatMap(({ slot, chunks }) => (slot.bucket === codedBucket ? [] : chunks)))
    return firstProblem(objects, ({ slot, chunks }) => {
      if (chunks.some((id) => shared.has(id))) return undefined
      const problem = conversionProblem(truth, chunks, this.#options.plan.scheme)
      return problem && `${slot.key}: ${problem}`
    })
  }

  #restProblem(objects: readonly LiveObject[]): Problem {
    const truth = this.#truth()
    if (truth === undefined) return 'no node has applied the newest entry'
    const { endsCoded } = this.#options.plan
    const { tolerance } = this.watch
    for (const { disk } of this.#disks) disk.noteHealed()
    const live = new Set(objects.flatMap(({ chunks }) => chunks))
    const isInPart = (id: ChunkId): boolean => this.#hasOpenUploads && Boolean(truth.chunk(id)?.references)
    checkTotals(truth, codedBucket, tolerance.stripeIds)
    return (
      (endsCoded ? this.#conversionProblem(truth, objects) : undefined) ??
      firstProblem([...new Set([...live, ...tolerance.memberIds])], (id) =>
        leakProblem(truth, id, live.has(id) || isInPart(id)),
      ) ??
      firstProblem(tolerance.stripeIds, (id) => {
        const stripe = truth.stripe(id)
        return stripe && (endsCoded ? stripeProblem(truth, id, stripe) : `stripe ${id} outlives the policy`)
      })
    )
  }

  async #awaitRest(): Promise<readonly LiveObject[]> {
    const admin = this.#admin
    let objects: readonly LiveObject[] = []
    let polls = 0
    await this.#until('stripes come to rest', async () => {
      // A write without an answer may still take effect, so the objects are listed again now and then.
      if (polls++ % 8 === 0) objects = await this.#liveObjects()
      // A put that lands after its lease's sweep is found after the next scrub pass, which a busy disk drags out.
      if (polls === rescrubPolls) for (const { disk } of this.#disks) if (disk.isOpen) disk.beginScrub()
      const problem = this.#restProblem(objects)
      if (problem !== undefined) return problem
      const { chunks } = await admin.sdk.admin.status()
      const isHealthy = chunks.lost === 0 && chunks.full === chunks.total
      return isHealthy ? undefined : `the status counts ${JSON.stringify(chunks)}`
    })
    return objects
  }

  async #abortUploads(): Promise<undefined> {
    const { uploads } = this.#admin.sdk
    for (const upload of (await uploads.list(codedBucket)).entries) await uploads.abort(upload)
    this.#hasOpenUploads = false
  }

  /** The last checks. They end with storage nodes stopped. */
  async verify(): Promise<void> {
    await this.#until('abort the open uploads', () => this.#abortUploads())
    const objects = await this.#awaitRest()
    const truth = this.#truth()
    const survived = this.#options.plan.disksPerNode === undefined ? this.parityCount : 1
    const stopped = this.#random.shuffle(this.#options.storages).slice(0, survived)
    const isBeyondReplicas = (id: ChunkId): boolean =>
      truth?.chunk(id)?.stripe === undefined &&
      this.#disks.every(({ disk, node }) => !disk.intact(id) || stopped.some(({ host }) => host.id === node))
    // An object with replicated chunks tolerates fewer failures than m, so it is read first.
    const fragile = new Set(objects.filter(({ chunks }) => chunks.some(isBeyondReplicas)).map(({ slot }) => slot))
    await this.#readAll([...fragile], 'in a healthy cluster')
    for (const storage of stopped) storage.crash()
    const others = this.#slots.filter((slot) => !fragile.has(slot))
    await this.#readAll(others, `without ${stopped.map(({ host }) => host.id).join(' and ')}`)
  }

  async #readAll(slots: readonly Slot[], when: string): Promise<void> {
    const admin = this.#admin
    for (const slot of slots) {
      if (!(await admin.read(slot, false))) throw new Error(`${slot.key} cannot be read ${when}: ${admin.trouble}`)
    }
  }
}

function firstProblem<T>(items: readonly T[], problemOf: (item: T) => Problem): Problem {
  for (const item of items) {
    const problem = problemOf(item)
    if (problem !== undefined) return problem
  }
  return undefined
}
