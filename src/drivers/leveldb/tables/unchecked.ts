/**
 * The tables that a start has not verified. Each is verified before a scan returns anything from its key range.
 *
 * A compaction verifies nothing, and would give damaged records valid checksums. So each of these tables has a second hard
 * link, which outlasts a compaction and a crash, and goes only when the table has passed its check.
 */

import { linkSync } from 'node:fs'
import { readdir, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { tablesCheckedAtStart } from '../../../ports/kv.ts'
import { checkTableFile, Damage, type FilesInUse, readManifest } from '../check.ts'
import { Levels, type Table } from './levels.ts'
import { TablesInUse } from './manifest.ts'

export const tableName = (number: number): string => `${String(number).padStart(6, '0')}.ldb`
export const linkName = (number: number): string => `${String(number).padStart(6, '0')}.unchecked`
export const linksOf = (names: readonly string[]): string[] => names.filter((name) => /^\d+\.unchecked$/.test(name))

/** Checks the table or, if it was compacted, its link. */
async function checkTable(directory: string, number: number): Promise<void> {
  for (const name of [tableName(number), linkName(number)]) {
    try {
      await checkTableFile(join(directory, name), tableName(number), Number.POSITIVE_INFINITY)
      return
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException
      if (code === 'EIO') throw new Damage(`${tableName(number)} cannot be read: ${String(error)}`)
      if (code !== 'ENOENT') throw error
    }
  }
}

/** Throws Damage if a compaction has merged a damaged table. Resolves to the links that it has checked. */
export async function checkCompacted(
  directory: string,
  names: readonly string[],
  files: FilesInUse,
): Promise<string[]> {
  const compacted = linksOf(names).filter((name) => !files.tables.has(Number.parseInt(name, 10)))
  for (const name of compacted) await checkTable(directory, Number.parseInt(name, 10))
  return compacted
}

export class UncheckedTables {
  readonly levels: Levels = new Levels()
  readonly #directory: string
  #checking: Promise<unknown> = Promise.resolve()

  private constructor(directory: string) {
    this.#directory = directory
  }

  /** Call it before LevelDB opens the store, because that may begin a compaction. */
  static async link(directory: string): Promise<UncheckedTables> {
    const unchecked = new UncheckedTables(directory)
    const names = await readdir(directory)
    const linked = new Set(linksOf(names))
    if (names.length <= tablesCheckedAtStart && linked.size === 0) return unchecked
    const files = new TablesInUse()
    // LevelDB ignores a torn last record, and reports other damage itself.
    await readManifest(directory, names, files).catch((error: unknown) => {
      if (!(error instanceof Damage)) throw error
    })
    for (const name of await checkCompacted(directory, names, files)) await rm(join(directory, name), { force: true })
    for (const [position, name] of files.tablesOf(names).entries()) {
      const table = files.levels.get(Number.parseInt(name, 10)) as Table
      const link = linkName(table.number)
      if (position < tablesCheckedAtStart && !linked.has(link)) continue
      unchecked.levels.add(table)
      try {
        if (!linked.has(link)) linkSync(join(directory, name), join(directory, link))
      } catch {
        // The filesystem is full, or has no hard links.
        await unchecked.check(table)
      }
    }
    return unchecked
  }

  /** Rejects with Damage. One table is in memory at a time. */
  check({ number }: Table): Promise<void> {
    const checked = this.#checking.then(async () => {
      if (this.levels.get(number) === undefined) return
      await checkTable(this.#directory, number)
      this.levels.remove(number)
      await rm(join(this.#directory, linkName(number)), { force: true })
    })
    this.#checking = checked.catch(() => undefined)
    return checked
  }

  async idle(): Promise<void> {
    await this.#checking
  }
}
