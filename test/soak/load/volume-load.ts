/** The volume clients of a soak. One writes, trims, flushes and reads, while the other makes and removes snapshots. */

import { setTimeout as delay } from 'node:timers/promises'
import type { Prng } from '../../../src/base/prng.ts'
import { contentOf } from '../../../src/drills/content.ts'
import { VolumeModel } from '../checks/volume-model.ts'
import { eventually, type Server, type Sites } from '../sites.ts'
import type { Journal } from './journal.ts'
import { usedBytes, Volume, volumeName } from './volume.ts'

const blockBytes = 4096
const periodMs = 125
const flushEvery = 6
const snapshotEveryMs = 30_000
const exitCodeNotFound = 3

export class VolumeLoad {
  readonly #model = new VolumeModel(usedBytes)
  readonly #sites: Sites
  readonly #journal: Journal
  readonly #random: Prng
  #volume: Volume | undefined
  #hasCrashed = false
  #steps = 0
  #snapshots = 0
  /** The model of the snapshot that is being made. It may get any write until its command ends. */
  #forming: VolumeModel | undefined
  #snapshot: { readonly name: string; readonly model: VolumeModel } | undefined
  /** The snapshots to remove. A command that failed may have left one. */
  readonly #obsolete = new Set<string>()

  constructor(sites: Sites, journal: Journal, random: Prng) {
    this.#sites = sites
    this.#journal = journal
    this.#random = random
  }

  async prepare(): Promise<void> {
    await this.#sites.run(`volume create ${volumeName} --size 2GiB`)
    await this.#sites.startNbd()
  }

  /** Resolves when the signal has aborted and no request is pending. */
  async run(signal: AbortSignal): Promise<void> {
    const writing = this.#journal.repeatPaced('volume', signal, () => this.#step())
    await delay(snapshotEveryMs / 10)
    await Promise.all([writing, this.#journal.repeat('snapshots', signal, () => this.#replaceSnapshot())])
  }

  /** Call it when the gateway is killed. Only then may unflushed writes be lost. */
  crashed(): void {
    this.#hasCrashed = true
  }

  /** Flushes, and stops the gateway. */
  async close(): Promise<void> {
    await this.#flush(await this.#connected())
    await this.#stopGateway()
  }

  /** After `close`, reads the whole volume and its snapshot through a new gateway, which has nothing cached. */
  async verify(servers: readonly Server[]): Promise<void> {
    await this.#sites.startNbd([], servers)
    try {
      this.#journal.find(volumeName, this.#model.check(0, await Volume.readAll(this.#sites.nbdSocket, volumeName)))
      await this.#checkSnapshot()
    } finally {
      await this.#stopGateway()
    }
  }

  async #stopGateway(): Promise<void> {
    const { nbd, signal } = this.#sites
    for (const { pid } of nbd.processes) process.kill(pid, 'SIGTERM')
    await eventually('the NBD gateway has stopped', signal, () => {
      if (nbd.processes.length > 0) throw new Error('it still runs')
    })
  }

  async #connected(): Promise<Volume> {
    if (this.#volume?.isOpen !== true) this.#volume = await Volume.open(this.#sites.nbdSocket, volumeName)
    if (this.#hasCrashed) {
      const image = await this.#volume.call('read', 0, usedBytes)
      this.#journal.find('the volume after a crash', this.#model.recover(image))
      this.#hasCrashed = false
    }
    return this.#volume
  }

  async #flush(volume: Volume): Promise<void> {
    await volume.call('flush')
    this.#model.flush()
    this.#journal.count('volume flushes')
    this.#journal.successes.volume.push(Date.now())
  }

  async #step(): Promise<number> {
    const [volume, random] = [await this.#connected(), this.#random]
    const length = blockBytes * (1 + random.below(random.chance(0.5) ? 4 : 256))
    const offset = blockBytes * random.below((usedBytes - length) / blockBytes + 1)
    const dice = random.below(100)
    if (++this.#steps % flushEvery === 0) await this.#flush(volume)
    else if (dice < 30) {
      this.#journal.find(volumeName, this.#model.check(offset, await volume.call('read', offset, length)))
      this.#journal.count('volume reads')
    } else {
      const isTrim = dice < 40
      const data = isTrim ? Buffer.alloc(length) : Buffer.from(contentOf(random.next(), length))
      for (const model of [this.#model, this.#forming]) model?.write(offset, data)
      await (isTrim ? volume.call('trim', offset, length) : volume.call('write', offset, length, { data }))
      this.#journal.count(isTrim ? 'volume trims' : 'volume writes', isTrim ? 0 : length)
    }
    return periodMs
  }

  async #checkSnapshot(): Promise<void> {
    if (this.#snapshot === undefined) return
    const { name, model } = this.#snapshot
    this.#journal.find(name, model.recover(await Volume.readAll(this.#sites.nbdSocket, name)))
  }

  /** The old snapshot is read only now, after the volume has overwritten and merged what they shared. */
  async #replaceSnapshot(): Promise<number> {
    await this.#checkSnapshot()
    this.#snapshot = undefined
    for (const name of this.#obsolete) {
      await this.#sites.run(`volume rm ${name} --force`).catch((error: { code?: number }) => {
        if (error.code !== exitCodeNotFound) throw error
      })
      this.#obsolete.delete(name)
    }
    const name = `${volumeName}@${++this.#snapshots}`
    const model = this.#model.copy()
    this.#obsolete.add(name)
    this.#forming = model
    await this.#sites.run(`volume snapshot ${name.replace('@', ' ')}`).finally(() => (this.#forming = undefined))
    this.#snapshot = { name, model }
    this.#journal.count('snapshots')
    return snapshotEveryMs
  }
}
