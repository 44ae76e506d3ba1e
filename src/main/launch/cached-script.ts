/**
 * A script with V8's code cache in a file. Node's own compile cache needs Node 22, and lacks the functions that were
 * compiled after loading.
 *
 * V8 runs whatever a cache holds, and checks only its own version, its flags and the length of the source. Two builds
 * of Node.js can have one version of V8, and crash on each other's cache. So the file starts with checksums of the build,
 * the source and the cache, and must be in a folder that is as trusted as the script.
 *
 * Invariant: a missing, stale, damaged or unwritable cache only costs time.
 */

import { readFileSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { Script } from 'node:vm'
import { crc32 } from 'node:zlib'

const sumBytes = 8

/** Builds of one release differ in their configuration or their size. The path and the times change with an install. */
function nodeBuild(): string {
  let size = 0
  try {
    size = statSync(process.execPath).size
  } catch {
    // An upgrade has removed the program.
  }
  return JSON.stringify([process.versions, process.arch, process.config, size])
}

function readCache(path: string, sourceSum: number): Buffer | undefined {
  try {
    const file = readFileSync(path)
    const data = file.subarray(sumBytes)
    return file.readUInt32LE(0) === sourceSum && file.readUInt32LE(4) === crc32(data) ? data : undefined
  } catch {
    return undefined
  }
}

export class CachedScript {
  readonly #script: Script
  readonly #cachePath: string
  readonly #sourceSum: number
  #needsSaving: boolean

  /** `source` must be ASCII. */
  constructor(path: string, source: Buffer, cachePath: string) {
    this.#cachePath = cachePath
    this.#sourceSum = crc32(source, crc32(nodeBuild()))
    const cachedData = readCache(cachePath, this.#sourceSum)
    this.#script = new Script(source.toString('latin1'), { filename: path, cachedData })
    this.#needsSaving = this.#script.cachedDataRejected !== false
  }

  /** The value of the script's last expression. */
  run(): unknown {
    return this.#script.runInThisContext()
  }

  /** Saves the functions that have been compiled so far, unless the cache was usable. Only the first call counts. */
  saveCache(): void {
    if (!this.#needsSaving) return
    this.#needsSaving = false
    const temporary = `${this.#cachePath}.${process.pid}`
    try {
      // In a read-only folder this fails before the cache is made.
      writeFileSync(temporary, '', { flag: 'wx', mode: 0o644 })
    } catch {
      return
    }
    try {
      const data = this.#script.createCachedData()
      const sums = Buffer.alloc(sumBytes)
      sums.writeUInt32LE(this.#sourceSum, 0)
      sums.writeUInt32LE(crc32(data), 4)
      writeFileSync(temporary, Buffer.concat([sums, data]))
      renameSync(temporary, this.#cachePath)
    } catch {
      rmSync(temporary, { force: true })
    }
  }
}
