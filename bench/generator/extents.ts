/** Continues the extent log of a stopped disk with groups of small chunks (docs/formats/extent-log.md). */

import { randomBytes } from 'node:crypto'
import { closeSync, openSync, writeSync } from 'node:fs'
import { encodeExtentHeader } from '../../src/core/chunk/extent-header.ts'
import {
  encodeGroupHeader,
  frameSeed,
  groupHeadBytesMax,
  groupHeaderBytes,
  headBytes,
} from '../../src/core/chunk/group.ts'
import type { Checkpoint } from '../../src/core/chunk/index-record.ts'
import type { Position } from '../../src/core/chunk/position.ts'
import { frameBytes, type Location, writeFrame } from '../../src/core/chunk/record.ts'
import type { Sum } from '../../src/core/chunk/sums.ts'
import { extentPathOf } from '../../src/drivers/fs/extent-names.ts'
import type { PlannedDisk } from './plan.ts'

const extentBytes = 256 << 20
const sectorBytes = 4096

interface OpenExtent {
  readonly file: number
  readonly nonce: Uint8Array
  readonly before: Position
}

export class ExtentWriter {
  readonly liveBytes = new Map<number, number>()
  end: Position
  chain: Uint8Array
  readonly #disk: PlannedDisk
  readonly #sum: Sum
  readonly #salt = randomBytes(8)
  readonly #buffer = new Uint8Array(groupHeadBytesMax)
  #open: OpenExtent

  /** `firstExtent` must be above every file's number. */
  constructor(disk: PlannedDisk, { extent, offset, chain }: Checkpoint, firstExtent: number, sum: Sum) {
    this.#disk = disk
    this.#sum = sum
    this.end = { extent, offset }
    this.chain = chain
    this.#open = this.#begin(firstExtent)
  }

  /** Writes one group, and returns where each frame is. */
  append(frames: readonly { readonly body: Uint8Array; readonly content: Uint8Array }[]): Location[] {
    const framesBytes = frames.reduce((total, { body, content }) => total + frameBytes(body, content.length), 0)
    const [bytes, buffer] = [headBytes(framesBytes), this.#buffer]
    if (this.end.offset + bytes > extentBytes - sectorBytes) {
      this.close()
      this.#open = this.#begin(this.end.extent + 1)
    }
    const { file, nonce, before } = this.#open
    const { extent, offset } = this.end
    const links = { watermark: offset === sectorBytes ? before : this.end, before, chain: this.chain, salt: this.#salt }
    const header = { extent, offset, ...links, framesBytes, frameCount: frames.length, payloadBytes: 0 }
    this.chain = encodeGroupHeader(header, nonce, buffer, this.#sum).slice()
    const seed = frameSeed(nonce, this.chain)
    let at = groupHeaderBytes
    const locations = frames.map(({ body, content }) => {
      const record = at
      at = writeFrame(buffer, record, body, content, seed, this.#sum)
      return { extent, group: offset, record, payload: offset + at - content.length, span: at - record }
    })
    writeSync(file, buffer.fill(0, at, bytes), 0, bytes, offset)
    this.end = { extent, offset: offset + bytes }
    this.liveBytes.set(extent, (this.liveBytes.get(extent) ?? 0) + framesBytes)
    return locations
  }

  close(): void {
    closeSync(this.#open.file)
  }

  #begin(sequence: number): OpenExtent {
    const file = openSync(extentPathOf(this.#disk.path, sequence, 'dat'), 'wx', 0o600)
    const [nonce, before, diskId] = [randomBytes(16), this.end, Buffer.from(this.#disk.id, 'hex')]
    encodeExtentHeader({ sequence, size: extentBytes, diskId, nonce }, this.#buffer, this.#sum)
    for (const at of [0, extentBytes - sectorBytes]) writeSync(file, this.#buffer, 0, sectorBytes, at)
    this.end = { extent: sequence, offset: sectorBytes }
    return { file, nonce, before }
  }
}
