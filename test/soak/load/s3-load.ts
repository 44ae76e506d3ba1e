/** The S3 clients of a soak. Each has keys of its own and sends one request at a time, so every result is known. */

import { DeleteObjectCommand } from '@aws-sdk/client-s3'
import type { Prng } from '../../../src/base/prng.ts'
import { contentOf } from '../../../src/drills/content.ts'
import { s3Failure } from '../../support/s3/requests.ts'
import { deleteMarker } from '../checks/object-model.ts'
import { floatingAddress } from '../sites.ts'
import { CheckedBucket, expiringPrefix, keptPrefix, lockedKey } from './buckets.ts'
import { type Gateway, partBytes } from './gateway.ts'
import type { Journal } from './journal.ts'

const KiB = 1024
const plainClients = 2
/** The keys of each client. With the sizes below, they hold about 30 MiB in all. */
const keyCounts = { plain: 24, large: 1, versioned: 8, expiring: 8, cold: 8 }
const versionsMax = 4
const periodMs = 600
const probePeriodMs = 1000
/** Of each client. */
const bytesPerMs = 2000
const coldBytes = 300 * KiB
/** The stripe of this object goes through every fault. */
export const coldCodedBytes: number = 2048 * KiB
/** Bytes that are this far into a cold object identify it on a disk. */
const sampleOffset = 70 * KiB

export class S3Load {
  readonly plain: CheckedBucket
  readonly versioned: CheckedBucket
  /** A few bytes of each object that is written once and never read during the run, like an archive. */
  readonly coldSamples: Uint8Array[] = []
  readonly #gateways: readonly Gateway[]
  readonly #journal: Journal
  readonly #random: Prng
  /** When each gateway last stored a probe. */
  readonly #probedMs = new Map<Gateway, number>()

  constructor(gateways: readonly Gateway[], journal: Journal, random: Prng) {
    this.plain = new CheckedBucket('plain', journal)
    this.versioned = new CheckedBucket('versioned', journal)
    this.#gateways = gateways
    this.#journal = journal
    this.#random = random
  }

  /** Writes the objects that must last for the whole run. */
  async prepare(): Promise<void> {
    const [gateway, random] = [this.#gateways[0]!, this.#random]
    for (let number = 0; number < keyCounts.cold; number++) {
      const bytes = contentOf(random.next(), coldBytes)
      await this.plain.put(gateway, `${keptPrefix}cold/${number}`, bytes)
      this.coldSamples.push(bytes.slice(sampleOffset, sampleOffset + 32))
    }
    await this.plain.put(gateway, `${keptPrefix}cold/coded`, contentOf(random.next(), coldCodedBytes))
    const ObjectLockRetainUntilDate = new Date(Date.now() + 365 * 86_400_000)
    const lock = { ObjectLockMode: 'COMPLIANCE', ObjectLockRetainUntilDate } as const
    await this.versioned.put(gateway, lockedKey, contentOf(random.next(), coldBytes), lock)
    await this.versioned.put(gateway, lockedKey, contentOf(random.next(), KiB))
  }

  /** True if each gateway has stored an object since then. */
  servesSince(timeMs: number): boolean {
    return this.#gateways.every((gateway) => (this.#probedMs.get(gateway) ?? 0) > timeMs)
  }

  /** Resolves when the signal has aborted and no request is pending. */
  async run(signal: AbortSignal): Promise<void> {
    const client = (name: string, step: (random: Prng, name: string) => Promise<number>): Promise<void> => {
      const random = this.#random.fork(name)
      return this.#journal.repeatPaced(name, signal, () => step(random, name))
    }
    const probe = (gateway: Gateway): Promise<void> => {
      const name = `probe-${gateway.name}`
      const random = this.#random.fork(name)
      return this.#journal.repeat(name, signal, () => this.#probe(gateway, random, name))
    }
    await Promise.all([
      ...this.#gateways.map(probe),
      ...Array.from({ length: plainClients }, (_, at) => client(`plain-${at}`, this.#plainStep.bind(this))),
      client('versions', this.#versionStep.bind(this)),
      client('noncurrent', this.#noncurrentStep.bind(this)),
    ])
  }

  /** Tries to delete the locked version, which must be refused. */
  async checkLock(gateway: Gateway): Promise<void> {
    const VersionId = (await this.versioned.list(gateway, lockedKey)).get(lockedKey)?.at(-1)?.id
    const command = new DeleteObjectCommand({ Bucket: this.versioned.name, Key: lockedKey, VersionId })
    const refusal = await s3Failure(gateway.s3.send(command))
    if (!refusal.startsWith('403')) throw new Error(`the delete of the locked version ended with ${refusal}`)
  }

  /** Like a load balancer, it avoids a gateway whose probes have stopped. */
  #pick(random: Prng): Gateway {
    const isReady = (one: Gateway): boolean => (this.#probedMs.get(one) ?? 0) > Date.now() - 2 * this.#periodOf(one)
    const ready = this.#gateways.filter(isReady)
    const gateways = ready.length > 0 ? ready : this.#gateways
    return gateways[random.below(gateways.length)]!
  }

  /** Puts small objects that expire, all through one gateway. The gaps between all probes are the outage of S3. */
  async #probe(gateway: Gateway, random: Prng, name: string): Promise<number> {
    const prefix = `${expiringPrefix}${name}/`
    await this.plain.put(gateway, `${prefix}${Date.now()}`, contentOf(random.next(), 1 + random.below(8 * KiB)))
    this.#probedMs.set(gateway, Date.now())
    this.#journal.successes.s3.push(Date.now())
    if (gateway.name === floatingAddress) this.#journal.successes.address.push(Date.now())
    if (random.chance(0.1)) await this.plain.list(gateway, prefix)
    return this.#periodOf(gateway)
  }

  /** Probes are most of the requests, so a slow host gets fewer. Those of the floating address still measure each outage. */
  #periodOf({ name }: Gateway): number {
    return probePeriodMs * (name === floatingAddress ? 1 : this.#journal.pace.slowdown)
  }

  async #plainStep(random: Prng, name: string): Promise<number> {
    const [gateway, prefix, dice] = [this.#pick(random), `${keptPrefix}${name}/`, random.below(100)]
    const isLarge = random.chance(0.2)
    const key = `${prefix}${isLarge ? `large-${random.below(keyCounts.large)}` : random.below(keyCounts.plain)}`
    if (dice < 55) {
      const [least, range] = isLarge ? [3072 * KiB, partBytes] : [0, [KiB, 64 * KiB, 2048 * KiB][random.below(3)]!]
      const bytes = contentOf(random.next(), least + random.below(range))
      await this.plain.put(gateway, key, bytes)
      return Math.max(periodMs, bytes.length / bytesPerMs)
    }
    if (dice < 80) await this.plain.get(gateway, key)
    else if (dice < 93) await this.plain.delete(gateway, key)
    else if (dice < 98) await this.plain.list(gateway, prefix)
    else {
      await gateway.upload('plain', `${prefix}abandoned`, contentOf(random.next(), 256 * KiB))
      this.#journal.count('abandoned uploads', 256 * KiB)
    }
    return periodMs
  }

  async #versionStep(random: Prng, name: string): Promise<number> {
    const [gateway, key] = [this.#pick(random), `${keptPrefix}${name}/${random.below(keyCounts.versioned)}`]
    const versions = (await this.versioned.list(gateway, key)).get(key) ?? []
    const some = versions[random.below(versions.length)]
    const canGrow = versions.length < versionsMax && versions[0]?.etag !== deleteMarker
    if (some !== undefined && this.versioned.model.settled(key) !== undefined)
      await this.versioned.getVersion(gateway, key, some)
    if (!canGrow) await this.versioned.delete(gateway, key, some)
    else if (random.chance(0.2)) await this.versioned.delete(gateway, key)
    else await this.versioned.put(gateway, key, contentOf(random.next(), KiB + random.below(256 * KiB)))
    return 3 * periodMs
  }

  /** Replaces versions, which the lifecycle rule then removes. */
  async #noncurrentStep(random: Prng, name: string): Promise<number> {
    const [gateway, prefix] = [this.#pick(random), `${expiringPrefix}${name}/`]
    await this.versioned.list(gateway, prefix)
    const bytes = contentOf(random.next(), KiB + random.below(128 * KiB))
    await this.versioned.put(gateway, `${prefix}${random.below(keyCounts.expiring)}`, bytes)
    if (random.chance(0.1)) await this.checkLock(gateway)
    return 4 * periodMs
  }
}
