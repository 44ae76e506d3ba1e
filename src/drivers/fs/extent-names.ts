/**
 * The names of extent files. They end in `.dat` from cluster version 5, because log cleaners delete `*.log`. Numbers
 * are zero-padded, so that a listing sorts.
 *
 * Every reader accepts both endings, so a crash may stop the renaming anywhere. If a number has both, `.dat` counts.
 */

import { readdir, rename } from 'node:fs/promises'
import { join } from 'node:path'
import { assert } from '../../base/assert.ts'
import { Semaphore } from '../../base/async/semaphore.ts'
import { systemCode } from '../../model/disks/file-errors.ts'
import { changeNames, isThere } from './files.ts'

type Ending = 'dat' | 'log'

const namePattern = /^extent-(\d{10,16})\.(?:dat|log)$/
/** New extents are numbered above all existing ones, so this leaves headroom below 2^53. */
const numberMax = 2 ** 52
const usersMax = 1024

function nameOf(number: number, ending: Ending): string {
  assert(number <= numberMax, 'an extent has a number that a listing knows')
  return `extent-${String(number).padStart(10, '0')}.${ending}`
}

export function extentPathOf(directory: string, number: number, ending: Ending): string {
  return join(directory, nameOf(number, ending))
}

/** The number in an extent file's name. Undefined for other names and for numbers above `numberMax`. */
export function extentNumberOf(name: string): number | undefined {
  const [, digits] = namePattern.exec(name) ?? []
  return digits === undefined || Number(digits) > numberMax ? undefined : Number(digits)
}

function numbersOf(names: Iterable<string>): number[] {
  return [...new Set([...names].flatMap((name) => extentNumberOf(name) ?? []))].sort((a, b) => a - b)
}

export async function listExtents(directory: string): Promise<number[]> {
  return numbersOf(await readdir(directory))
}

export async function hasRenamedExtents(directory: string): Promise<boolean> {
  return (await readdir(directory)).some((name) => name.endsWith('.dat') && extentNumberOf(name) !== undefined)
}

/** Runs `work` on an extent that another process may be renaming. It must fail with ENOENT on the wrong path. */
export async function withExtentPath<T>(
  directory: string,
  number: number,
  work: (path: string) => Promise<T>,
): Promise<T> {
  for (const ending of ['dat', 'log'] as const) {
    try {
      return await work(extentPathOf(directory, number, ending))
    } catch (error) {
      if (systemCode(error) !== 'ENOENT') throw error
    }
  }
  return work(extentPathOf(directory, number, 'dat'))
}

/** The names in a directory that this process writes. */
export class ExtentNames {
  readonly #directory: string
  /** A rename takes all permits. Otherwise a file could seem missing, which counts as the loss of its data. */
  readonly #users = new Semaphore(usersMax)
  #ending: Ending = 'log'

  constructor(directory: string) {
    this.#directory = directory
  }

  async #holding<T>(permits: number, work: () => Promise<T>): Promise<T> {
    const release = await this.#users.acquire(permits)
    try {
      return await work()
    } finally {
      release()
    }
  }

  list(): Promise<number[]> {
    return this.#holding(1, () => listExtents(this.#directory))
  }

  /** The path that a new file gets. Valid only within `use`. */
  newPath(number: number): string {
    return extentPathOf(this.#directory, number, this.#ending)
  }

  /** Runs `work` with the path that the file has, or would get. Calls must not be nested. */
  use<T>(number: number, work: (path: string) => Promise<T>): Promise<T> {
    return this.#holding(1, async () => {
      for (const ending of ['dat', 'log'] as const) {
        const path = extentPathOf(this.#directory, number, ending)
        // `work` meets the same error, and reports it.
        if (await isThere(path).catch(() => true)) return work(path)
      }
      return work(this.newPath(number))
    })
  }

  /** See `ExtentFiles.upgradeNames`. */
  async upgrade(countMax = Number.POSITIVE_INFINITY): Promise<boolean> {
    const directory = this.#directory
    this.#ending = 'dat'
    // Waits for a file that is being created under its old name.
    const names = new Set(await this.#holding(usersMax, () => readdir(directory)))
    const old = numbersOf(names).filter(
      (number) => names.has(nameOf(number, 'log')) && !names.has(nameOf(number, 'dat')),
    )
    if (old.length === 0 || countMax === 0) return old.length === 0
    await changeNames(directory, async () => {
      for (const number of old.slice(0, countMax)) await this.#holding(usersMax, () => this.#rename(number))
    })
    return old.length <= countMax
  }

  #rename(number: number): Promise<void> {
    return rename(extentPathOf(this.#directory, number, 'log'), this.newPath(number)).catch((error: unknown) => {
      // It was recycled since the listing.
      if (systemCode(error) !== 'ENOENT') throw error
    })
  }
}
