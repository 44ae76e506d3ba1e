/** The folder of a volume session in memory. It outlives a simulated process. */

import { concatBytes } from '../../base/bytes.ts'
import { StoreError } from '../../model/errors.ts'
import type { SpoolFile, SpoolFolder } from '../../ports/files.ts'

export class SimSpoolFolder implements SpoolFolder {
  bootId = 'first'
  readonly files: Map<string, Uint8Array> = new Map()
  /** What `hasRoom` says. */
  isRoomy = true
  /** How much of an append fits. Another user of the filesystem may fill it at any time. */
  fits: (bytes: number) => number = (bytes) => bytes
  /** Called before each change. If it throws, the change does not happen. */
  beforeChange: () => void = () => undefined

  list(): string[] {
    return [...this.files.keys()]
  }

  read(name: string): Uint8Array | undefined {
    return this.files.get(name)?.slice()
  }

  create(name: string): SpoolFile {
    this.overwrite(name, new Uint8Array(0))
    const append = (parts: readonly Uint8Array[]): void => {
      this.beforeChange()
      const bytes = concatBytes([...parts])
      const count = this.fits(bytes.length)
      this.files.set(name, concatBytes([this.files.get(name) ?? new Uint8Array(0), bytes.slice(0, count)]))
      if (count < bytes.length) throw new StoreError('NO_SPACE', 'the filesystem of the spool is full')
    }
    return { append, close: () => undefined }
  }

  overwrite(name: string, bytes: Uint8Array): void {
    this.beforeChange()
    this.files.set(name, bytes.slice())
  }

  remove(name: string): void {
    this.beforeChange()
    this.files.delete(name)
  }

  removeAll(): void {
    this.beforeChange()
    this.files.clear()
  }

  hasRoom(): boolean {
    return this.isRoomy
  }
}
