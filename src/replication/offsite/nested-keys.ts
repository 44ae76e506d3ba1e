/**
 * Keeps a key from a store in which it would hide another key or be hidden. In MinIO, any version or delete marker of `a`
 * hides all versions of `a/b` from listings, and thus from a restore. In SeaweedFS without versioning, `a/b` destroys `a`.
 */

import { StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import { nullVersionId } from '../../model/objects/attributes.ts'
import type { CallOptions } from '../s3/connection.ts'
import type { Destination } from './destination.ts'

const foldersMax = 10_000

function foldersOf(key: string): string[] {
  return [...key.matchAll(/(?<=[^/])\//g)].map(({ index }) => key.slice(0, index))
}

export class NestedKeys {
  readonly #destination: Destination
  readonly #creating = new Set<string>()
  /** Names that are known to have no version. */
  readonly #folders = new Set<string>()

  constructor(destination: Destination) {
    this.#destination = destination
  }

  /** Runs `create` for a key that the store does not have yet, or throws CONFLICT. */
  async guard(key: string, options: CallOptions, create: () => Promise<void>): Promise<void> {
    if (!this.#destination.hasDirectories && !(await this.#destination.hidesNestedKeys(options))) return create()
    const rival = [...this.#creating].find((other) => key.startsWith(`${other}/`) || other.startsWith(`${key}/`))
    this.#creating.add(key)
    this.#folders.delete(key)
    try {
      const other = rival ?? (await this.#findClash(key, options))
      if (other === undefined) return await create()
      const advice = `rename ${quote(key)}, or if ${quote(other)} is no longer needed, delete it here and its versions at the store`
      throw new StoreError('CONFLICT', `the store cannot list both ${quote(key)} and ${quote(other)}: ${advice}`)
    } finally {
      this.#creating.delete(key)
      this.#folders.delete(key)
    }
  }

  async #stateOf(folder: string, options: CallOptions): ReturnType<Destination['stateOf']> {
    if (!this.#destination.hasDirectories) return this.#destination.stateOf(folder, options)
    const head = await this.#destination.head(folder, options)
    return head !== undefined && (head.versionId ?? nullVersionId) === nullVersionId ? 'object' : 'none'
  }

  async #findClash(key: string, options: CallOptions): Promise<string | undefined> {
    for (const folder of foldersOf(key)) {
      if (this.#folders.has(folder) || !folder.startsWith(this.#destination.within)) continue
      const state = await this.#stateOf(folder, options)
      // MinIO stores the folder object `a/` beside `a`, and not inside it.
      if (state === 'marker' && key === `${folder}/`) continue
      if (state !== 'none') return folder
      if (this.#folders.size >= foldersMax) this.#folders.clear()
      this.#folders.add(folder)
    }
    return key.endsWith('/') || this.#destination.hasDirectories
      ? undefined
      : this.#destination.firstKeptKey(options, `${key}/`)
  }
}
