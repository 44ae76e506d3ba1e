/** The archive's disk in a run that keeps it in a directory. It is unmounted, hung, or replaced by the disk of another archive. */

import { utf8 } from '../../base/bytes.ts'
import { markerName } from '../../core/archive/names.ts'
import type { DirectoryPlace } from '../../model/archive/place.ts'
import { isStoreError } from '../../model/errors.ts'
import type { ArchiveFiles } from '../../ports/archive/files.ts'
import { markerOf } from '../../replication/archive/directory/marker.ts'
import { MemoryBucket, type MemoryEnv } from '../s3/bucket.ts'
import type { Seeded } from '../world/seed.ts'
import { MemoryMountPoint } from './mount-point.ts'

const id = 'a'.repeat(32)
const otherFiles = { [markerName]: markerOf('b'.repeat(32)), 'points/other.point': utf8('other') }

export class Medium {
  readonly mountPoint: MemoryMountPoint
  readonly place: DirectoryPlace
  readonly #disk: MemoryBucket
  readonly #other: MemoryBucket
  readonly #fail: (error: Error) => void

  constructor(env: MemoryEnv, disk: MemoryBucket, fail: (error: Error) => void) {
    this.mountPoint = new MemoryMountPoint(env)
    this.place = { path: this.mountPoint.path, id }
    this.#disk = disk
    this.#other = new MemoryBucket(env)
    this.#fail = fail
    disk.put(markerName, markerOf(id))
    for (const [name, bytes] of Object.entries(otherFiles)) this.#other.put(name, bytes)
    this.mountPoint.mount(disk)
  }

  /** Returns the name of the fault. */
  takeAway(random: Seeded): string {
    const kind = random.pick(['unmounts', 'unmounts', 'other disks', 'hung mounts'] as const)
    if (kind === 'hung mounts') this.mountPoint.isHung = true
    else this.mountPoint.unmount(random.pick(['detach', 'fail', 'empty'] as const))
    if (kind === 'other disks') this.mountPoint.mount(this.#other)
    return kind
  }

  bringBack(): void {
    if (this.mountPoint.isHung) this.mountPoint.isHung = false
    else this.mountPoint.mount(this.#disk)
  }

  /** A share can lose its disk between the look at the marker and the write, which leaves a temporary file. */
  check(): void {
    const { beneath } = this.mountPoint
    const strays = [
      ...beneath.objects(),
      ...this.mountPoint.filesOf(this.#other).filter(({ key }) => !(key in otherFiles)),
    ]
    if (strays[0] !== undefined) throw new Error(`${strays[0].key} was written while the archive's disk was away`)
    if (this.#other.objects().length < 2) throw new Error('a file of another disk was removed')
  }

  /** Fails the run if a call denies a file that the disk had before and after it. */
  watched(files: ArchiveFiles): ArchiveFiles {
    const has = (name: string): boolean => this.#disk.versionsOf(name).length > 0
    const denied = (name: string): void => this.#fail(new Error(`${name} looks lost, but is on the disk`))
    const [get, list, disk] = [files.get.bind(files), files.list.bind(files), this.#disk]
    files.get = async (name, range) => {
      const wasThere = has(name)
      return get(name, range).catch((error: unknown) => {
        if (isStoreError(error) && error.code === 'NOT_FOUND' && wasThere && has(name)) denied(name)
        throw error
      })
    }
    files.list = async function* (prefix, after = '') {
      const unlisted = new Set(disk.objects().flatMap(({ key }) => (key.startsWith(prefix) && key > after ? key : [])))
      for await (const file of list(prefix, after)) {
        unlisted.delete(file.name)
        yield file
      }
      for (const name of unlisted) if (has(name)) denied(name)
    }
    return files
  }
}
