/**
 * Injects disk faults for drills, without a special filesystem and without filling a real one. A control file holds
 * `{"full": true}`, or `{"delayMs": 6000}` to delay each read, write and sync. Without the file there is no fault.
 */

import { readFileSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import { StoreError } from '../../model/errors.ts'
import type { ExtentFile, ExtentFiles } from '../../ports/extents.ts'

export interface DiskFaults {
  readonly full?: boolean
  readonly delayMs?: number
}

/** How long the content of the control file is cached. */
const freshMs = 100

class FaultFile {
  readonly #path: string
  #faults: DiskFaults = {}
  #readMs = Number.NEGATIVE_INFINITY

  constructor(path: string) {
    this.#path = path
  }

  get now(): DiskFaults {
    if (performance.now() - this.#readMs < freshMs) return this.#faults
    this.#readMs = performance.now()
    try {
      this.#faults = JSON.parse(readFileSync(this.#path, 'utf8')) as DiskFaults
    } catch {
      this.#faults = {}
    }
    return this.#faults
  }

  async slowly<T>(io: () => Promise<T>): Promise<T> {
    const { delayMs = 0 } = this.now
    if (delayMs > 0) await pause(delayMs)
    return io()
  }
}

function slowFile(file: ExtentFile, faults: FaultFile): ExtentFile {
  const { number, size, durable, writeAll, writeSynced, readDirect, hasName } = file
  return {
    number,
    size,
    ...(durable === undefined ? {} : { durable }),
    ...(writeAll === undefined
      ? {}
      : { writeAll: (pieces, offset) => faults.slowly(() => writeAll.call(file, pieces, offset)) }),
    ...(writeSynced === undefined
      ? {}
      : { writeSynced: (pieces, offset) => faults.slowly(() => writeSynced.call(file, pieces, offset)) }),
    ...(readDirect === undefined
      ? {}
      : { readDirect: (into, offset) => faults.slowly(() => readDirect.call(file, into, offset)) }),
    ...(hasName === undefined ? {} : { hasName: () => hasName.call(file) }),
    write: (bytes, offset) => faults.slowly(() => file.write(bytes, offset)),
    sync: () => faults.slowly(() => file.sync()),
    read: (into, offset) => faults.slowly(() => file.read(into, offset)),
    close: () => file.close(),
  }
}

/** Wraps `files` with the faults in the control file at `path`. */
export function withFaults(files: ExtentFiles, path: string): ExtentFiles {
  const faults = new FaultFile(path)
  const { openProbe } = files
  return {
    ...files,
    create: async (number, size) => {
      if (faults.now.full === true)
        throw new StoreError('NO_SPACE', 'make an extent: the disk is full (injected by a drill)')
      return slowFile(await files.create(number, size), faults)
    },
    open: async (number, durable) => slowFile(await files.open(number, durable), faults),
    ...(openProbe === undefined ? {} : { openProbe: async () => slowFile(await openProbe(), faults) }),
    space: async () => {
      const space = await files.space()
      return faults.now.full === true ? { ...space, free: 0 } : space
    },
  }
}
