/** Finds the points that need a file which the store has lost. In a whole archive, it downloads no pack. */

import { utf8 } from '../../base/bytes.ts'
import { copiesOf, folders } from '../../core/archive/names.ts'
import { decodePack } from '../../core/archive/records.ts'
import { encryptedLength } from '../../core/object/encrypted-size.ts'
import { isStoreError } from '../../model/errors.ts'
import { NameFlags } from '../prune/name-flags.ts'
import type { Archive, FileRef, Point } from '../types.ts'
import { damageOnly } from './encrypted-files.ts'

export interface Damage<Found extends Point> {
  readonly points: Found[]
  /** Those of the given suspects that a point needs, and that were not found intact. */
  readonly suspects: string[]
}

class Search {
  /** The given suspects that a point needs, and that were not found intact. */
  readonly needed: Set<string> = new Set()
  readonly #archive: Archive
  readonly #suspects: readonly string[]
  /** By name and size, so that a file that is cut off counts as missing. */
  readonly #listed = new NameFlags()
  readonly #isIntact = new Map<string, boolean>()
  /** The first and the last name of the doubtful packs. */
  #range: [string, string] | undefined

  constructor(archive: Archive, suspects: readonly string[]) {
    this.#archive = archive
    this.#suspects = suspects
  }

  /** Points share most packs, so this reads their union once. Each point is then searched only within the range. */
  async prepare(points: readonly Point[]): Promise<void> {
    for (const folder of [folders.packs, folders.tables]) {
      for await (const { name, bytes } of this.#archive.files.list(folder)) this.#listed.add(`${name} ${bytes}`, 1)
    }
    try {
      for await (const batch of this.#archive.packsOf(points)) {
        for (const { pack } of batch) if (this.#isDoubtful(pack)) this.#include(pack.name)
      }
    } catch (error) {
      damageOnly(error)
      this.#range = [folders.packs, `${folders.packs}~`]
      for (const name of this.#suspects) this.needed.add(name)
    }
  }

  #include(name: string): void {
    const [first, last] = this.#range ?? [name, name]
    this.#range = [name < first ? name : first, name > last ? name : last]
    if (this.#suspects.includes(name)) this.needed.add(name)
  }

  #isDoubtful({ name, bytes }: FileRef): boolean {
    const isListed = copiesOf(name).some((copy) => this.#listed.get(`${copy} ${encryptedLength(bytes)}`) !== 0)
    return !isListed || this.#suspects.includes(name)
  }

  /** A listing can lag, or show another version of the file, so a read decides. */
  async #isLost(file: FileRef): Promise<boolean> {
    if (!this.#isDoubtful(file)) return false
    const isIntact = this.#isIntact.get(file.name) ?? (await this.#archive.verify(file))
    this.#isIntact.set(file.name, isIntact)
    if (isIntact) this.needed.delete(file.name)
    return !isIntact
  }

  /** Rejects if a table of the point cannot be read. */
  async lacksFile(point: Point): Promise<boolean> {
    for (const file of await this.#archive.tableFiles(point)) if (await this.#isLost(file)) return true
    if (this.#range === undefined) return false
    const [first, last] = this.#range
    for await (const batch of this.#archive.table(point.packs).scan({ gte: utf8(first), lt: utf8(`${last}\0`) })) {
      for (const entry of batch) if (await this.#isLost(decodePack(entry).pack)) return true
    }
    return false
  }
}

/** `suspects` are packs in which a read has found damage. A listing does not show that. */
export async function findDamage<Found extends Point>(
  archive: Archive,
  points: readonly Found[],
  suspects: readonly string[] = [],
): Promise<Damage<Found>> {
  const search = new Search(archive, suspects)
  await search.prepare(points)
  const damaged: Found[] = []
  for (const point of points) {
    const lacksFile = await search.lacksFile(point).catch(damageOnly)
    if (isStoreError(lacksFile) || lacksFile) damaged.push(point)
  }
  return { points: damaged, suspects: [...search.needed] }
}
