/** Random concurrent use of a volume under faults, compared with byte arrays. HOLDFAST_SEED=N tries other seeds. */

import { expect } from 'chai'
import { isStoreError } from '../../../src/model/errors.ts'
import type { Volume } from '../../../src/sdk/api/volume-types.ts'
import { ByteModel, type Check } from './byte-model.ts'
import type { Fate } from './memory-store.ts'
import { type Client, type Rig, simulate, tiny, volumeBytes } from './rig.ts'

const seeds = 10
const firstSeed = (Number(process.env['HOLDFAST_SEED'] ?? 1) - 1) * seeds + 1
const attachments = 4
const workers = 4
const stepsPerWorker = 60
const idleMs = 400
const smallPages = { pageBytes: 64, readsBeforeSums: 1, dataCacheBytes: 2048 }
const unknownFates: readonly Fate[] = ['lost-request', 'lost-reply', 'late']

/** One client's use of the volume. */
class Workload {
  readonly #rig: Rig
  readonly #volume: Volume
  readonly #model: ByteModel
  readonly #lengthMax: number
  readonly #flushShare: number
  readonly #trimShare: number
  /** The error codes that the faults explain. */
  readonly expected: Set<string> = new Set()

  constructor(rig: Rig, volume: Volume, model: ByteModel) {
    this.#rig = rig
    this.#volume = volume
    this.#model = model
    this.#lengthMax = rig.random.pick([40, 400, 5000])
    this.#flushShare = rig.random.pick([0.03, 0.3])
    this.#trimShare = rig.random.pick([0, 0, 0.7])
  }

  async run(): Promise<void> {
    const { random } = this.#rig
    for (let step = 0; step < stepsPerWorker; step++) {
      await this.#step().catch((error: unknown) => {
        if (!isStoreError(error) || !this.expected.has(error.code)) throw error
      })
      if (random.chance(0.5)) await this.#rig.sleep(random.chance(0.01) ? 2 * idleMs : random.between(0, 5))
    }
  }

  async #step(): Promise<void> {
    const { random } = this.#rig
    if (random.chance(this.#flushShare)) {
      const flushed = this.#model.beginFlush()
      await this.#volume.flush()
      return flushed()
    }
    const kind = random.chance(this.#trimShare)
      ? 'trim'
      : random.pick(['write', 'write', 'write', 'write', 'trim', 'read', 'read', 'extents'])
    const offset = random.below(volumeBytes)
    const isLong = kind !== 'write' && random.chance(0.2)
    const length = 1 + random.below(Math.min(isLong ? volumeBytes : this.#lengthMax, volumeBytes - offset))
    if (kind === 'write' || kind === 'trim') return this.#change(offset, length, kind === 'trim')
    const check = this.#model.since('accepted')
    if (kind === 'extents') return checkExtents(this.#volume, offset, length, check)
    const found = await this.#volume.read(offset, length)
    expect(found.length).to.equal(length)
    check(offset, found)
  }

  async #change(offset: number, length: number, isTrim: boolean): Promise<void> {
    const bytes = new Uint8Array(length)
    // No write has a zero, so a byte is zero exactly in a hole.
    if (!isTrim) for (let at = 0; at < length; at++) bytes[at] = 1 + this.#rig.random.below(255)
    const change = this.#model.begin(offset, bytes)
    if (change === undefined) return
    const reused = bytes.slice()
    try {
      await (isTrim ? this.#volume.trim(offset, length) : this.#volume.write(offset, reused))
      this.#model.accept(change)
      reused.fill(0)
    } catch (error) {
      change.state = 'refused'
      throw error
    }
  }
}

async function checkExtents(volume: Volume, offset: number, length: number, check: Check): Promise<void> {
  const found = new Uint8Array(length)
  let end = offset
  for (const extent of await volume.extents(offset, length)) {
    expect(extent.offset).to.equal(end)
    end += extent.length
    found.fill(Number(extent.isData), extent.offset - offset, end - offset)
  }
  expect(end).to.equal(offset + length)
  check(offset, found, (isData, allowed) => (isData === 1) === (allowed !== 0))
}

/** Takes a snapshot with slow commits, so that merges of the source fall into it. */
async function checkSnapshot(rig: Rig, model: ByteModel): Promise<void> {
  const { volumes, port } = rig.client()
  port.delayMs = () => rig.random.between(0, 20)
  await rig.sleep(rig.random.between(0, 200))
  const check = model.since('durable')
  await volumes.snapshot('v', 's')
  check(0, await rig.stored('v@s'))
  await volumes.delete('v@s')
}

async function limitSpace(rig: Rig, workload: Workload): Promise<void> {
  workload.expected.add('QUOTA_EXCEEDED').add('NO_SPACE')
  await rig.sleep(rig.random.between(0, 200))
  const { capacityBytes } = rig.store
  rig.store.reserveBytes = tiny.spillBytes
  if (rig.random.chance(0.2)) rig.store.isFull = true
  else if (rig.random.chance(0.4)) rig.store.capacityBytes = rig.store.usedBytes
  else rig.store.quotaBytes = rig.random.pick([1, rig.store.bytes])
  await rig.sleep(rig.random.between(0, 4 * idleMs))
  rig.store.capacityBytes = capacityBytes
  rig.store.isFull = false
  rig.store.quotaBytes = Number.POSITIVE_INFINITY
}

/** Makes commits slow or uncertain. At one of them the client crashes, or pauses until it is replaced. */
function addFaults(rig: Rig, client: Client, workload: Workload): Promise<void> {
  const { random } = rig
  const unknownShare = random.pick([0, 0.15])
  let commitsLeft = 1 + random.below(60)
  client.port.delayMs = () => (random.chance(0.05) ? random.between(0, 40) : 0)
  return new Promise((stopped) => {
    client.port.fate = () => {
      if (--commitsLeft !== 0) return random.chance(unknownShare) ? random.pick(unknownFates) : 'done'
      workload.expected.add('FENCED')
      if (random.chance(0.7)) client.crash()
      else client.host.paused = true
      stopped()
      return random.pick(['done', ...unknownFates])
    }
  })
}

/** The size of one layer for each region with this content. A header and an extent take 12 bytes each. */
function liveBytes(content: Uint8Array): number {
  const starts = content.filter((value, at) => value !== 0 && (at % tiny.regionBytes === 0 || content[at - 1] === 0))
  return content.filter((value) => value !== 0).length + 12 * starts.length + 12 * (volumeBytes / tiny.regionBytes)
}

async function scenario(rig: Rig): Promise<void> {
  const { random } = rig
  await rig.client().volumes.create('v', { size: volumeBytes })
  let model = new ByteModel(new Uint8Array(volumeBytes))
  let previous: Client | undefined
  for (let attachment = 1; attachment <= attachments; attachment++) {
    const client = rig.client({
      ...smallPages,
      idleMs,
      logRecords: random.pick([3, 16]),
      indexCacheBytes: random.pick([1, 1e5, 1e6]),
    })
    // Without a report, merges go in steps.
    rig.store.reportsSpace = attachment === attachments || random.chance(0.5)
    const check = model.since('durable')
    const volume = await client.volumes.open('v', { takeOver: true })
    if (previous !== undefined) rig.world.resume(previous.host)
    previous = client
    const content = await volume.read(0, volumeBytes)
    check(0, content)
    model = new ByteModel(content)
    const workload = new Workload(rig, volume, model)
    const stops = attachment < attachments ? [addFaults(rig, client, workload)] : []
    const meanwhile = random.chance(0.6) ? checkSnapshot(rig, model) : limitSpace(rig, workload)
    const work = Promise.all(Array.from({ length: workers }, () => workload.run()))
    await Promise.all([meanwhile, Promise.race([work, ...stops])])
    workload.expected.add('FENCED')
    if (attachment === attachments) await checkEnd(rig, volume, model)
  }
}

async function checkEnd(rig: Rig, volume: Volume, model: ByteModel): Promise<void> {
  const isIdle = rig.random.chance(0.5)
  if (isIdle) await rig.sleep(8 * idleMs)
  else await volume.close()
  const { bytes } = rig.store
  expect(rig.sizes('log'), 'log records').to.deep.equal([])
  const content = await rig.stored()
  model.since('accepted')(0, content)
  expect(bytes, 'stored bytes').to.be.at.most((isIdle ? 1.25 : 2) * liveBytes(content))
  const unexplained = rig.warnings.filter((text) => !/no reply|over the quota|disks are full/.test(text))
  expect(unexplained).to.deep.equal([])
}

describe('a volume under concurrent use, crashes, takeovers, lost replies, quotas and snapshots', () => {
  for (let seed = firstSeed; seed < firstSeed + seeds; seed++) {
    it(`holds what was written, and frees the rest (seed ${seed})`, () => simulate(scenario, seed))
  }
})
