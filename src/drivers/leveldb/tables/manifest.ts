/** Follows the MANIFEST of an open LevelDB, which only grows. Each prefix of it describes a consistent set of tables. */

import { closeSync, fstatSync, openSync, readSync } from 'node:fs'
import { Damage, FilesInUse, followEdit, logBlockBytes, piecesOf, type TableFacts } from '../check.ts'
import { Levels, tableOf } from './levels.ts'

/** The live files, with their levels and key ranges. */
export class TablesInUse extends FilesInUse {
  readonly levels: Levels = new Levels()

  override add(table: TableFacts): void {
    this.tables.set(table.number, table.bytes)
    this.levels.add(tableOf(table))
  }

  override remove(number: number): void {
    super.remove(number)
    this.levels.remove(number)
  }
}

export class LiveManifest extends TablesInUse {
  readonly path: string
  #followedBytes = 0
  #removed: number[] = []

  constructor(path: string) {
    super()
    this.path = path
  }

  override remove(number: number): void {
    super.remove(number)
    this.#removed.push(number)
  }

  /** Applies the records since the last call, up to one that is incomplete. Returns the tables that were compacted. */
  follow(): number[] {
    const start = this.#followedBytes - (this.#followedBytes % logBlockBytes)
    const bytes = this.#readFrom(start)
    let pieces: Uint8Array[] = []
    for (const piece of piecesOf(bytes)) {
      if (piece instanceof Damage) break
      const end = start + piece.content.byteOffset + piece.content.length
      if (end <= this.#followedBytes) continue
      pieces.push(piece.content)
      if (!piece.ends) continue
      followEdit(Buffer.concat(pieces), this)
      pieces = []
      this.#followedBytes = end
    }
    // A table that moves to the next level is removed and added again.
    return this.#removed.splice(0).filter((number) => !this.tables.has(number))
  }

  #readFrom(start: number): Uint8Array {
    const file = openSync(this.path, 'r')
    try {
      const bytes = new Uint8Array(Math.max(0, fstatSync(file).size - start))
      return bytes.subarray(0, readSync(file, bytes, 0, bytes.length, start))
    } finally {
      closeSync(file)
    }
  }
}
