/** Reads and writes an archive's files in the encrypted block format. A file's key is bound to its name. */

import { allocateBytes, concatBytes, emptyBytes, toHex } from '../../base/bytes.ts'
import { copiesOf, dataFileName, randomNameBytes } from '../../core/archive/names.ts'
import { encryptedLength, plainBlockBytes } from '../../core/object/encrypted-size.ts'
import { BlockDecryptor, BlockEncryptor, saltBytes } from '../../core/object/encryption.ts'
import { isStoreError, StoreError } from '../../model/errors.ts'
import { limits } from '../../model/limits.ts'
import type { ArchiveFiles, ByteRange } from '../../ports/archive/files.ts'
import { discard } from '../../wire/byte-pool.ts'
import type { ArchiveEnv, FileRef, WriteOptions } from '../types.ts'
import type { ArchiveKeys } from './keys.ts'

type Pieces = readonly Uint8Array[]
/** A damaged block is undefined. */
type Blocks = readonly (Uint8Array | undefined)[]

export function isDamage(error: unknown): error is StoreError {
  return isStoreError(error) && (error.code === 'CORRUPT' || error.code === 'NOT_FOUND')
}

/** For `catch`: returns damage as a value. */
export function damageOnly(error: unknown): StoreError {
  if (isDamage(error)) return error
  throw error
}

export function damagedFile(name: string): StoreError {
  return new StoreError('CORRUPT', `the archive's file ${name} is damaged`)
}

export function lengthOf(pieces: Pieces): number {
  return pieces.reduce((sum, piece) => sum + piece.length, 0)
}

function endOf({ offset, length }: ByteRange): number {
  return offset + length
}

export function joinBlocks(blocks: Blocks): Uint8Array | undefined {
  return blocks.every((block) => block !== undefined) ? concatBytes(blocks) : undefined
}

export class EncryptedFiles {
  readonly env: ArchiveEnv
  readonly files: ArchiveFiles
  readonly keys: ArchiveKeys
  /** Is told the stored name of a file that is damaged or missing. */
  readonly onDamage: (name: string) => void

  constructor(env: ArchiveEnv, files: ArchiveFiles, keys: ArchiveKeys, onDamage: (name: string) => void) {
    this.env = env
    this.files = files
    this.keys = keys
    this.onDamage = onDamage
  }

  newFile(folder: string, keyCheck: string, plain: Pieces): FileRef {
    const name = dataFileName(folder, toHex(this.env.entropy.bytes(randomNameBytes)))
    return { name, keyCheck, bytes: lengthOf(plain) }
  }

  /** Copies only the blocks that span two pieces. */
  encrypt(file: FileRef, plain: Pieces): Uint8Array[] {
    const encryptor = new BlockEncryptor(this.env.crypto, this.keys.fileKey(file), 0, this.env.entropy.bytes(saltBytes))
    const stored: Uint8Array[] = []
    const gathered = new Uint8Array(Math.min(plainBlockBytes, file.bytes))
    let filled = 0
    let left = file.bytes
    for (const piece of plain) {
      for (let at = 0; at < piece.length;) {
        const wanted = Math.min(plainBlockBytes, left)
        const part = piece.subarray(at, at + wanted - filled)
        if (part.length < wanted) gathered.set(part, filled)
        at += part.length
        filled += part.length
        if (filled < wanted) break
        left -= wanted
        filled = 0
        stored.push(...encryptor.encrypt(part.length === wanted ? part : gathered.subarray(0, wanted), left === 0))
      }
    }
    return stored
  }

  /** `stored` starts at block `first`. */
  decrypt(file: FileRef, stored: Uint8Array, first = 0, end = Infinity): Blocks {
    return [...this.#blocksOf(file, stored, first, end)]
  }

  *#blocksOf(file: FileRef, stored: Uint8Array, first: number, end: number): Generator<Uint8Array | undefined> {
    const key = this.keys.fileKey(file)
    let decryptor: BlockDecryptor | undefined
    for (let block = first; block < end && block * plainBlockBytes < file.bytes; block++) {
      const at = (block - first) * limits.blockBytes
      let plain: Uint8Array | undefined
      decryptor ??= new BlockDecryptor(this.env.crypto, key, file.bytes, block * plainBlockBytes)
      try {
        plain = decryptor.decrypt(stored.subarray(at, at + limits.blockBytes))
      } catch (error) {
        if (!isDamage(error)) throw error
        decryptor = undefined
      }
      yield plain
    }
  }

  async send(name: string, stored: Pieces, options: WriteOptions, confirm?: () => Promise<void>): Promise<void> {
    for (const copy of copiesOf(name)) {
      await options.beforeSend(lengthOf(stored))
      await this.files.put(copy, stored, options.lockedUntilMs, confirm)
    }
  }

  /** Reads the blocks from `first` to before `end` of one copy. Rejects with NOT_FOUND if the copy is missing. */
  async read(file: FileRef, copy: string, first = 0, end = Infinity): Promise<Blocks> {
    const blocks = this.decrypt(file, await this.#get(file, copy, first, end), first, end)
    if (blocks.includes(undefined)) this.onDamage(copy)
    return blocks
  }

  /**
   * Reads ranges of a pack, sorted by offset, with one request. A range that touches a damaged block is undefined.
   * Each block is freed as soon as it is copied, because fresh memory costs more than the decryption.
   */
  async readRanges(pack: FileRef, ranges: readonly ByteRange[]): Promise<(Uint8Array | undefined)[]> {
    const first = Math.floor((ranges[0]?.offset ?? 0) / plainBlockBytes)
    const end = Math.ceil(Math.max(0, ...ranges.map(endOf)) / plainBlockBytes)
    const stored = await this.#get(pack, pack.name, first, end)
    const found = ranges.map((range) => (endOf(range) <= pack.bytes ? allocateBytes(range.length) : undefined))
    let [start, unfinished, isDamaged] = [first * plainBlockBytes, 0, false]
    for (const plain of this.#blocksOf(pack, stored, first, end)) {
      for (let at = unfinished; (ranges[at]?.offset ?? Infinity) < start + plainBlockBytes; at++) {
        const { offset, length } = ranges[at] as ByteRange
        if (offset + length <= start) unfinished += Number(at === unfinished)
        else if (plain === undefined) found[at] = undefined
        else
          found[at]?.set(
            plain.subarray(Math.max(0, offset - start), offset + length - start),
            Math.max(0, start - offset),
          )
      }
      if (plain === undefined) isDamaged = true
      else discard(plain)
      start += plainBlockBytes
    }
    discard(stored)
    if (isDamaged) this.onDamage(pack.name)
    return found
  }

  async #get(file: FileRef, copy: string, first: number, end: number): Promise<Uint8Array> {
    const offset = first * limits.blockBytes
    const length = Math.min(end * limits.blockBytes, encryptedLength(file.bytes)) - offset
    if (length <= 0) return emptyBytes
    const isIntact = (stored: Uint8Array): boolean => !this.decrypt(file, stored, first, end).includes(undefined)
    try {
      return await this.files.get(copy, { offset, length }, isIntact)
    } catch (error) {
      if (isDamage(error)) this.onDamage(copy)
      throw error
    }
  }

  /** Takes each block from the first copy that has it intact. */
  async readIntact(file: FileRef, first?: number, end?: number): Promise<Uint8Array> {
    let found: Blocks = []
    for (const copy of copiesOf(file.name)) {
      const blocks = await this.read(file, copy, first, end).catch(damageOnly)
      if (isStoreError(blocks)) continue
      const earlier = found
      found = blocks.map((block, at) => block ?? earlier[at])
      const plain = joinBlocks(found)
      if (plain !== undefined) return plain
    }
    throw new StoreError('CORRUPT', `both copies of the archive's file ${file.name} are damaged or missing`)
  }

  async verify(file: FileRef): Promise<boolean> {
    let isIntact = true
    for (const copy of copiesOf(file.name)) {
      const blocks = await this.read(file, copy).catch(damageOnly)
      if (isStoreError(blocks) || blocks.includes(undefined)) isIntact = false
    }
    return isIntact
  }
}
