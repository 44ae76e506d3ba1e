/**
 * A LevelDB flush that is proven.
 *
 * `compactRange` flushes the memtable first, whatever the range is, but it reports success in three cases where it has not
 * (db_impl.cc):
 * - The table or the manifest cannot be written. Every later write then fails with that error.
 * - The next log file cannot be created, for example under EMFILE. Later writes succeed.
 * - The request waits behind a write, which takes it into its group commit and ignores it. No error occurs at all.
 *
 * LevelDB deletes a log file only after its contents are in a synced table and the synced manifest names that table. So a flush
 * is proven when all log files that existed before it are gone.
 */

import { readdir, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { Level } from 'level'
import { WriteGate } from './write-gate.ts'

/** The package's types leave this method out. */
interface Compacting {
  compactRange(start: Uint8Array, end: Uint8Array, options: { keyEncoding: 'view' }): Promise<void>
}

/** A key range that no store uses, so that the flush compacts no tables. */
const unusedRange = [new Uint8Array(16).fill(0xff), new Uint8Array(17).fill(0xff)] as const
/** Attempts that run beside writes. One more follows, during which writes wait. */
const concurrentAttempts = 4

/** Flushes one open database. All writes to the database must go through `write`. */
export class LevelFlusher {
  readonly #db: Level<Uint8Array, Uint8Array>
  readonly #gate = new WriteGate()

  constructor(db: Level<Uint8Array, Uint8Array>) {
    this.#db = db
  }

  write(work: () => Promise<void>): Promise<void> {
    return this.#gate.write(work)
  }

  /** Resolves when every write that had returned before the call is in a synced table. */
  async flush(): Promise<void> {
    const before = await this.#logFiles()
    const isProven = async (): Promise<boolean> => {
      const now = await this.#logFiles()
      // After a log cleaner has deleted the old file, only a new one shows that LevelDB has moved on.
      return now.length > 0 && !now.some((name) => before.includes(name))
    }
    for (let attempt = 0; attempt < concurrentAttempts; attempt++) {
      await this.#compact()
      if (await isProven()) return
    }
    await this.#gate.alone(() => this.#compact())
    if (await isProven()) return
    await this.#throwCause()
    // The obstacle has just gone away, so the caller may try again.
    const message = 'LevelDB could not replace its log file; check the limit of open files (ulimit -n)'
    throw Object.assign(new Error(message), { code: 'EAGAIN' })
  }

  async #logFiles(): Promise<string[]> {
    return (await readdir(this.#db.location)).filter((name) => /^\d+\.log$/.test(name))
  }

  #compact(): Promise<void> {
    return (this.#db as unknown as Compacting).compactRange(...unusedRange, { keyEncoding: 'view' })
  }

  /** Provokes the error that LevelDB hid, because callers treat a full disk differently from a broken one. */
  async #throwCause(): Promise<void> {
    await this.write(() => this.#db.del(unusedRange[1]))
    const trial = join(this.#db.location, 'flush-trial.tmp')
    await writeFile(trial, '')
    await rm(trial)
  }
}
