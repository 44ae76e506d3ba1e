/** The engine with a node's default sizes on real filesystems: deleted bytes become writable as fast as they are needed. */

import { randomBytes } from 'node:crypto'
import { expect } from 'chai'
import { diskSizesOf } from '../../../src/main/node/storage-disks.ts'
import { isStoreError } from '../../../src/model/errors.ts'
import { newestVersion } from '../../../src/model/version.ts'
import type { DiskEngine } from '../../../src/storage/types.ts'
import { smallFilesystem, thinFilesystem } from '../../support/disk/damage.ts'
import { openRealDisk } from '../../support/disk/real-engine.ts'
import { get, put, seeded } from '../../support/disk/world.ts'
import { requires } from '../../support/requires.ts'

const KiB = 1 << 10
const MiB = 1 << 20
const sizeMiB = Number(process.env['HOLDFAST_TEST_DISK_MIB'] ?? 256)
const noise = randomBytes(5 * MiB)

const mounts = { tmpfs: () => smallFilesystem(sizeMiB), ext4: () => thinFilesystem(sizeMiB, sizeMiB + 1) }
const workloads = [
  { name: '4 KiB', kind: 'tmpfs', writers: 128, bytesOf: () => 4 * KiB },
  { name: '64 KiB', kind: 'tmpfs', writers: 16, bytesOf: () => 64 * KiB },
  { name: '4 MiB', kind: 'tmpfs', writers: 2, bytesOf: () => 4 * MiB },
  { name: '4 KiB to 4 MiB', kind: 'ext4', writers: 4, bytesOf: (slot: number) => (4 * KiB) << (slot % 11) },
] as const

/** Slots that each hold one chunk of a fixed size. */
class Slots {
  readonly ids: number[] = []
  readonly #disk: DiskEngine
  readonly #bytesOf: (slot: number) => number
  #nextId = 1

  constructor(disk: DiskEngine, bytesOf: (slot: number) => number) {
    this.#disk = disk
    this.#bytesOf = bytesOf
  }

  contentOf(slot: number, id: number): Uint8Array {
    return noise.subarray(id % MiB, (id % MiB) + this.#bytesOf(slot))
  }

  /** Retries while the disk says that space is coming. False if it says that it is full. */
  async write(slot: number): Promise<boolean> {
    const id = this.#nextId++
    try {
      await put(this.#disk, id, this.contentOf(slot, id))
    } catch (error) {
      if (!isStoreError(error) || error.code !== 'NO_SPACE') throw error
      return error.details.retryAfterMs !== undefined && this.write(slot)
    }
    const old = this.ids[slot]
    this.ids[slot] = id
    if (old !== undefined) await this.#disk.delete([old])
    return true
  }
}

for (const { name, kind, writers, bytesOf } of workloads) {
  const tried = await mounts[kind]()
  await tried?.remove()

  requires({ 'permission to mount': tried !== undefined }).describe(`real disk: chunks of ${name} on ${kind}`, () => {
    let filesystem: typeof tried
    let disk: DiskEngine
    let slots: Slots
    let count = 0

    async function repeat(step: () => Promise<boolean>): Promise<void> {
      await Promise.all(
        Array.from({ length: writers }, async () => {
          while (await step());
        }),
      )
    }

    async function writeAll(order: number[]): Promise<void> {
      await repeat(async () => {
        const slot = order.pop()
        if (slot !== undefined && !(await slots.write(slot))) expect.fail(`full: ${JSON.stringify(disk.status())}`)
        return slot !== undefined
      })
    }

    before(async () => {
      filesystem = await mounts[kind]()
      if (filesystem === undefined) throw new Error('the filesystem did not mount')
      const sizes = diskSizesOf({ reserveBytes: 1024 * MiB, extentBytes: 256 * MiB }, sizeMiB * MiB)
      disk = await openRealDisk(filesystem.directory, { ...sizes, arenaBytes: 64 * MiB, earlyBytes: MiB })
      disk.configure?.({ clusterVersion: newestVersion, metaReserveBytes: 0 })
      slots = new Slots(disk, bytesOf)
    })

    after(async () => {
      await disk?.close()
      await filesystem?.remove()
    })

    it('takes random overwrites with 70 % of the usable space live', async () => {
      for (let left = 0.7 * disk.status().freeForNewBytes; left > 0;) left -= bytesOf(count++)
      await writeAll(Array.from({ length: count }, (_, slot) => slot))
      const random = seeded(1)
      await writeAll(Array.from({ length: count }, () => Math.floor(random() * count)))
    })

    it('reports that it is full when compaction cannot help', async () => {
      await repeat(() => slots.write(count++))
      const { state, freeForNewBytes, compactableBytes } = disk.status()
      expect(state).to.equal('ok')
      expect(freeForNewBytes + compactableBytes).to.be.below(16 * MiB)
    })

    it('takes writes again when every second chunk is deleted', async () => {
      await disk.delete(slots.ids.filter((_, slot) => slot % 2 === 0))
      await writeAll(Array.from({ length: count / 16 }, (_, at) => 2 * at))
    })

    it('still has the other chunks', async () => {
      let next = -1
      await repeat(async () => {
        const slot = (next += 2)
        const id = slots.ids[slot]
        if (id !== undefined) expect(Buffer.compare(await get(disk, id), slots.contentOf(slot, id))).to.equal(0)
        return slot < count
      })
    })
  })
}
