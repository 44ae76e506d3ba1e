/** The files of tables. Whole files are cached in scratch, encrypted. Ranges are cached in memory. */

import { concatBytes } from '../../base/bytes.ts'
import { folders } from '../../core/archive/names.ts'
import { plainBlockBytes } from '../../core/object/encrypted-size.ts'
import type { ByteRange } from '../../ports/archive/files.ts'
import type { Scratch } from '../../ports/archive/scratch.ts'
import { type EncryptedFiles, joinBlocks } from '../store/encrypted-files.ts'
import type { FileRef, WriteOptions } from '../types.ts'
import { Recent } from './recent.ts'

const cachePrefix = 'table-'
const pageBlocks = 4
const pageBytes = pageBlocks * plainBlockBytes

function cacheName({ name }: FileRef): string {
  return cachePrefix + name.slice(folders.tables.length)
}

/** The store has every file, so a full or failing cache only costs downloads. */
function withoutCache(): undefined {
  return undefined
}

export class TableFiles {
  readonly store: EncryptedFiles
  readonly #cache: Scratch | undefined
  readonly #pages = new Recent<Uint8Array>(96)

  constructor(store: EncryptedFiles, cache: Scratch | undefined) {
    this.store = store
    this.#cache = cache
  }

  async write(plain: readonly Uint8Array[], options: WriteOptions): Promise<FileRef> {
    const file = this.store.newFile(folders.tables, options.keyCheck, plain)
    const stored = this.store.encrypt(file, plain)
    await this.store.send(file.name, stored, options)
    await this.#cache?.write(cacheName(file), stored).catch(withoutCache)
    return file
  }

  async whole(file: FileRef): Promise<Uint8Array> {
    const stored = await this.#cache?.read(cacheName(file)).catch(withoutCache)
    const cached = stored && joinBlocks(this.store.decrypt(file, stored))
    if (cached !== undefined) return cached
    const plain = await this.store.readIntact(file)
    await this.#cache?.write(cacheName(file), this.store.encrypt(file, [plain])).catch(withoutCache)
    return plain
  }

  async range(file: FileRef, { offset, length }: ByteRange): Promise<Uint8Array> {
    const parts: Uint8Array[] = []
    const end = Math.min(offset + length, file.bytes)
    for (let page = Math.floor(offset / pageBytes); page * pageBytes < end; page++) {
      const plain = await this.#pages.get(`${file.name}:${page}`, () =>
        this.store.readIntact(file, page * pageBlocks, (page + 1) * pageBlocks),
      )
      parts.push(plain.subarray(Math.max(0, offset - page * pageBytes), end - page * pageBytes))
    }
    return concatBytes(parts)
  }

  async trimCache(kept: readonly FileRef[]): Promise<void> {
    const names = new Set(kept.map(cacheName))
    for (const name of (await this.#cache?.list(cachePrefix).catch(withoutCache)) ?? []) {
      if (!names.has(name)) await this.#cache?.remove(name).catch(withoutCache)
    }
  }
}
