/** The Directories port over one mount point in memory. A disk is a bucket, so an S3 client sees it as a plain copy. */

import { onAbort } from '../../base/async/on-abort.ts'
import { concatBytes } from '../../base/bytes.ts'
import { temporaryFolder } from '../../core/archive/names.ts'
import { StoreError } from '../../model/errors.ts'
import type { Directories, Directory, DirectoryEntry } from '../../ports/archive/directory.ts'
import type { Env } from '../../ports/env.ts'
import { sleep } from '../../sdk/call/scope.ts'
import { MemoryBucket, type MemoryEnv, type MemoryVersion } from '../s3/bucket.ts'

type HostEnv = Pick<Env, 'clock' | 'entropy'>

const hangMs = 30_000

/** `detach`: open directories keep the disk. `fail`: their calls fail. `empty`: they read the folder beneath. */
export type Unmounting = 'detach' | 'fail' | 'empty'

export class MemoryMountPoint {
  readonly path = '/mnt/archive'
  /** The folder that a mount hides. It is on the root filesystem. */
  readonly beneath: MemoryBucket
  /** Runs before each call. It may throw. */
  before: (call: keyof Directory, name: string) => void = () => undefined
  isHung = false
  openCount = 0
  /** The directories that are opened during one mount share it. */
  #mount: { disk: MemoryBucket; ended?: Unmounting }
  readonly #env: MemoryEnv
  /** Kept apart, so that a disk's bucket sees a file only when it is whole. */
  readonly #temporary = new Map<MemoryBucket, MemoryBucket>()

  constructor(env: MemoryEnv) {
    this.#env = env
    this.beneath = new MemoryBucket(env)
    this.#mount = { disk: this.beneath }
  }

  mount(disk: MemoryBucket): void {
    this.#mount = { disk }
  }

  unmount(how: Unmounting = 'fail'): void {
    this.#mount.ended = how
    this.#mount = { disk: this.beneath }
  }

  /** Also the temporary ones. */
  filesOf(disk: MemoryBucket): MemoryVersion[] {
    return [...disk.objects(), ...this.#holderOf(disk, temporaryFolder).objects()]
  }

  /** Calls wait on the clock of the process, so that its crash or pause stops them. */
  directories(env: HostEnv): Directories {
    return {
      open: async (path, signal) => {
        await this.#travel(env, signal)
        if (path !== this.path) throw new StoreError('NOT_FOUND', `the directory ${path} does not exist`)
        return this.#open(env, signal)
      },
      peek: async (path, name) => {
        await this.#travel(env, new AbortController().signal)
        const file = path === this.path ? this.#mount.disk.versionsOf(name)[0] : undefined
        if (file === undefined) throw new StoreError('NOT_FOUND', `${path} has no file ${name}`)
        return new TextDecoder().decode(file.bytes.subarray(0, 128))
      },
    }
  }

  async #travel({ clock, entropy }: HostEnv, signal: AbortSignal): Promise<void> {
    await sleep(clock, 0.2 + 2 * entropy.unit(), signal)
    for (let waitedMs = 0; this.isHung; waitedMs += 500) {
      if (waitedMs >= hangMs) throw new StoreError('UNAVAILABLE', `the directory ${this.path} does not answer`)
      await sleep(clock, 500, signal)
    }
  }

  #holderOf(disk: MemoryBucket, name: string): MemoryBucket {
    if (!name.startsWith(temporaryFolder)) return disk
    const holder = this.#temporary.get(disk) ?? new MemoryBucket(this.#env)
    this.#temporary.set(disk, holder)
    holder.skewMs = disk.skewMs
    return holder
  }

  #entries(disk: MemoryBucket, folder: string): DirectoryEntry[] {
    const entries = new Map<string, DirectoryEntry>()
    for (const { key, bytes, modifiedMs } of this.filesOf(disk)) {
      const [name = '', ...rest] = key.slice(folder.length).split('/')
      if (key.startsWith(folder))
        entries.set(name, { name, isFolder: rest.length > 0, bytes: bytes.length, modifiedMs })
    }
    return [...entries.values()].toReversed()
  }

  #open(env: HostEnv, signal: AbortSignal): Directory {
    const mount = this.#mount
    let isOpen = true
    const close = (): void => {
      if (isOpen) this.openCount--
      isOpen = false
    }
    this.openCount++
    onAbort(signal, close)
    const reach = async (call: keyof Directory, name: string): Promise<MemoryBucket> => {
      await this.#travel(env, signal)
      this.before(call, name)
      // The server of a share has nothing against a write to the folder beneath, but one that it has begun fails.
      const isCut = mount.ended === 'empty' && call === 'rename'
      if (!isOpen || mount.ended === 'fail' || isCut)
        throw new StoreError('UNAVAILABLE', `the directory ${this.path} has failed`)
      return mount.ended === 'empty' ? this.beneath : mount.disk
    }
    return {
      read: async (name, { offset, length }) =>
        (await reach('read', name)).versionsOf(name)[0]?.bytes.slice(offset, offset + length),
      write: async (name, body) =>
        this.#holderOf(await reach('write', name), name).put(name, concatBytes(body)).modifiedMs,
      rename: async (from, to) => {
        const disk = await reach('rename', to)
        const [file] = this.#holderOf(disk, from).versionsOf(from)
        if (file === undefined) throw new StoreError('UNAVAILABLE', `the directory ${this.path} has no file ${from}`)
        this.#holderOf(disk, from).delete(from)
        disk.put(to, file.bytes, { modifiedMs: file.modifiedMs })
      },
      remove: async (name) => {
        const holder = this.#holderOf(await reach('remove', name), name)
        const exists = holder.versionsOf(name).length > 0
        holder.delete(name)
        return exists
      },
      entries: async (folder) => this.#entries(await reach('entries', folder), folder),
      locate: async (path) => {
        const filesystem = path === '.' && mount.disk !== this.beneath ? 'disk' : 'root'
        return { path: path === '.' ? this.path : path, filesystem, medium: { parts: [filesystem], isComplete: true } }
      },
      close,
    }
  }
}
