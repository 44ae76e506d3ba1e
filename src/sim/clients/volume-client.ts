/**
 * A simulated client of one block volume. It runs the real engine with tiny sizes, so that a short run has spills and merges.
 * Writes and trims go one at a time, while flushes, reads and snapshots run beside them. Every start takes the volume over,
 * except after a planned restart.
 */

import { type ErrorCode, isStoreError } from '../../model/errors.ts'
import type { Volume } from '../../sdk/api/volume-types.ts'
import type { VolumeTuning } from '../../sdk/volumes/engine/tuning.ts'
import { volumeBytes, type VolumeLedger } from '../check/volume-ledger.ts'
import type { Seeded } from '../world/seed.ts'
import { StoreWorker, type StoreWorkerOptions } from './store-worker.ts'

const KiB = 1024
const backgroundMax = 4
/** A filesystem would take these as damage, and no simulated fault justifies them. */
const fatalCodes: readonly ErrorCode[] = ['INTERNAL', 'CORRUPT', 'NOT_FOUND', 'INVALID_ARGUMENT', 'FENCED']
const failed = Symbol('failed')

export interface VolumeClientOptions extends StoreWorkerOptions {
  readonly ledger: VolumeLedger
  /** The probability of a pause after a step. */
  readonly pauseRate?: number
}

export function drawTuning(random: Seeded): VolumeTuning {
  return {
    regionBytes: random.pick([16, 64, 256]) * KiB,
    spillBytes: random.pick([2, 8, 32]) * KiB,
    memoryBytes: random.pick([64, 512]) * KiB,
    dirtyRegions: 4096,
    indexCacheBytes: random.pick([1, 1024]) * KiB,
    logBytes: random.pick([16, 256]) * KiB,
    logRecords: random.pick([3, 12, 50]),
    idleMs: random.pick([100, 2000]),
    dataCacheBytes: random.pick([1, 4, 64]) * KiB,
    sumCacheBytes: random.pick([2, 256]) * KiB,
    readsBeforeSums: 1,
    readAheadBytes: random.pick([2, 16]) * KiB,
    pageBytes: random.pick([32, 64]),
  }
}

export class VolumeClient extends StoreWorker<VolumeClientOptions> {
  /** The handle whose content matches the ledger. Undefined if the volume must be opened again. */
  #volume: Volume | undefined
  readonly #background = new Set<Promise<void>>()
  /** A failed check of a background call. */
  #violation: Error | undefined

  constructor(options: VolumeClientOptions) {
    super(options, drawTuning(options.random))
  }

  /** Raises the cluster version if necessary. False if the cluster is not ready yet. */
  async create(): Promise<boolean> {
    const { ledger, copies } = this.options
    const made = await this.attempt('create the volume', async () => {
      await this.store.admin.version.raise()
      return this.store.volumes.create(ledger.name, { size: volumeBytes, replicas: copies })
    })
    return !isStoreError(made) || made.code === 'ALREADY_EXISTS'
  }

  async run(): Promise<void> {
    while (!this.stopped) {
      if (this.#volume === undefined) await this.takeOver()
      else await this.#step(this.#volume)
      if (this.#violation !== undefined) throw this.#violation
      if (this.#volume === undefined || this.options.random.chance(this.options.pauseRate ?? 0.25)) await this.pause()
    }
    if (this.#volume !== undefined) await this.#detach(this.#volume)
    await this.#settle()
    await this.close()
  }

  close(): Promise<void> {
    return this.store.close()
  }

  /** Opens the volume and checks all of it. An earlier handle may still be committing. False if a call failed. */
  takeOver(): Promise<boolean> {
    return this.#open(true)
  }

  async #open(takeOver: boolean): Promise<boolean> {
    const { ledger, random } = this.options
    this.#volume = undefined
    const mode = random.chance(0.2) ? 'write-through' : 'write-back'
    const volume = await this.#call('open', () => this.store.volumes.open(ledger.name, { mode, takeOver }))
    if (volume === failed) return false
    // A flush of the earlier handle counts even if it is answered after the takeover.
    await this.#settle()
    const bytes = await this.#call('read all', () => volume.read(0, volumeBytes))
    if (bytes === failed) return false
    ledger.recover(bytes)
    this.#volume = volume
    return true
  }

  async #step(volume: Volume): Promise<void> {
    const dice = this.options.random.unit()
    if (dice < 0.55) await this.#change(volume, dice < 0.08)
    else if (dice < 0.7) await this.#start(this.#flush(volume))
    else if (dice < 0.74) await this.#scan(volume)
    else if (dice < 0.78) await this.#start(this.#readScattered(volume))
    else if (dice < 0.93) await this.#start(this.#read(volume))
    else if (dice < 0.945) await this.#restart(volume)
    else if (dice < 0.975) await this.#start(this.#checkHoles(volume))
    else if (dice < 0.985) await this.#start(this.#snapshot())
    else if (dice < 0.992) await this.#detach(volume)
    else this.#volume = undefined
  }

  /** Lets `work` run in the background, or waits for it. */
  async #start(work: Promise<void>): Promise<void> {
    const task: Promise<void> = work
      .catch((error: unknown) => {
        this.#violation ??= error instanceof Error ? error : new Error(String(error))
      })
      .finally(() => this.#background.delete(task))
    this.#background.add(task)
    if (this.#background.size > backgroundMax || this.options.random.chance(0.3)) await task
  }

  async #settle(): Promise<void> {
    await Promise.all(this.#background)
    if (this.#violation !== undefined) throw this.#violation
  }

  /** Runs one call. Any failure but an internal error is legal on a handle that this client has given up. */
  async #call<T>(what: string, call: () => Promise<T>, on?: Volume): Promise<T | typeof failed> {
    const result = await this.attempt(what, call)
    if (!isStoreError(result)) return result
    const { code, message } = result
    this.options.env.log.debug('failed', { what, code, reason: message })
    const isFatal = fatalCodes.includes(code) || result.details.reason === 'attached'
    if (isFatal && (on === undefined || on === this.#volume)) {
      throw new Error(`volume ${this.options.ledger.name}, ${what}: ${code} ${message}`)
    }
    return failed
  }

  /** Mostly short and unaligned. Half of the ranges are in the first eighth, so that they overlap often. */
  #range(): { readonly offset: number; readonly length: number } {
    const { random } = this.options
    const offset = random.below(random.chance(0.5) ? volumeBytes / 8 : volumeBytes)
    return { offset, length: Math.min(volumeBytes - offset, 1 + random.below(random.chance(0.9) ? 3000 : 40_000)) }
  }

  async #change(volume: Volume, isTrim: boolean, { offset, length } = this.#range()): Promise<void> {
    const { ledger, random } = this.options
    const bytes = isTrim ? new Uint8Array(length) : random.bytes(length)
    const write = ledger.begin(offset, bytes)
    const send = (): Promise<void> => (isTrim ? volume.trim(offset, length) : volume.write(offset, bytes))
    if ((await this.#call('write', send, volume)) === failed) {
      // It may or may not have been applied. Opening the volume again finds out.
      this.#volume = undefined
      return
    }
    // The engine must have made its own copy.
    bytes.fill(0xee)
    ledger.accepted = write
    if (volume.mode === 'write-through') ledger.noteFlushed(write)
  }

  async #flush(volume: Volume): Promise<void> {
    const { ledger } = this.options
    const { accepted } = ledger
    if ((await this.#call('flush', () => volume.flush(), volume)) !== failed) ledger.noteFlushed(accepted)
  }

  async #detach(volume: Volume): Promise<void> {
    const { ledger } = this.options
    await this.#settle()
    if ((await this.#call('close', () => volume.close(), volume)) !== failed) ledger.noteFlushed(ledger.accepted)
    this.#volume = undefined
  }

  /**
   * Stops as a gateway does: it detaches beside running requests, and still merges while its successor attaches. The
   * successor needs no takeover, and must find every accepted write.
   */
  async #restart(volume: Volume): Promise<void> {
    const { ledger } = this.options
    if ((await this.#call('detach', () => volume.detach(), volume)) === failed) return
    ledger.noteFlushed(ledger.accepted)
    this.#volume = undefined
    await Promise.all([this.#call('close', () => volume.close(), volume), this.#open(false)])
  }

  /** Sequential reads, with writes and trims into what is being read ahead. */
  async #scan(volume: Volume): Promise<void> {
    const { random } = this.options
    const length = 1 + random.below(1000)
    let { offset } = this.#range()
    for (let left = 12; left > 0 && offset + 3 * length <= volumeBytes && volume === this.#volume; left--) {
      await this.#start(this.#read(volume, { offset, length }))
      offset += length
      const ahead = { offset: offset + random.below(length), length }
      if (random.chance(0.15)) await this.#change(volume, random.chance(0.2), ahead)
    }
  }

  /** Enough small reads of one area that its layers' page checksums are loaded and used. */
  async #readScattered(volume: Volume): Promise<void> {
    const { random } = this.options
    const areaBytes = 8 * KiB
    const start = Math.min(this.#range().offset, volumeBytes - 2 * areaBytes)
    for (let left = 32; left > 0 && volume === this.#volume; left--) {
      await this.#read(volume, { offset: start + random.below(areaBytes), length: 1 + random.below(300) })
    }
  }

  async #read(volume: Volume, { offset, length } = this.#range()): Promise<void> {
    const { ledger } = this.options
    const { accepted } = ledger
    const bytes = await this.#call('read', () => volume.read(offset, length), volume)
    if (bytes === failed) return
    if (bytes.length !== length)
      throw new Error(`volume ${ledger.name}: a read of ${length} bytes gave ${bytes.length}`)
    ledger.check('read', offset, bytes, accepted)
  }

  async #checkHoles(volume: Volume): Promise<void> {
    const { ledger } = this.options
    const { accepted } = ledger
    const extents = await this.#call('map', () => volume.extents(0, volumeBytes), volume)
    for (const { offset, length, isData } of extents === failed ? [] : extents) {
      if (!isData) ledger.check('hole', offset, new Uint8Array(length), accepted)
    }
  }

  /** A snapshot has every write that was flushed before it. */
  async #snapshot(): Promise<void> {
    const { ledger } = this.options
    const { volumes } = this.store
    const { flushed } = ledger
    // It may fail in any way that a lapsed hold causes.
    const made = await this.attempt('snapshot', () => volumes.snapshot(ledger.name, `s${++ledger.snapshots}`))
    if (isStoreError(made)) return
    const snapshot = await this.#call('open a snapshot', () => volumes.open(made.name))
    if (snapshot === failed) return
    const bytes = await this.#call('read a snapshot', () => snapshot.read(0, volumeBytes))
    if (bytes !== failed) ledger.check(`snapshot ${made.name}`, 0, bytes, flushed)
    await this.#call('close a snapshot', () => snapshot.close())
    await this.attempt('delete a snapshot', () => volumes.delete(made.name))
  }
}
