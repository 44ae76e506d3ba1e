/** Volumes in byte arrays, which record their calls and can be held up or made to fail. */

import { StoreError } from '../../../src/model/errors.ts'
import type {
  AttachMode,
  OpenVolumeOptions,
  Volume,
  VolumeEntry,
  VolumeExtent,
  Volumes,
} from '../../../src/sdk/api/volume-types.ts'

export interface Disk {
  /** It may exceed `bytes`, beyond which the disk reads as zeros. */
  size: number
  /** The durable content. */
  bytes: Buffer
  holder: FakeVolume | 'another client' | undefined
  createdMs: number
}

function unsupported(): never {
  throw new Error('the NBD server does not need this call')
}

export class FakeVolume implements Volume {
  readonly name: string
  size: number
  readonly mode: AttachMode
  readonly failed: Promise<StoreError>
  isDirty = false
  dirtyBytes = 0
  readonly #volumes: FakeVolumes
  readonly #disk: Disk
  readonly #bytes: Buffer
  #ended: StoreError | undefined
  #onFailure: (error: StoreError) => void = () => undefined

  constructor(volumes: FakeVolumes, name: string, disk: Disk, mode: AttachMode) {
    this.name = name
    this.size = disk.size
    this.mode = mode
    this.#volumes = volumes
    this.#disk = disk
    this.#bytes = Buffer.from(disk.bytes)
    this.failed = new Promise((resolve) => {
      this.#onFailure = resolve
    })
  }

  /** `holder` is who has the volume afterwards. */
  fence(holder: Disk['holder']): void {
    this.#disk.holder = holder
    this.#ended = new StoreError('FENCED', `volume ${this.name} was taken over`)
    this.#onFailure(this.#ended)
  }

  async read(offset: number, length: number): Promise<Uint8Array> {
    await this.#call('read', offset, length)
    const bytes = Buffer.alloc(length)
    bytes.set(this.#bytes.subarray(offset, offset + length))
    return bytes
  }

  async write(offset: number, bytes: Uint8Array): Promise<void> {
    await this.#call('write', offset, bytes.length)
    this.#bytes.set(bytes, offset)
    this.isDirty = true
  }

  async trim(offset: number, length: number): Promise<void> {
    await this.#call('trim', offset, length)
    this.#bytes.subarray(offset, offset + length).fill(0)
    this.isDirty = true
  }

  async refresh(): Promise<void> {
    await this.#call('refresh')
    this.size = this.#disk.size
  }

  async flush(): Promise<void> {
    await this.#call('flush')
    this.#store()
  }

  /** Zero bytes are holes. */
  async extents(offset: number, length: number): Promise<VolumeExtent[]> {
    await this.#call('extents', offset, length)
    const extents: { offset: number; length: number; isData: boolean }[] = []
    for (const [at, byte] of this.#bytes.subarray(offset, offset + length).entries()) {
      const last = extents.at(-1)
      if (last?.isData === (byte !== 0)) last.length++
      else extents.push({ offset: offset + at, length: 1, isData: byte !== 0 })
    }
    return extents
  }

  async detach(): Promise<void> {
    await this.#call('detach')
    this.#store()
    this.#ended = new StoreError('CONDITION_FAILED', `volume ${this.name} is closed`)
    if (this.#disk.holder === this) this.#disk.holder = undefined
  }

  /** Unlike the real one it never flushes, so that a test sees a close that comes too early. */
  async close(): Promise<void> {
    this.#ended ??= new StoreError('CONDITION_FAILED', `volume ${this.name} is closed`)
    await this.#volumes.note('close')
  }

  #store(): void {
    this.#disk.bytes = Buffer.from(this.#bytes)
    this.isDirty = false
  }

  async #call(verb: string, ...numbers: number[]): Promise<void> {
    await this.#volumes.note(verb, ...numbers)
    if (this.#ended !== undefined) throw this.#ended
  }
}

export class FakeVolumes implements Volumes {
  readonly disks: Map<string, Disk> = new Map()
  readonly calls: string[] = []
  readonly opened: FakeVolume[] = []
  /** Calls by their verb that reject. */
  readonly failures: Map<string, StoreError> = new Map()
  readonly #gates = new Map<string, Promise<void>>()
  readonly create: () => never = unsupported
  readonly resize: () => never = unsupported
  readonly snapshot: () => never = unsupported
  readonly release: () => never = unsupported
  readonly clone: () => never = unsupported
  readonly delete: () => never = unsupported
  readonly remove: () => never = unsupported
  readonly rollback: () => never = unsupported
  readonly schedule: () => never = unsupported
  readonly takeScheduled: () => never = unsupported
  readonly expiring: () => never = unsupported

  add(name: string, size: number, fill = 0): Disk {
    const bytes = Buffer.alloc(Math.min(size, 2 ** 25), fill)
    const disk = { size, bytes, holder: undefined, createdMs: this.calls.length }
    this.disks.set(name, disk)
    return disk
  }

  /** Makes calls with this verb wait until the returned function is called. */
  hold(verb: string): () => void {
    let open: (() => void) | undefined
    this.#gates.set(verb, new Promise((resolve) => (open = resolve)))
    return () => open?.()
  }

  count(verb: string): number {
    return this.calls.filter((call) => call.split(' ')[0] === verb).length
  }

  async note(verb: string, ...rest: unknown[]): Promise<void> {
    this.calls.push([verb, ...rest].join(' '))
    await this.#gates.get(verb)
    const failure = this.failures.get(verb)
    if (failure !== undefined) throw failure
  }

  list(): Promise<VolumeEntry[]> {
    return Promise.all([...this.disks.keys()].map((name) => this.info(name)))
  }

  async info(name: string): Promise<VolumeEntry> {
    await this.note('info', name)
    const { size, createdMs } = this.#find(name)
    const rest = { replicas: 1, write: 'all', source: null, storedBytes: 0, objects: 0, attachment: null } as const
    const state = name === 'unfinished' ? 'creating' : 'ready'
    return { name, size, createdMs, state, readOnly: name.includes('@'), ...rest }
  }

  async open(name: string, { mode = 'write-back', takeOver }: OpenVolumeOptions = {}): Promise<Volume> {
    await this.note('open', name, mode)
    const disk = this.#find(name)
    if (disk.holder !== undefined && takeOver !== true) {
      throw new StoreError('CONDITION_FAILED', `volume ${name} is attached`, { details: { reason: 'attached' } })
    }
    const volume = new FakeVolume(this, name, disk, mode)
    if (!name.includes('@')) disk.holder = volume
    this.opened.push(volume)
    return volume
  }

  #find(name: string): Disk {
    const disk = this.disks.get(name)
    if (disk === undefined) throw new StoreError('NOT_FOUND', `volume ${name} does not exist`)
    return disk
  }
}
