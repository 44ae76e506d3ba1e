/** Keeps a key from a store in which it would hide another key or be hidden, as `a` hides `a/b` in MinIO. */

import { StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import type { CallOptions } from '../s3/connection.ts'
import type { Destination } from './destination.ts'

const foldersMax = 10_000

function foldersOf(key: string): string[] {
  return [...key.matchAll(/(?<=[^/])\//g)].map(({ index }) => key.slice(0, index))
}

export class NestedKeys {
  readonly #destination: Destination
  readonly #creating = new Set<string>()
  /** Names that are known to be no object. */
  readonly #folders = new Set<string>()

  constructor(destination: Destination) {
    this.#destination = destination
  }

  /** Runs `create` for a key that the store does not have yet, or throws CONFLICT. */
  async guard(key: string, options: CallOptions, create: () => Promise<void>): Promise<void> {
    if (!this.#destination.hidesNestedKeys) return create()
    const rival = [...this.#creating].find((other) => key.startsWith(`${other}/`) || other.startsWith(`${key}/`))
    this.#creating.add(key)
    this.#folders.delete(key)
    try {
      const other = rival ?? (await this.#findClash(key, options))
      if (other === undefined) return await create()
      throw new StoreError(
        'CONFLICT',
        `the store cannot list both ${quote(key)} and ${quote(other)}: rename one of them`,
      )
    } finally {
      this.#creating.delete(key)
      this.#folders.delete(key)
    }
  }

  async #findClash(key: string, options: CallOptions): Promise<string | undefined> {
    for (const folder of foldersOf(key)) {
      if (this.#folders.has(folder) || !folder.startsWith(this.#destination.within)) continue
      if ((await this.#destination.head(folder, options)) !== undefined) return folder
      if (this.#folders.size >= foldersMax) this.#folders.clear()
      this.#folders.add(folder)
    }
    return key.endsWith('/') ? undefined : this.#destination.firstKey(options, `${key}/`)
  }
}
