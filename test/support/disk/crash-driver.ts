/**
 * Runs a procedure once on a journal disk. Then, for every crash point and every state that a power failure may leave
 * (all states if few, else the extremes and a seeded sample), it opens the disk and checks it against the model. It
 * crashes again during that recovery, and once more after a few writes. Alternatively it recycles extents and drops the
 * index, which exposes anything that only the index or the crashed process knew.
 */

import { type Choice, type CrashPoint, DiskJournal, Image, kept, lost, torn } from './journal.ts'
import { type DiskModel, DiskRun } from './lifecycle.ts'
import { seeded } from './world.ts'
import { emptyExtent, recycleExtents } from './extent-turnover.ts'
import type { DiskOptions } from '../../../src/storage/engine/types.ts'
import { turn } from '../turns.ts'

export interface Procedure {
  readonly name: string
  readonly options?: Partial<DiskOptions>
  /** Brings the open disk into the procedure's initial state. No crash happens here. */
  prepare?(life: DiskRun): Promise<void>
  /** The work during which the power fails. Without `prepare`, the disk is not open yet. */
  run(life: DiskRun): Promise<void>
  /** Further checks of the reopened disk after the crash. */
  after?(life: DiskRun): Promise<void>
}

export interface Depth {
  readonly seed: number
  /** Maximum number of crash points to try. */
  readonly pointsMax: number
  /** All subsets are tried if at most this many effects are unsynced. */
  readonly exhaustiveMax: number
  /**
   * With more effects: try each one as the only one lost, the only one kept and the last one kept, and tear each
   * sector.
   */
  readonly each: boolean
  /** Number of random subsets to try with more effects. */
  readonly samples: number
  /** Every n-th state also crashes during its recovery. */
  readonly againEvery: number
  /** The fraction of that recovery's crash points to try. */
  readonly againPart: number
  /** At every n-th point the process is killed first, and the power fails during the next start. */
  readonly killEvery: number
  /** After every n-th recovery, extents are recycled and the index is rebuilt. */
  readonly rebuildEvery: number
}

export interface Tally {
  points: number
  states: number
  recoveries: number
  rebuilds: number
}

/** A device that answers after a few event-loop iterations. The seed determines the interleaving. */
export function devicePace(random: () => number): () => Promise<void> {
  return async () => {
    for (let turns = 1 + Math.floor(random() * 3); turns > 0; turns--) {
      await turn()
    }
  }
}

/** A device that answers at once, to keep the many recoveries fast. */
const prompt = (): Promise<void> => Promise.resolve()

/** What a crash may do to `open` effects: all combinations, or the extremes and some of them; then torn sectors. */
export function* choicesOf(open: CrashPoint['open'], depth: Depth, random: () => number): Generator<Choice[]> {
  const count = open.length
  if (count <= depth.exhaustiveMax) {
    for (let mask = 0; mask < 2 ** count; mask++) yield open.map((_, i) => ((mask >>> i) % 2 === 1 ? kept : lost))
  } else {
    yield open.map(() => lost)
    yield open.map(() => kept)
    for (let i = 0; depth.each && i < count; i++) {
      yield open.map((_, j) => (i === j ? lost : kept))
      yield open.map((_, j) => (i === j ? kept : lost))
      yield open.map((_, j) => (j < i ? kept : lost))
    }
    for (let i = 0; i < depth.samples; i++) yield open.map(() => (random() < 0.5 ? lost : kept))
  }
  const only = Math.floor(random() * count)
  for (let i = 0; i < count; i++) {
    if (open[i]?.tears !== true || (!depth.each && i !== only)) continue
    for (const others of [lost, kept]) {
      for (const parts of [0x0f, 0xf0, Math.floor(random() * 256)])
        yield open.map((_, j) => (i === j ? torn(parts) : others))
    }
  }
}

function describeCrash(point: CrashPoint, choices: readonly Choice[]): string {
  const words = (choice: Choice): string =>
    choice === lost ? 'lost' : choice === kept ? 'kept' : `torn ${(choice - 2).toString(2)}`
  return `power lost at ${point.time} [${point.open.map(({ text }, i) => `${text}: ${words(choices[i] ?? lost)}`).join(', ')}]`
}

/** Adds `where` to the message of a failure. */
export async function explained<T>(where: string, work: () => Promise<T>): Promise<T> {
  try {
    return await work()
  } catch (error) {
    throw new Error(`${where}: ${error instanceof Error ? error.message : String(error)}`, { cause: error })
  }
}

class Driver {
  readonly #procedure: Procedure
  readonly #depth: Depth
  readonly #random: () => number
  readonly tally: Tally = { points: 0, states: 0, recoveries: 0, rebuilds: 0 }

  constructor(procedure: Procedure, depth: Depth) {
    this.#procedure = procedure
    this.#depth = depth
    this.#random = seeded(depth.seed)
  }

  #life(journal: DiskJournal, books: DiskModel): DiskRun {
    const seed = Math.floor(this.#random() * 2 ** 31)
    return new DiskRun(journal, books, seed, this.#procedure.options)
  }

  async run(): Promise<void> {
    const { name, prepare, run } = this.#procedure
    const life = this.#life(new DiskJournal(new Image(), devicePace(this.#random)), new Map())
    if (prepare !== undefined) {
      await life.open()
      await prepare(life)
      await life.settle()
    }
    const from = life.journal.now
    await run(life)
    await life.settle()
    const points = [...life.journal.points()].filter((point) => point.time >= from)
    const stride = Math.max(1, Math.ceil(points.length / this.#depth.pointsMax))
    for (const [i, point] of points.entries()) {
      if (i % stride !== 0 && i !== points.length - 1) continue
      this.tally.points++
      await this.#crashAt(point, life.booksAt(point.time), name)
    }
  }

  async #crashAt(point: CrashPoint, books: DiskModel, where: string): Promise<void> {
    for (const choices of choicesOf(point.open, this.#depth, this.#random)) {
      this.tally.states++
      const text = `${where}, ${describeCrash(point, choices)}`
      const again = this.tally.states % this.#depth.againEvery === 0
      await explained(text, () => this.#recover(new DiskJournal(point.image(choices), prompt), books, again))
    }
    if (point.open.length === 0 || this.tally.points % this.#depth.killEvery !== 0) return
    this.tally.states += 2
    // The classic case: one write is lost, and all later ones survive.
    const hole = point.open.findIndex(({ tears }) => tears)
    const choices = point.open.map((_, i) => (i === hole ? lost : kept))
    const text = `${where}, ${describeCrash(point, choices)}`
    await explained(text, () => this.#recover(new DiskJournal(point.image(choices), prompt), books, true))
    const killed = `${where}, the process killed at ${point.time}`
    await explained(killed, () => this.#recover(point.survivor(prompt), books, true))
  }

  /** Opens and checks the disk. With `again`, also crashes during that recovery and after further work. */
  async #recover(journal: DiskJournal, books: DiskModel, again: boolean): Promise<void> {
    const life = this.#life(journal, books)
    await life.open()
    const opened = life.journal.now
    await life.check()
    await this.#procedure.after?.(life)
    this.tally.recoveries++
    if (!again) {
      const rebuilds = this.tally.recoveries % this.#depth.rebuildEvery === 0
      if (rebuilds) await explained('and its index lost later', () => this.#rebuild(life))
      await life.close()
      life.checkFigures()
      return
    }
    await this.#goOn(life)
    const few = { ...this.#depth, exhaustiveMax: 3, samples: 2, each: false }
    for (const point of life.journal.points()) {
      if (this.#random() > this.#depth.againPart) continue
      const choices = [...choicesOf(point.open, few, this.#random)]
      const one = choices[Math.floor(this.#random() * choices.length)] as Choice[]
      for (const chosen of new Set([choices[0] as Choice[], one])) {
        const text = `and again ${point.time <= opened ? 'in the recovery' : 'after it'}, ${describeCrash(point, chosen)}`
        const next = new DiskJournal(point.image(chosen), prompt)
        await explained(text, () => this.#recover(next, life.booksAt(point.time), false))
      }
    }
  }

  /** Recycles empty extents, half the time after emptying one more, and then rebuilds the index. */
  async #rebuild(life: DiskRun): Promise<void> {
    this.tally.rebuilds++
    if (this.#random() < 0.5) await emptyExtent(life, this.#random)
    await recycleExtents(life)
    await life.rebuild()
    await life.check()
  }

  /** Works on the recovered disk. New writes must neither hide old chunks nor revive dropped ones. */
  async #goOn(life: DiskRun): Promise<void> {
    await life.put(900_001, 700)
    await life.put(900_002, 18_000)
    await life.delete([900_001])
    await life.settle()
  }
}

/** Runs the procedure and crashes at each of its points. */
export async function crashEverywhere(procedure: Procedure, depth: Depth): Promise<Tally> {
  const driver = new Driver(procedure, depth)
  await driver.run()
  return driver.tally
}
