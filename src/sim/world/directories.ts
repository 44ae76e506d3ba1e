/**
 * The simulated data directory and disks of `holdfast server`.
 *
 * `crash` is a power failure. `copy` takes what reads see at one instant, and `copyFrom` puts such a copy back while no
 * process uses the directory. Without arguments, a directory needs no event loop.
 */

import { type NodeStores, segmentsName } from '../../meta/wal/backend.ts'
import { StoreError } from '../../model/errors.ts'
import type { Entropy } from '../../ports/entropy.ts'
import type { KvFactory } from '../../ports/kv.ts'
import type { DataDirectory, DiskDirectory } from '../../server/directories.ts'
import { SimProcess } from './clock.ts'
import { instantDevice, type SimDevice } from './disk.ts'
import { SimExtentDisk } from './extents.ts'
import { SimFilesDisk } from './files.ts'
import { SimFolder } from './folder.ts'
import { SimKvDisk } from './kv.ts'
import { fnv, Seeded } from './seed.ts'

/** Small, so that a run of a few seconds fills, rolls and recycles segments. */
export const segmentSizes = { first: 64 * 1024, max: 256 * 1024 }

/** A process that no fault reaches. */
export function offlineProcess(): SimProcess {
  return Object.assign(new SimProcess('offline'), { alive: true })
}

/** A data disk, or the directory of a meta node, whose extents are the segments of its log. */
export class SimDirectory {
  readonly path: string
  readonly device: SimDevice
  readonly files: SimFilesDisk
  readonly kv: SimKvDisk
  readonly extents: SimExtentDisk
  readonly backups: SimFolder
  /** Copies of this directory that hold the segments which were set aside. */
  setAsideLogs: readonly SimDirectory[] = []

  constructor(path: string, random: Seeded = new Seeded(fnv(path)), device: SimDevice = instantDevice()) {
    this.path = path
    this.device = device
    this.files = new SimFilesDisk(random.fork('files'), device)
    this.kv = new SimKvDisk(random.fork('kv'), device)
    this.extents = new SimExtentDisk(random.fork('extents'), device)
    this.backups = new SimFolder(random.fork('backups'), device)
  }

  get isEmpty(): boolean {
    const lists = [this.files.names, this.kv.names, this.extents.numbers, this.backups.names, this.setAsideLogs]
    return lists.every((list) => list.length === 0)
  }

  crash(): void {
    for (const part of [this.files, this.kv, this.extents, this.backups]) part.crash()
  }

  wipe(): void {
    this.copyFrom(new SimDirectory(this.path))
  }

  copy(): SimDirectory {
    const copy = new SimDirectory(this.path)
    copy.copyFrom(this)
    return copy
  }

  copyFrom(other: SimDirectory): void {
    this.files.copyFrom(other.files)
    this.kv.copyFrom(other.kv)
    this.extents.copyFrom(other.extents)
    this.backups.copyFrom(other.backups)
    this.setAsideLogs = other.setAsideLogs
  }

  /** The directory as a `--disk` on a filesystem of its own. */
  diskPort(host: SimProcess = offlineProcess()): DiskDirectory {
    const { path, device } = this
    return {
      path,
      files: this.files.port(host),
      backups: this.backups.port(host),
      space: async () => ({ freeBytes: device.freeBytes(), totalBytes: device.capacityBytes, device: fnv(path) }),
    }
  }

  kvPort(host: SimProcess): KvFactory {
    return {
      ...this.kv.factory(host),
      list: async () => this.kv.names,
      rename: async (from, to) => {
        await this.device.work('sync', host, `rename ${from}`)
        return this.kv.rename(from, to)
      },
    }
  }

  metaStores(entropy: Entropy, host: SimProcess = offlineProcess()): NodeStores {
    return {
      files: this.files.port(host),
      kv: this.kvPort(host),
      segments: async () => this.extents.port(host),
      entropy,
      segmentSizes,
      // Simulated notes survive every crash.
      tailCopy: { bytes: segmentSizes.first, bootId: 'simulated' },
      setAside: async (name) => {
        await this.device.work('sync', host, `set ${name} aside`)
        return this.#setAside(name)
      },
    }
  }

  #setAside(name: string): string | undefined {
    if (name === segmentsName) {
      this.setAsideLogs = [...this.setAsideLogs, this.copy()]
      this.extents.wipe()
      return `${this.path}/${name}.damaged-${this.setAsideLogs.length}`
    }
    const taken = [...this.files.names, ...this.kv.names]
    if (!taken.includes(name)) return undefined
    let number = 1
    while (taken.includes(`${name}.damaged-${number}`)) number++
    const to = `${name}.damaged-${number}`
    this.kv.rename(name, to)
    this.files.replace(to, this.files.peek(name))
    this.files.replace(name, undefined)
    return `${this.path}/${to}`
  }
}

/** The directory of `--data`. An empty directory in it counts as missing. */
export class SimDataDirectory {
  readonly path: string
  readonly device: SimDevice
  readonly #random: Seeded
  /** Entries are never removed, so that a port keeps referring to its name, as a path does. */
  readonly #directories = new Map<string, SimDirectory>()

  constructor(path: string, random: Seeded = new Seeded(fnv(path)), device: SimDevice = instantDevice()) {
    this.path = path
    this.device = device
    this.#random = random
  }

  get names(): string[] {
    return [...this.#directories.keys()].filter((name) => !this.at(name).isEmpty).sort()
  }

  at(name: string): SimDirectory {
    const directory =
      this.#directories.get(name) ?? new SimDirectory(`${this.path}/${name}`, this.#random.fork(name), this.device)
    this.#directories.set(name, directory)
    return directory
  }

  crash(): void {
    for (const directory of this.#directories.values()) directory.crash()
  }

  copy(): SimDataDirectory {
    const copy = new SimDataDirectory(this.path)
    copy.copyFrom(this)
    return copy
  }

  copyFrom(other: SimDataDirectory): void {
    for (const name of this.names) this.at(name).wipe()
    for (const name of other.names) this.at(name).copyFrom(other.at(name))
  }

  port(entropy: Entropy, host: SimProcess = offlineProcess()): DataDirectory {
    return {
      path: this.path,
      list: async () => this.names,
      isEmpty: async (name) => this.at(name).isEmpty,
      metaStores: (name) => this.at(name).metaStores(entropy, host),
      rename: async (from, to) => {
        await this.device.work('sync', host, `rename ${from}`)
        if (!this.at(to).isEmpty) throw new StoreError('IO', `rename ${this.at(from).path}: ${to} is not empty`)
        this.at(to).copyFrom(this.at(from))
        this.at(from).wipe()
      },
      remove: async (name) => {
        await this.device.work('sync', host, `remove ${name}`)
        this.at(name).wipe()
      },
    }
  }
}
