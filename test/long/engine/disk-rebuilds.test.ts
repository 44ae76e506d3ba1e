/**
 * Random workloads on a disk, checked against a model. Chunks are put, replaced, deleted and quarantined, and extents
 * are recycled. The power fails at any moment, also during recovery. Sometimes the index is rebuilt from the log, which
 * exposes anything that only the index or the process knew. A failing case names its seed.
 */

import { devicePace, explained } from '../../support/disk/crash-driver.ts'
import { DiskJournal, Image, kept, lost } from '../../support/disk/journal.ts'
import { DiskRun } from '../../support/disk/lifecycle.ts'
import { seeded } from '../../support/disk/world.ts'
import { recycleExtents } from '../../support/disk/extent-turnover.ts'

const cases = 20
const rounds = 14
/** So that extents are recycled before a closing watermark, too. */
const idleMs = 5000
const options = { idleMs, compaction: { liveRatio: 0.5, bytesPerSecond: 64 << 20, idleMs: 3000 } }
/** Larger chunks are not stored in the index, and their space is reclaimed by hole punching. */
const inlineMax = 16_384
const largest = 60_000

class Disk {
  readonly #random: () => number
  #life: DiskRun
  /** An id is not put again after it was deleted, nor replaced twice: its first copy may come back then (docs/formats/extent-log.md). */
  #nextId = 1
  readonly #replaced = new Set<number>()

  constructor(seed: number) {
    this.#random = seeded(seed)
    this.#life = this.#lifeOn(new DiskJournal(new Image(), devicePace(this.#random)), new Map())
  }

  #lifeOn(journal: DiskJournal, books: ReadonlyMap<string, ReadonlySet<string>>): DiskRun {
    return new DiskRun(journal, books, this.#below(2 ** 31), options)
  }

  #below(count: number): number {
    return Math.floor(this.#random() * count)
  }

  #chance(part: number): boolean {
    return this.#random() < part
  }

  #some<T>(from: readonly T[], part: number): T[] {
    return from.filter(() => this.#chance(part))
  }

  #length(): number {
    return this.#chance(0.7) ? inlineMax + 1 + this.#below(30_000) : 1 + this.#below(inlineMax)
  }

  async run(): Promise<void> {
    await this.#life.open()
    for (let round = 0; round < rounds; round++) {
      for (let steps = this.#below(7); steps > 0; steps--) await this.#work()
      await this.#life.settle()
      const rebuilds = this.#chance(0.15)
      if (this.#chance(0.3)) await this.#restart(rebuilds)
      else await this.#crash(rebuilds)
      await this.#life.check()
      if (this.#chance(0.8)) continue
      await recycleExtents(this.#life)
      await this.#life.rebuild()
      await this.#life.check()
    }
    // Waits until compaction is idle.
    for (let i = 0; i < 3; i++) await recycleExtents(this.#life)
    await this.#life.close()
    this.#life.checkFigures()
  }

  async #work(): Promise<void> {
    const life = this.#life
    const held = (await life.disk.list(0, Number.MAX_SAFE_INTEGER, 100_000)).ids
    const what = this.#random()
    if (what < 0.4) {
      const ids = Array.from({ length: 1 + this.#below(5) }, () => this.#nextId++)
      await Promise.all(ids.map((id) => life.put(id, this.#length())))
    } else if (what < 0.5) {
      const ids = this.#some(held, 0.2).filter((id) => !this.#replaced.has(id))
      for (const id of ids) this.#replaced.add(id)
      await Promise.all(ids.map((id) => life.put(id, this.#length(), this.#below(2 ** 31), true)))
    } else if (what < 0.65) await life.delete(this.#some(held, 0.3))
    else if (what < 0.8) await this.#emptyOne(held)
    else if (what < 0.85) await this.#quarantine(held)
    else if (what < 0.95) await recycleExtents(life)
    else await life.advance(idleMs)
  }

  /**
   * Deletes all chunks of one extent, so that it is recycled. If it is the last extent, the log often rolls past it.
   */
  async #emptyOne(held: readonly number[]): Promise<void> {
    const extents = held.map((id) => this.#life.placeOf(id).extent)
    const last = Math.max(...extents)
    const extent = this.#chance(0.6) ? last : extents[this.#below(extents.length)]
    await this.#life.delete(held.filter((_, i) => extents[i] === extent))
    if (extent === last) await this.#life.put(this.#nextId++, largest)
  }

  async #quarantine(held: readonly number[]): Promise<void> {
    const life = this.#life
    // Waits until a watermark covers the chunk, so the damage is not a torn write, and compaction holds no earlier read
    // of it.
    await life.advance(idleMs)
    const large = held.filter((id) => life.placeOf(id).span > inlineMax + 1000)
    const id = large[this.#below(large.length)]
    if (id === undefined) return
    life.rot(id)
    await life.verify(id)
  }

  async #restart(rebuilds: boolean): Promise<void> {
    if (rebuilds) return this.#life.rebuild()
    await this.#life.close()
    await this.#life.open()
  }

  /** Cuts the power at a random moment since the last start. */
  async #crash(rebuilds: boolean): Promise<void> {
    // Prefers late moments, so that most of the work survives.
    const point = this.#life.journal.pointAt(this.#chance(0.5) ? 1 : this.#random())
    const image = point.image(point.open.map(() => (this.#chance(0.5) ? lost : kept)))
    this.#life = this.#lifeOn(new DiskJournal(image, devicePace(this.#random)), this.#life.booksAt(point.time))
    if (rebuilds) this.#life.loseIndex()
    await this.#life.open()
  }
}

describe('sim: a disk through crashes, restarts, recycled extents and rebuilds of its index', () => {
  it(`has what was acknowledged, and nothing else, in ${cases} seeded runs`, async () => {
    for (let seed = 1; seed <= cases; seed++) await explained(`seed ${seed}`, () => new Disk(seed).run())
  })
})
